# primgr: one static binary beside PostgreSQL. `make help` lists the targets.
# What the build stands on, and how it gets there, is in tools/sources.mk; other architectures are in
# tools/architectures.mk; what takes more than a few lines of shell is a script in tools/.

export VERSION = 2.2.0

# What to build for. $(TOP) has the sources that are fetched, $(B) all that is built for ARCH, $(BIN) is
# the program. Another ARCH than this machine's is cross-built: make arm64.
TOP     = build
MACHINE := $(shell dpkg --print-architecture 2>/dev/null)
ARCH     = $(MACHINE)
include tools/architectures.mk
include tools/sources.mk

CXX      = $(TRIPLE:=-)g++
STRIP    = $(TRIPLE:=-)strip
WARNINGS = -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Werror
CXXFLAGS = -O2 -g1 -ffunction-sections -fdata-sections -fstack-protector-strong -D_FORTIFY_SOURCE=2
LDFLAGS  = -static -Wl,--gc-sections

# The map keeps the name of this folder out of the program: same sources, same bytes.
STD      = -std=c++20 -pthread -ffile-prefix-map=$(CURDIR)=. -DPRIMGR_VERSION='"$(VERSION)"'
INCLUDES = -I. -I$(TOP) -isystem $(TOP)/httplib -isystem $(B)/libpq/include $(SYSROOT_INCLUDES)
FETCHED  = $(TOP)/httplib/httplib.h $(B)/libpq/include/libpq-fe.h $(SYSROOT:=/.fetched)

.DEFAULT_GOAL = all
MAKEFLAGS += --no-print-directory
.DELETE_ON_ERROR:
.PHONY: all help deps sysroot install uninstall deb rpm dist check-packages check-deploy \
        check-reproducible check check-alone simulate prove faults harm fuzz sanitize sanitize-lab demo bench outage tidy \
        lint check-style need-root lab-deps test-deps docs format clean distclean $(CROSS) $(CROSS:%=check-%) FORCE

all: $(BIN) ## build ./primgr, statically linked, with all it needs fetched on the way

help: ## list the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## /\1\t/p' Makefile tools/sources.mk | expand -t 20
	@printf '%s\tcross-build build/primgr-%s; check-%s runs the tests under qemu\n' $(foreach a,$(CROSS),$(a) $(a) $(a)) | expand -t 20

# ---- compiling ----------------------------------------------------------------------------------

SOURCES    = $(wildcard $(addsuffix .cpp,* */* */*/*) $(addsuffix .hpp,* */* */*/*))
# The units of the program, but for primgr.cpp. A folder is compiled as one unit, node/rules/all: in a third of the time.
FOLDERS    = base $(patsubst %/,%,$(wildcard node/*/ ops/*/ daemon/*/))
UNITS      = repmgr_node $(addsuffix /all,$(FOLDERS))
# Those of the tests, but for tests.cpp.
TEST_FOLDERS = tests $(patsubst %/,%,$(wildcard tests/*/))
TEST_UNITS = $(addsuffix /all,$(TEST_FOLDERS))
# The searches, which the tests run in part: over step(), and over what an operator types.
SEARCHES   = prove/core/all prove/operator

# A source file embeds deploy/NAME, web/NAME or ./NAME as a string literal with #include "NAME.inc".
EMBEDDED  := $(addprefix $(TOP)/,$(sort $(shell sed -n 's/^.include "\(.*\.inc\)"$$/\1/p' $(wildcard $(FOLDERS:=/*.?pp)))))

# A flavour has flags and a folder of objects of its own: $(call objects,flavour,units).
objects = $(patsubst %,$(B)/$(1)/%.o,$(2))
# Checks are answered fast. What runs once, or for people, is to be small.
SMALL      = $(addprefix daemon/,cli/% config/% state/% hook/% run/%)
FLAGS_obj  = $(WARNINGS) $(CXXFLAGS) $(if $(filter $(SMALL),$<),-Os)
# clang compiles the rest, in two thirds of the time that g++ takes. Only clang checks which mutex guards what
# (base/mutex.hpp). The simulation computes for long; the other tests are to compile fast. The files of a folder may have the
# same names.
PCH        = $(B)/test/tests/precompiled.pch
FLAGS_test = $(FLAGS_pch) $(if $(filter tests/simulation/%,$<),-O1,-include-pch $(PCH))
FLAGS_pch  = $(WARNINGS) -Wno-sign-conversion -Wno-shadow -g1 $(TRIPLE:%=--target=%)
# At -O0 a std::regex of cpp-httplib takes more stack than a client thread has.
ASAN       = -fsanitize=address,undefined -fno-sanitize-recover=all
TSAN       = -fsanitize=thread
FLAGS_asan = -g1 -Wthread-safety -Werror=thread-safety $(if $(filter primgr.cpp,$<),-O1,-O0) $(ASAN) -fsanitize=fuzzer-no-link
FLAGS_tsan = $(filter -g1 -W% -O%,$(FLAGS_asan)) $(TSAN)
compile    = @mkdir -p $(@D) && echo '  CXX     $@' && $(2) $(STD) $(1) $(INCLUDES) -MMD -MP -c -o $@ $<
define flavour
$(B)/$(1)/%.o: %.cpp Makefile $(TOP)/version.stamp $(FETCHED) | $(EMBEDDED) $(3)
	$$(call compile,$$(FLAGS_$(1)),$(2))
endef
$(eval $(call flavour,obj,$$(CXX)))
$(eval $(call flavour,test,clang++,$(TOP)/clang.stamp $(PCH)))
$(foreach f,asan tsan,$(eval $(call flavour,$(f),clang++,$(TOP)/clang.stamp)))
$(PCH): tests/precompiled.hpp Makefile $(FETCHED) | $(TOP)/clang.stamp
	$(call compile,$(FLAGS_pch) -fpch-instantiate-templates -Xclang -sys-header-deps -x c++-header,clang++)

# $(call folder,flavour,folder,compiler,what must be there)
define folder
$(B)/$(1)/$(2)/all.o: $(wildcard $(2)/*.cpp) Makefile $(TOP)/version.stamp $(FETCHED) | $(EMBEDDED) $(4)
	$$(call compile,$$(FLAGS_$(1)) $$(addprefix -include ,$$(filter-out $$<,$(wildcard $(2)/*.cpp))),$(3))
endef
$(foreach d,$(FOLDERS) prove/core,$(eval $(call folder,obj,$(d),$$(CXX))))
$(foreach d,$(TEST_FOLDERS),$(eval $(call folder,test,$(d),clang++,$(TOP)/clang.stamp $(PCH))))
$(foreach f,asan tsan,$(foreach d,$(FOLDERS) prove/core $(TEST_FOLDERS),$(eval $(call folder,$(f),$(d),clang++,$(TOP)/clang.stamp))))
# Where an object is older than a removal: its list of what it was made from still names that file.
%.cpp: ;
%.hpp: ;
# Such a list is made with its object, and in no other way.
%.d: ;
-include $(wildcard $(foreach f,obj test asan tsan,$(addprefix $(B)/$(f)/,*.d */*.d */*/*.d)))

$(BIN) $(addprefix $(B)/,tests tests-asan tests-tsan primgr-asan primgr-tsan fuzzer bare hold peers outage): $(LIBPQ)

# ld warns that a static glibc would load NSS modules; primgr.cpp sees to it that it does not.
link-static = @echo '  LINK    $@' && $(CXX) -pthread $(LDFLAGS) -Wl,-Map=$(1).map -o $(1) $(filter %.o,$^) $(LIBPQ) $(OPENSSL) >$(1).log 2>&1 || { cat $(1).log >&2; exit 1; }
$(BIN): $(call objects,obj,primgr $(UNITS))
	$(call link-static,$(B)/primgr)
	@$(STRIP) -o $@ $(B)/primgr

link-test = @echo '  LINK    $@' && $(1) -pthread -o $@ $(filter %.o,$^) $(LIBPQ) $(TEST_LIBS)
TESTS_OF  = $(TEST_UNITS) tests
# The sanitizers look at the tests that need no cluster.
ALONE     = $(filter-out tests/lab/%,$(TESTS_OF))
# The units of the program are those of the program itself.
$(B)/tests: $(call objects,obj,primgr $(UNITS) $(SEARCHES)) $(call objects,test,$(TESTS_OF))
	$(call link-test,$(CXX))
# Only the program is instrumented, which saves compiling the tests again; and for ThreadSanitizer the tests that use an
# atomic variable, which it would not see otherwise. What is inline in several objects is taken from the first.
ATOMIC   := $(filter $(ALONE),$(addsuffix all,$(sort $(dir $(shell grep -l 'std::atomic\|http_client.hpp' tests/*.cpp tests/*/*.cpp)))))
$(B)/tests-asan: $(call objects,asan,primgr $(UNITS) $(SEARCHES)) $(call objects,test,$(ALONE))
	$(call link-test,clang++ $(ASAN))
$(B)/tests-tsan: $(call objects,tsan,primgr $(UNITS) $(SEARCHES) $(ATOMIC)) $(call objects,test,$(filter-out $(ATOMIC),$(ALONE)))
	$(call link-test,clang++ $(TSAN))
$(B)/primgr-asan: $(call objects,asan,primgr $(UNITS))
	$(call link-test,clang++ $(ASAN))
$(B)/primgr-tsan: $(call objects,tsan,primgr $(UNITS))
	$(call link-test,clang++ $(TSAN))
$(B)/fuzzer: $(call objects,asan,fuzz/fuzz primgr $(UNITS))
	$(call link-test,clang++ $(ASAN) -fsanitize=fuzzer)

$(CROSS):
	@$(MAKE) ARCH=$@ all
$(CROSS:%=check-%): check-%:
	@$(MAKE) ARCH=$* all check-alone

# Changes with VERSION, which is compiled in.
$(TOP)/version.stamp: $(if $(subst $(VERSION),,$(file <$(TOP)/version.stamp)),FORCE)
	@mkdir -p $(@D) && echo '$(VERSION)' >$@

# Files that are compiled in, as literals.
embed = @mkdir -p $(@D) && { printf 'R"file('; cat $<; printf ')file"\n'; } >$@
$(TOP)/%.inc: web/% ; $(embed)
$(TOP)/%.inc: deploy/% ; $(embed)
$(TOP)/%.inc: % ; $(embed)

# ---- installing ---------------------------------------------------------------------------------

PREFIX = /usr/local
install: $(BIN) ## install below PREFIX=/usr/local, for packagers below DESTDIR
	@tools/install-files install $(BIN) '$(DESTDIR)$(PREFIX)' '$(PREFIX)'
uninstall: ## end the service that runs from there, and remove what install put there
	@tools/install-files uninstall '$(DESTDIR)$(PREFIX)'

deb: $(BIN) ## build the Debian package, in build/; ARCH=arm64 for that
	@tools/make-package deb $(BIN) $(ARCH)
rpm: $(BIN) ## build the RPM package, in build/; ARCH=arm64 for that
	@tools/install-packages rpm
	@tools/make-package rpm $(BIN) $(RPM_ARCH)
dist: ## make what a release has, of each architecture that can be built here, in build/dist
	+@tools/make-dist $(TOP)/dist $(MACHINE) $(CROSS)

check-packages: primgr ## try the packages in throwaway Debian 12 and 13 roots: install, upgrade, remove, purge
	@deploy/try-packages

PROMTOOL = $(TOP)/promtool/promtool
$(TOP)/promtool/promtool: | $(B)/packages.stamp
	@tools/fetch-promtool $@

check-deploy: primgr $(PROMTOOL) ## check the unit, its sandbox, the man page, the completion, the alerts, the list of libraries, install and uninstall
	@tools/check-deploy primgr $(PROMTOOL)

check-reproducible: primgr ## build it again in another folder: the same bytes
	@tools/check-reproducible

# ---- tests --------------------------------------------------------------------------------------

need-root: ; @tools/need-root
lab-deps: ; @lab/lab deps

# Ubuntu has Chromium as a snap only; there the test of the page is skipped.
test-deps: lab-deps
	@tools/install-packages systemd keepalived pgbouncer ansible-core $$(grep -qx ID=ubuntu /etc/os-release || echo chromium chromium-driver)

# TESTS=… picks some: make check TESTS="-ts=rules".
TESTS      =
check: need-root primgr $(B)/tests test-deps $(PROMTOOL) ## run every test: units, endpoints, and a real cluster
	@tools/check-rooms $(B)/obj
	PROMTOOL=$(PROMTOOL) $(if $(TESTS),$(B)/tests $(TESTS),tools/run-tests $(B)/tests)

SEEDS = 100000
simulate: $(B)/tests ## simulate many clusters in virtual time: SEEDS=100000
	SIM_SEEDS=$(SEEDS) $(B)/tests --test-suite=simulation

# Functions without I/O: neither libraries nor what the program has.
$(B)/prove: $(call objects,obj,prove/prove prove/scopes node/rules/lists)
	@echo '  LINK    $@' && $(CXX) -o $@ $^

# The core, and what it stands on.
PROVED = $(basename $(wildcard node/core/core*.cpp node/rules/*.cpp node/peers/*.cpp)) base/json base/text base/time
$(B)/prove-core: $(call objects,obj,prove/core_main prove/core/all $(PROVED))
	@echo '  LINK    $@' && $(CXX) -o $@ $^

MINUTES = 1
prove: $(B)/prove $(B)/prove-core ## search every order of events in small clusters, and find each rule left out, twice: MINUTES=1 each
	$(B)/prove $(MINUTES)
	$(B)/prove-core $(MINUTES)

FAULTS     = 100
NODES      = 3
QUIET      = 60
FAULT_SEED = 1
faults: primgr $(B)/tests lab-deps ## random faults on a real cluster: FAULTS=100 NODES=3 QUIET=60 FAULT_SEED=1 KINDS="kill takeover members"
	KINDS='$(KINDS)' FAULTS=$(FAULTS) NODES=$(NODES) QUIET=$(QUIET) FAULT_SEED=$(FAULT_SEED) $(B)/tests --test-case='faults*'

ROBOT = all
robot: primgr $(B)/tests lab-deps ## type what primgr --status prints on broken clusters, until they are healthy; SEED=7 draws one
	$(if $(SEED),SEED=$(SEED) $(B)/tests --test-case='robot: what*',ROBOT='$(ROBOT)' $(B)/tests --test-case='*types what --status*,robot*')

forecasts: primgr $(B)/tests lab-deps ## kill the primary in many set-ups, and compare that with the forecast
	@for part in 1 2 3 4; do \
	  FORECASTS=$$part/4 $(B)/tests --test-case='forecasts: *' & pids="$$pids $$!"; \
	done; \
	for pid in $$pids; do wait $$pid || failed=yes; done; [ -z "$$failed" ]

HARM_SECONDS = 600
harm: primgr $(B)/tests lab-deps ## maltreat a real database, and count what primgr has on it: HARM_SECONDS=600 for each test
	HARM_SECONDS=$(HARM_SECONDS) $(B)/tests --test-case='harm*'

SECONDS   = 60
FUZZ_SEED = 0
FUZZERS   = config reply node grants lists http database
fuzz: $(B)/fuzzer ## fuzz what reads bytes from outside, each for so long: SECONDS=60 FUZZ_SEED=0 (0: any)
	@tools/run-fuzzers $(B)/fuzzer $(SECONDS) $(FUZZ_SEED) $(FUZZERS)

# With few seeds where an emulator runs them, which is slow.
check-alone: $(B)/tests ## run the tests that need no cluster: a minute on two cores
	@$(if $(EMULATOR),tools/install-packages qemu-user)
	$(if $(EMULATOR),SIM_SEEDS=50 $(EMULATOR) $(B)/tests -tse=lab --test-case-exclude='each rule*',tools/run-tests $(B)/tests alone)

lint: check-style tidy ## run clang-format, shellcheck, clang-tidy and the lock analysis: FILES="ops/host tests/ops/a.cpp"
check-style:
	@tools/install-packages clang-format shellcheck
	@tools/check-style $(FILES)
tidy: $(FETCHED) $(EMBEDDED) $(TOP)/clang.stamp ## run only clang-tidy and the lock analysis
	@tools/tidy $(FILES) -- $(STD) $(INCLUDES)

sanitize: $(B)/tests-asan $(B)/tests-tsan ## run the tests that need no cluster under the sanitizers
	printf '%s\n' $(B)/tests-asan $(B)/tests-tsan | SIM_SEEDS=10 xargs -I {} -P 2 env {} --test-suite-exclude=lab,prove --test-case-exclude='each rule*'

sanitize-lab: $(B)/tests $(B)/primgr-asan $(B)/primgr-tsan test-deps ## run the cluster tests against a sanitized primgr
	for s in asan tsan; do PRIMGR=$(B)/primgr-$$s $(B)/tests --test-suite=lab || exit; done

demo: primgr lab-deps ## show a failover on a real cluster; KEEP=1 leaves it up
	@KEEP='$(KEEP)' lab/demo

$(B)/bare $(B)/hold $(B)/peers $(B)/outage: $(B)/%: $(B)/obj/bench/%.o
	$(call link-static,$@)
$(B)/outage: $(addprefix $(B)/obj/bench/,watched_cluster.o clients.o)

bench: primgr $(addprefix $(B)/,bare hold peers outage) lab-deps ## measure primgr: PARTS="http idle haproxy peers hold systemd outage" HOLD_SECONDS=60 ROUNDS=10
	@PRIMGR='$(CURDIR)/primgr' TOOLS='$(CURDIR)/$(B)' HOLD_SECONDS='$(HOLD_SECONDS)' ROUNDS='$(ROUNDS)' EVENTS='$(EVENTS)' bench/bench $(PARTS)
outage: ; @$(MAKE) bench PARTS=outage ## measure what clients get while something happens: ROUNDS=10 EVENTS="crash reload"

docs: $(B)/tests ## write what the man page says of each configuration key, from primgr.conf.example
	WRITE_DOCUMENTS=yes $(B)/tests --test-case='documents:*'
format: ## reformat the sources
	clang-format -i $(SOURCES)
clean: ## remove what was built, but for the libraries
	rm -rf primgr $(filter-out $(addprefix %/,src apt httplib libpq promtool sysroot try $(CROSS)) %.stamp,$(wildcard $(addprefix $(TOP)/,* $(CROSS:%=%/*))))

distclean: ## remove everything that was built or fetched
	rm -rf primgr $(TOP)
