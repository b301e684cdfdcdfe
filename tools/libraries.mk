# The libraries that primgr is built with: how they are linked, and where they come from.
#
# nlohmann/json and OpenSSL are always the system's. A distribution's libpq.a cannot be linked statically, because
# GSSAPI and LDAP have no static libraries, so the static build compiles libpq itself. cpp-httplib must be the complete
# header, because primgr sets its limits at compile time.

# The pinned Debian source packages. They are looked for in these suites, in this order. If no suite has the pinned
# version any more, the build takes another version of that package, or else stable's major version, and warns.
HTTPLIB_PIN       = cpp-httplib=0.41.0+ds-3
HTTPLIB_SUITES    = forky testing
POSTGRESQL_PIN    = postgresql-18=18.6-3
POSTGRESQL_SUITES = forky trixie stable testing

DEBIAN_MIRROR   ?= http://deb.debian.org/debian
DEBIAN_SECURITY ?= $(DEBIAN_MIRROR)-security
DEBIAN_KEYRING  ?= /usr/share/keyrings/debian-archive-keyring.gpg
export DEBIAN_MIRROR DEBIAN_SECURITY DEBIAN_KEYRING

# Instead of fetching: the directory of httplib.h, and an unpacked PostgreSQL source tree. The source archive has both.
HTTPLIB_DIR    ?= $(wildcard vendor/httplib)
POSTGRESQL_DIR ?= $(wildcard vendor/postgresql)

# $(call unless-recorded,text,file) is FORCE unless the file contains exactly that text.
unless-recorded = $(if $(subst <$(1)>,,<$(file <$(2))>),FORCE)
quote = '$(subst ','\'',$(1))'

# ---- the system's compiler and libraries --------------------------------------------------------

# Only these goals may call sudo to install what the build needs.
SET_UP = $(if $(filter deps demo check,$(MAKECMDGOALS)),--sudo)
# The environment of a script that makes test compilations.
TOOLCHAIN = $(foreach v,CXX CPPFLAGS CXXFLAGS LDFLAGS PKG_CONFIG CROSS_COMPILER,$(v)=$(call quote,$($(v))))

# The choice is remembered, so that `make install` installs what `make LINKAGE=shared` has built.
ifeq ($(LINKAGE),)
LINKAGE := $(or $(if $(TRIPLE),static),$(file <$(B)/linkage.stamp), \
  $(shell $(TOOLCHAIN) tools/prerequisites $(SET_UP) choose-linkage $(POSTGRESQL_DIR) $(wildcard $(TOP)/src/postgresql)))
endif
$(B)/linkage.stamp: $(call unless-recorded,$(LINKAGE),$(B)/linkage.stamp)
	@mkdir -p $(@D) && echo $(LINKAGE) >$@

PREREQUISITES = $(if $(TRIPLE),cross,$(LINKAGE))
$(B)/packages.stamp: tools/prerequisites $(B)/linkage.stamp
	@$(TOOLCHAIN) tools/prerequisites $(SET_UP) require $(PREREQUISITES)
	@touch $@

.PHONY: deps sysroot
deps: ## install the packages that the build needs, through sudo if necessary, and build nothing
	@$(TOOLCHAIN) tools/prerequisites --sudo require $(PREREQUISITES) doctest \
	  $(if $(and $(HTTPLIB_DIR),$(POSTGRESQL_DIR)),,$(if $(shell command -v apt-get),fetch))

# ---- the two ways to link -----------------------------------------------------------------------

# pkg-config runs when a recipe needs its answer, because the packages may be installed by the same run of make.
system-includes = $(patsubst -I%,-isystem %,$(foreach p,$(1),$(shell $(PKG_CONFIG) --cflags $(p) 2>/dev/null)))
HEADERS          = $(TOP)/httplib/httplib.h $(SYSROOT:=/.fetched)
LIBRARY_INCLUDES = -isystem $(TOP)/httplib $(LIBPQ_INCLUDES) $(or $(SYSROOT_INCLUDES),$(call system-includes,openssl nlohmann_json))
# The prerequisites of a link.
LIBRARIES        = $(B)/linkage.stamp
LIBS             = $(LIBPQ) $(OPENSSL)

ifeq ($(LINKAGE),static)
STATIC           = -static
HEADERS         += $(B)/libpq/include/libpq-fe.h
LIBRARIES       += $(B)/libpq/lib/libpq.a
LIBPQ_INCLUDES   = -isystem $(B)/libpq/include
LIBPQ            = $(addprefix $(B)/libpq/lib/,libpq.a libpgcommon_shlib.a libpgport_shlib.a)
OPENSSL          = $(shell $(PKG_CONFIG) --static --libs openssl)
report-libraries = cat /dev/null $(wildcard $(TOP)/src/*.warning) >&2
else ifeq ($(LINKAGE)$(TRIPLE),shared)
LIBPQ_INCLUDES   = $(call system-includes,libpq)
LIBPQ            = $(shell $(PKG_CONFIG) --libs libpq)
OPENSSL          = $(shell $(PKG_CONFIG) --libs openssl)
report-libraries = echo "primgr: ./$@ needs this system's libpq and OpenSSL, and the libstdc++ of GCC 16. For a self-contained binary: make LINKAGE=static"
else
$(error LINKAGE=$(LINKAGE): it must be static or shared, and static in a cross build)
endif

# ---- the sources of cpp-httplib and libpq -------------------------------------------------------

# $(TOP)/src/NAME.from records the directory or the pin that a source came from. The source is replaced when another
# directory is given, or when it came from a pin that has changed since.
# $(call origin-of,VARIABLE_PREFIX) and $(call if-replaced,VARIABLE_PREFIX,file)
origin-of   = $(or $(abspath $($(1)_DIR)),pin:$($(1)_PIN))
if-replaced = $(if $($(1)_DIR)$(filter pin:%,$(file <$(2))),$(call unless-recorded,$(call origin-of,$(1)),$(2)))
# $(call provide,NAME,VARIABLE_PREFIX)
provide = @$(TOOLCHAIN) LINKAGE=$(LINKAGE) SET_UP=$(SET_UP) tools/provide-source $(1) '$($(2)_DIR)' $($(2)_PIN) $($(2)_SUITES) && \
          echo '$(call origin-of,$(2))' >$@

$(TOP)/src/httplib.from: $(call if-replaced,HTTPLIB,$(TOP)/src/httplib.from) | $(B)/packages.stamp
	$(call provide,httplib,HTTPLIB)
$(TOP)/src/postgresql.from: $(call if-replaced,POSTGRESQL,$(TOP)/src/postgresql.from) | $(B)/packages.stamp
	$(call provide,postgresql,POSTGRESQL)

$(TOP)/httplib/httplib.h: $(TOP)/src/httplib.from
	@mkdir -p $(@D)
	@cp $(TOP)/src/httplib/httplib.h $@

# libpq's headers are prepared without `configure`, so that primgr compiles while libpq is built. Up to PostgreSQL 17
# they include pg_config_ext.h.
$(B)/libpq/include/libpq-fe.h: $(TOP)/src/postgresql.from
	@mkdir -p $(@D)
	@cp $(addprefix $(TOP)/src/postgresql/src/,include/postgres_ext.h interfaces/libpq/libpq-fe.h) $(@D)
	@more=$(TOP)/src/postgresql/src/include/pg_config_ext.h.in; [ ! -e $$more ] || \
	  sed 's/^#undef PG_INT64_TYPE/#define PG_INT64_TYPE long int/' $$more >$(@D)/pg_config_ext.h

$(B)/libpq/lib/libpq.a: $(TOP)/src/postgresql.from tools/build-libpq | $(B)/packages.stamp $(SYSROOT:=/.fetched)
	@echo 'primgr: building libpq'
	@tools/build-libpq $(TOP)/src/postgresql $(B)/libpq $(LIBPQ_CONFIGURE)

sysroot: $(SYSROOT:=/.fetched)
ifneq ($(SYSROOT),)
$(SYSROOT)/.fetched: | $(B)/packages.stamp
	@tools/fetch-sysroot $(ARCH) $(@D) $(SYSROOT_PACKAGES)
	@touch $@
endif
