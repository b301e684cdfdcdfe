# Builds primgr with GNU make. `make help` lists the targets, and CONTRIBUTING.md explains them.
#
#   LINKAGE=static   one self-contained binary; the default wherever it can be built
#   LINKAGE=shared   uses the system's libpq and OpenSSL
#   WERROR=1         treats warnings as errors
#
# CXX, CPPFLAGS, CXXFLAGS, LDFLAGS, LDLIBS, PKG_CONFIG, STRIP, PREFIX and DESTDIR have their usual meaning, on the
# command line and in the environment.

export VERSION = 3.2.0

CXXFLAGS   ?= -O2 -g1 -fstack-protector-strong -D_FORTIFY_SOURCE=2 -D_GLIBCXX_ASSERTIONS
PKG_CONFIG ?= pkg-config
STRIP      ?= strip
PREFIX     ?= /usr/local

.DEFAULT_GOAL = all
MAKEFLAGS += --no-print-directory
# All processors, unless the caller gives -j. Several goals, as in `make clean all`, must keep their order.
ifeq ($(MAKELEVEL)$(word 2,$(MAKECMDGOALS))$(filter -j%,$(MAKEFLAGS) $(shell echo "$$MAKEFLAGS")),0)
MAKEFLAGS += -j$(shell nproc 2>/dev/null || echo 1)
endif
.DELETE_ON_ERROR:
.PHONY: all help install uninstall clean distclean FORCE

# $(TOP) holds everything that is fetched or built.
TOP = build
# Sets $(BIN), the program, and $(B), the directory of its objects. Both are different in a cross build.
include tools/architectures.mk
# Chooses LINKAGE, and finds or fetches the libraries. Sets $(HEADERS), $(LIBRARY_INCLUDES), $(LIBRARIES) and $(LIBS).
include tools/libraries.mk

all: $(BIN) ## build ./primgr

help: ## list the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## /\1\t/p' Makefile tools/*.mk | expand -t 20
	@printf '%s\tcross-build build/primgr-%s; check-%s runs the tests under qemu\n' $(foreach a,$(CROSS),$(a) $(a) $(a)) | expand -t 20

# ---- compiling ----------------------------------------------------------------------------------

# Each of these directories is compiled as one translation unit, DIRECTORY/all.o, which takes a third of the time.
FOLDERS = base config cluster cli $(patsubst %/,%,$(wildcard node/*/ ops/*/ daemon/*/))
# $(call files-of,directory,pattern). A directory that has only subdirectories is one unit with them.
files-of = $(or $(wildcard $(1)/$(2)),$(wildcard $(1)/*/$(2)))
# The units of the program, except primgr.cpp.
UNITS   = repmgr_node $(filter-out $(COLD),$(FOLDERS:=/all)) $(COLD)
# Those that answer no health check and no vote. They are optimized less, which halves their compile time. They
# come last, because the linker takes an inline function from the first object that has it.
COLD    = $(filter config/% cluster/% cli/% ops/%,$(FOLDERS:=/all))

# The prefix map keeps the path of the checkout out of the program, so that the build is reproducible.
STD      = -std=c++23 -pthread -ffile-prefix-map=$(CURDIR)=. -DPRIMGR_VERSION='"$(VERSION)"'
WARNINGS = -Wall -Wextra -Wpedantic -Wshadow -Wconversion $(if $(filter-out 0,$(WERROR)),-Werror)
INCLUDES = -I. -I$(TOP) $(LIBRARY_INCLUDES) $(CPPFLAGS)
# Of the cold units, only the diagnosis computes for long, in a large cluster.
OPTIMIZATION = -O2
$(COLD:%=$(B)/obj/%.o): private OPTIMIZATION = -Og
$(B)/obj/cluster/all.o: private OPTIMIZATION = -O1
FLAGS_obj = $(WARNINGS) -ffunction-sections -fdata-sections $(CXXFLAGS:-O2=$(OPTIMIZATION))

# A source file embeds deploy/NAME, web/NAME or ./NAME as a string literal with #include "NAME.inc".
EMBEDDED := $(addprefix $(TOP)/,$(sort $(shell sed -n 's/^.include "\(.*\.inc\)"$$/\1/p' /dev/null $(foreach d,$(FOLDERS),$(call files-of,$(d),*.?pp)))))
embed = @mkdir -p $(@D) && { printf 'R"file('; cat $<; printf ')file"\n'; } >$@
$(TOP)/%.inc: web/% ; $(embed)
$(TOP)/%.inc: deploy/% ; $(embed)
$(TOP)/%.inc: % ; $(embed)

# Changes with VERSION, which is compiled in.
$(TOP)/version.stamp: $(call unless-recorded,$(VERSION),$(TOP)/version.stamp)
	@mkdir -p $(@D) && echo '$(VERSION)' >$@

# A flavor is a way to compile, with the flags $(FLAGS_flavor) and the directory $(B)/flavor. The program's is "obj".
# $(call objects,flavor,units)
objects = $(patsubst %,$(B)/$(1)/%.o,$(2))
# $(call compile,compiler,flags)
compile = @mkdir -p $(@D) && echo '  CXX     $@' && $(1) $(STD) $(2) $(INCLUDES) -MMD -MP -c -o $@ $<
# The linkage selects the headers of libpq, whose versions offer different functions.
COMPILE_INPUTS = Makefile $(TOP)/version.stamp $(B)/linkage.stamp $(HEADERS)

# $(call add-flavor,name,compiler,directories,further prerequisites) defines the rules for single files and for directories.
add-flavor = $(eval $(call file-rule,$(1),$(2),,$(4)))$(foreach d,$(3),$(eval $(call directory-rule,$(1),$(2),$(d),$(4))))
define file-rule
$(B)/$(1)/%.o: %.cpp $(COMPILE_INPUTS) $(4) | $(EMBEDDED) $(B)/packages.stamp
	$$(call compile,$(2),$$(FLAGS_$(1)))
endef
define directory-rule
$(B)/$(1)/$(3)/all.o: $(call files-of,$(3),*.cpp) $(COMPILE_INPUTS) $(4) | $(EMBEDDED) $(B)/packages.stamp
	$$(call compile,$(2),$$(FLAGS_$(1)) $$(addprefix -include ,$$(filter-out $$<,$(call files-of,$(3),*.cpp))))
endef
$(call add-flavor,obj,$$(CXX),$(FOLDERS) prove/core)

# The compiler writes a .d file beside each object. It may name source files that have been removed since.
-include $(wildcard $(foreach f,obj test asan tsan,$(addprefix $(B)/$(f)/,*.d */*.d */*/*.d)))
%.cpp: ;
%.hpp: ;
%.d: ;

# ---- linking ------------------------------------------------------------------------------------

# $(call link,program). The linker's output is shown only if it fails, because it warns that a static glibc would load
# NSS modules, which primgr.cpp prevents.
link = @echo '  LINK    $@' && $(CXX) -pthread $(CXXFLAGS) $(STATIC) -Wl,--gc-sections -Wl,-Map=$(1).map $(LDFLAGS) \
       -o $(1) $(filter %.o,$^) $(LIBS) $(LDLIBS) >$(1).log 2>&1 || { cat $(1).log >&2; exit 1; }

$(BIN): $(call objects,obj,primgr $(UNITS)) $(LIBRARIES)
	$(call link,$(B)/primgr)
	@rm -f $@ && cp $(B)/primgr $@ && $(STRIP) $@
	@$(report-libraries)

# ---- installing and cleaning --------------------------------------------------------------------

install: $(BIN) ## install below PREFIX=/usr/local; packagers also set DESTDIR
	@tools/install-files install $(BIN) '$(DESTDIR)$(PREFIX)' '$(PREFIX)'
uninstall: ## stop the service that runs from PREFIX, and remove what install put there
	@tools/install-files uninstall '$(DESTDIR)$(PREFIX)'

KEPT = $(addprefix %/,src apt httplib libpq promtool sysroot try $(CROSS)) %.stamp
clean: ## remove what was built, except the libraries
	rm -rf primgr $(filter-out $(KEPT),$(wildcard $(addprefix $(TOP)/,* $(CROSS:%=%/*))))
distclean: ## remove everything that was built or fetched
	rm -rf primgr $(TOP)

# Tests, linters and benchmarks.
include tools/development.mk
# Packages and releases.
include tools/release.mk
