# What only developers need: the tests, the linters and the benchmarks. These targets install the packages that they
# need, through sudo if necessary.

.PHONY: need-root loopback-deps lab-deps test-deps check check-long check-release check-upgrade check-manual check-alone $(CROSS:%=check-%) check-build check-httplib check-deploy check-ansible \
        check-postgresql check-major-upgrade check-updates check-quiet check-rehearsal check-health-check check-haproxy simulate prove faults robot repairs second-events lifetime forecasts harm fuzz sanitize sanitize-lab demo bench outage developer-programs \
        lint check-style tidy docs pictures format

# ---- compiling the tests ------------------------------------------------------------------------

TEST_FOLDERS = tests $(patsubst %/,%,$(sort $(dir $(wildcard tests/*/*.cpp))))
TESTS_OF     = $(TEST_FOLDERS:=/all) tests
# The tests that need no cluster. Only these are compiled for `make check`, and built with the sanitizers.
ALONE        = $(filter-out tests/lab/%,$(TESTS_OF))
# The model checkers, which the tests run in part: over step(), over what an operator types, and over the limits on loss.
SEARCHES     = prove/core/all prove/operator prove/operator_model prove/loss prove/lost_span

# clang must use the C++ library of $(CXX), because their objects are linked together. That library has a #warning in
# <ciso646>, which Debian's doctest includes.
GCC_LIBRARY = --gcc-install-dir=$(dir $(shell $(CXX) -print-libgcc-file-name))
CLANG       = clang++-22 $(GCC_LIBRARY) -Wno-cpp

$(TOP)/clang.stamp: | $(B)/packages.stamp
	@$(TOOLCHAIN) tools/prerequisites --sudo require doctest clang
	@touch $@
# Some distributions package the sanitizers' libraries with clang, so they are looked for after it is installed.
$(TOP)/sanitizers.stamp: | $(TOP)/clang.stamp
	@tools/prerequisites --sudo require sanitizers
	@touch $@

# clang compiles the tests, in two thirds of the time that g++ takes. They are not optimized, except the simulation,
# which computes for long. The files of a directory may use the same names. doctest's macros use __COUNTER__, an extension.
PCH        = $(B)/test/tests/precompiled.pch
FLAGS_test = $(FLAGS_pch) $(if $(filter tests/simulation/%,$<),-O1,-include-pch $(PCH))
FLAGS_pch  = $(WARNINGS) -Wno-sign-conversion -Wno-shadow -Wno-missing-designated-field-initializers -Wno-c2y-extensions -g1 \
             -D_GLIBCXX_ASSERTIONS $(TRIPLE:%=--target=%)
$(PCH): tests/precompiled.hpp tools/development.mk $(COMPILE_INPUTS) | $(TOP)/clang.stamp
	$(call compile,$(CLANG),$(FLAGS_pch) -fpch-instantiate-templates -Xclang -sys-header-deps -x c++-header)
$(call add-flavor,test,$$(CLANG),$(TEST_FOLDERS),$(PCH))

ASAN       = -fsanitize=address,undefined -fno-sanitize-recover=all
TSAN       = -fsanitize=thread
FLAGS_asan = -g1 -Wthread-safety -Werror=thread-safety $(ASAN) -fsanitize=fuzzer-no-link
FLAGS_tsan = $(filter -g1 -W%,$(FLAGS_asan)) $(TSAN)
$(foreach f,asan tsan,$(call add-flavor,$(f),$$(CLANG),$(FOLDERS) prove/core $(TEST_FOLDERS),$(TOP)/sanitizers.stamp tools/development.mk))

# $(call link-test,compiler and flags). The C library is linked dynamically, which the sanitizers need, except in a cross
# build, which runs under qemu.
link-test = @echo '  LINK    $@' && $(1) -pthread $(if $(TRIPLE),-static) $(LDFLAGS) -o $@ $(filter %.o,$^) $(LIBS) $(LDLIBS)
# tests/allocation_failure.cpp intercepts operator new.
WRAP_NEW  = -Wl,--wrap=_Znwm
$(addprefix $(B)/,tests tests-alone tests-asan tests-tsan primgr-asan primgr-tsan fuzzer bare hold peers outage prove prove-core): $(LIBRARIES)

# The tests link the same objects as the program.
TEST_OBJECTS = $(call objects,obj,$(UNITS) $(SEARCHES)) $(call objects,test,$(TESTS_OF))
$(B)/tests: $(B)/obj/primgr.o $(TEST_OBJECTS)
	$(call link-test,$(CXX) $(WRAP_NEW))
$(B)/tests-alone: $(call objects,obj,primgr $(UNITS) $(SEARCHES)) $(call objects,test,$(ALONE))
	$(call link-test,$(CXX) $(WRAP_NEW))
# Only the program is instrumented, which saves compiling the tests again; and for ThreadSanitizer the tests that use an
# atomic variable, which it would not see otherwise. What is inline in several objects is taken from the first.
ATOMIC   := $(filter $(ALONE),$(addsuffix all,$(sort $(dir $(shell grep -ls 'std::atomic\|http_client.hpp' tests/*.cpp tests/*/*.cpp)))))
$(B)/tests-asan: $(call objects,asan,primgr $(UNITS) $(SEARCHES)) $(call objects,test,$(ALONE))
	$(call link-test,$(CLANG) $(ASAN) $(WRAP_NEW))
$(B)/tests-tsan: $(call objects,tsan,primgr $(UNITS) $(SEARCHES) $(ATOMIC)) $(call objects,test,$(filter-out $(ATOMIC),$(ALONE)))
	$(call link-test,$(CLANG) $(TSAN) $(WRAP_NEW))
$(B)/primgr-asan: $(call objects,asan,primgr $(UNITS))
	$(call link-test,$(CLANG) $(ASAN))
$(B)/primgr-tsan: $(call objects,tsan,primgr $(UNITS))
	$(call link-test,$(CLANG) $(TSAN))
$(B)/fuzzer: $(call objects,asan,fuzz/fuzz primgr $(UNITS))
	$(call link-test,$(CLANG) $(ASAN) -fsanitize=fuzzer)

# ---- tests --------------------------------------------------------------------------------------

need-root: ; @tools/need-root
loopback-deps: ; @lab/lab deps loopback
lab-deps: ; @lab/lab deps

# Ubuntu has Chromium as a snap only; there the test of the page is skipped.
test-deps: lab-deps
	@tools/install-packages keepalived pgbackrest pgbouncer socat ansible-core vde-switch vde-wirefilter \
	  $$(grep -qx ID=ubuntu /etc/os-release || echo chromium chromium-driver)

PROMTOOL = $(TOP)/promtool/promtool

# The three tiers are described in CONTRIBUTING.md. ONLY=REGEX selects jobs by name, and LIST=yes prints the names.
RUN_TESTS  = PROMTOOL=$(PROMTOOL) tools/run-tests $(B)
LONG_NEEDS = need-root primgr $(B)/tests test-deps $(PROMTOOL)
LONG       =
MAX_BYTES  = 16000000
check: $(if $(LONG),$(LONG_NEEDS)) primgr $(B)/tests-alone loopback-deps ## run the tests without a cluster, and a few on a real one; LONG=yes adds check-long
	@tools/check-rooms $(B)/obj
	@size=$$(wc -c <primgr); [ $$size -lt $(MAX_BYTES) ] || { echo "primgr has $$size bytes, and must stay below $(MAX_BYTES)" >&2; exit 1; }
	@$(if $(LONG),$(RUN_TESTS) alone loopback long,tools/run-tests $(B) alone loopback)

check-long: $(LONG_NEEDS) ## run the other tests of CI: the full searches, and the cluster tests that need root: ONLY=REGEX
	@$(RUN_TESTS) long

# The major upgrade needs the newer version.
NEWER_POSTGRESQL = /var/tmp/primgr-postgresql/17/bin/repmgrd
PLAYERS =
check-manual: need-root primgr test-deps $(if $(PLAYERS),,$(B)/tests $(NEWER_POSTGRESQL)) ## play every recipe of the manual: PLAYERS="haproxy nodes"
	@$(if $(PLAYERS),ONLY='/($(subst $() ,|,$(strip $(PLAYERS))))[.]sh' tools/run-tests $(B) players,tools/run-tests $(B) players recipes)

# PREVIOUS is a checkout of the previous release, in which `make deb` was run.
# The recipe has no `+`, with which `make -n` would run it, so each make that it starts gets its own jobs.
check-release: export RELEASED ?= $(if $(PREVIOUS),$(abspath $(wildcard $(PREVIOUS)/build/primgr_*.deb)))
check-release: $(LONG_NEEDS) $(if $(ONLY)$(LIST),,$(NEWER_POSTGRESQL)) ## run all tests that CI leaves out, or go on with them: PREVIOUS=../old ONLY=REGEX
	@env -u MAKEFLAGS -u MAKELEVEL LOGS=$(B)/release-logs $(RUN_TESTS) release

check-upgrade: need-root primgr $(B)/tests lab-deps ## upgrade from the previous release, and roll back to it: PREVIOUS=../old
	$(if $(PREVIOUS),,$(error set PREVIOUS to a checkout of the previous release, in which `make deb` was run))
	OLD_PRIMGR='$(PREVIOUS)' $(B)/tests --test-case='an upgrade from*'

SEEDS = 100000
simulate: $(B)/tests ## simulate many clusters in virtual time: SEEDS=100000
	SIM_SEEDS=$(SEEDS) $(B)/tests --test-suite=simulation

$(B)/prove: $(call objects,obj,prove/prove prove/scopes node/rules/all base/all)
	$(call link,$@)
$(B)/prove-core: $(call objects,obj,prove/core_main prove/core/all node/core/all node/peers/all node/rules/all base/all)
	$(call link,$@)

MINUTES = 1
prove: $(B)/prove $(B)/prove-core $(B)/tests ## search every order of events in small clusters, and find each rule left out, twice: MINUTES=1 each
	$(B)/prove $(MINUTES)
	$(B)/prove-core $(MINUTES)
	PROVE_RULES=yes $(B)/tests --test-suite=prove --test-case='each rule*'

# TIMING=fast or TIMING=tolerant selects one timing for a campaign.
faults robot repairs second-events: export LAB_TIMING = $(TIMING)

FAULTS     = 100
NODES      = 3
QUIET      = 60
FAULT_SEED = 1
faults: primgr $(B)/tests lab-deps ## random faults on a real cluster: FAULTS=100 NODES=3 QUIET=60 FAULT_SEED=1 KINDS="kill takeover members" MAX_LOSS=0
	MAX_LOSS='$(MAX_LOSS)' KINDS='$(KINDS)' FAULTS=$(FAULTS) NODES=$(NODES) QUIET=$(QUIET) FAULT_SEED=$(FAULT_SEED) $(B)/tests --test-case='faults*'

ROBOT  = all
SCENES = tests/lab/scenes
HOSTS  = debian
robot: primgr $(B)/tests lab-deps ## run the commands that primgr --status prints on broken clusters: SCENES=DIRECTORY ROBOT="word word" HOSTS=redhat; SEED=7 draws a scene
	HOSTS='$(HOSTS)' $(if $(SEED),SEED=$(SEED) $(B)/tests --test-case='robot: what*',ROBOT='$(ROBOT)' SCENES='$(SCENES)' $(B)/tests --test-case='robot: the*')

# Another major version of PostgreSQL, which the lab's hosts must be able to see.
OTHER_POSTGRESQL = $(if $(POSTGRESQL),/var/tmp/primgr-postgresql/$(POSTGRESQL)/bin)
/var/tmp/primgr-postgresql/%/bin/repmgrd: ; @tools/install-postgresql $* /var/tmp/primgr-postgresql/$*

repairs: primgr $(B)/tests lab-deps $(OTHER_POSTGRESQL:=/repmgrd) ## break drawn clusters under load, and follow primgr --status: SEED=1 ROUNDS=8 JOBS=3 POSTGRESQL=17
	@seq $(or $(SEED),1) $$(($(or $(SEED),1) + $(or $(ROUNDS),8) - 1)) | $(OTHER_POSTGRESQL:%=LAB_PGBIN=%) xargs -P $(or $(JOBS),3) -I {} \
	  sh -c 'log=$(B)/repairs-{}.log; ROUND={} $(B)/tests --test-case="repairs: *" >$$log 2>&1 && grep "^seed {}:" $$log || { cat $$log; exit 1; }'

second-events: primgr $(B)/tests lab-deps ## play a second event inside a failover, and check that no commit is lost beyond the guarantee: SEED=1 ROUNDS=8 JOBS=3
	@cache=$$(mktemp -d); trap 'rm -rf "$$cache"' EXIT; \
	seq $(or $(SEED),1) $$(($(or $(SEED),1) + $(or $(ROUNDS),8) - 1)) | LAB_CACHE=$${LAB_CACHE:-$$cache} xargs -P $(or $(JOBS),3) -I {} \
	  sh -c 'log=$(B)/second-events-{}.log; SECOND_EVENT={} $(B)/tests --test-case="second events: *" >$$log 2>&1; status=$$?; grep "^seed {}:" $$log || cat $$log; [ $$status = 0 ]'

lifetime: primgr $(B)/tests test-deps ## one cluster lives through routine work and faults, and is audited: SEED=1 EVENTS=35
	@log=$(B)/lifetime-$(or $(SEED),1).log; LIFETIME=$(or $(SEED),1) EVENTS=$(or $(EVENTS),35) $(B)/tests --test-case='lifetime: *' | tee $$log; \
	  grep '^seed [0-9]*: ' $$log && tail -n 1 $$log | grep -qx '1 passed, 0 failed'

forecasts: primgr $(B)/tests lab-deps ## kill the primary in many configurations, and compare the downtime with the estimate
	@cache=$$(mktemp -d); trap 'rm -rf "$$cache"' EXIT; \
	for part in 1 2 3 4; do \
	  LAB_CACHE=$$cache FORECASTS=$$part/4 $(B)/tests --test-case='forecasts: *' & pids="$$pids $$!"; \
	done; \
	for pid in $$pids; do wait $$pid || failed=yes; done; [ -z "$$failed" ]

POSTGRESQL_VERSIONS = 14 16 17 18
check-postgresql: need-root primgr lab-deps ## run a failover on other major versions of PostgreSQL, from conda-forge: POSTGRESQL_VERSIONS="14 18"
	@tools/check-postgresql $(POSTGRESQL_VERSIONS)

check-major-upgrade: $(NEWER_POSTGRESQL) ## a part of check-manual: follow the manual through pg_upgrade to PostgreSQL 17, and then fail over
	@$(MAKE) check-manual PLAYERS=major_upgrade

check-updates: need-root primgr lab-deps ## try --setup with Debian's needrestart and unattended-upgrades, on a host of the lab
	@tests/lab/automatic_updates.sh

check-health-check: ## a part of check-manual: install only the health check as README.md does, and live with it until --setup
	@$(MAKE) check-manual PLAYERS=health_check

# The lab's hosts must be able to see these.
HAPROXY_SUITES = bookworm trixie
OTHER_HAPROXY  = /var/tmp/primgr-haproxy/%/bin/haproxy
$(OTHER_HAPROXY): ; @tools/fetch-haproxy $* /var/tmp/primgr-haproxy/$*

check-haproxy: need-root primgr $(B)/tests lab-deps $(HAPROXY_SUITES:%=$(OTHER_HAPROXY)) ## test our HAProxy lines with the HAProxy of Debian 12 and 13: HAPROXY_SUITES=trixie
	for haproxy in $(filter %/haproxy,$^); do \
	  $$haproxy -v && PATH=$${haproxy%/*}:$$PATH LAB_HAPROXY=$$haproxy $(B)/tests --source-file='*lab/haproxy.cpp,*lab/haproxy_events.cpp,*lab/manual.cpp' || exit; \
	done

check-rehearsal: need-root primgr lab-deps ## leave the rehearsal running for 30 minutes, and measure its cost
	@tests/lab/rehearsal_cost.sh

check-quiet: need-root primgr test-deps ## do routine work on a cluster with a lossy link, and look for false alarms: LEVEL=managed
	@for level in $(or $(LEVEL),health-check managed); do tests/lab/quiet_cluster.sh $$level || exit; done

HARM_SECONDS = 600
harm: primgr $(B)/tests lab-deps ## maltreat a real database, and count what primgr has on it: HARM_SECONDS=600 for each test
	HARM_SECONDS=$(HARM_SECONDS) $(B)/tests --test-case='harm*'

SECONDS   = 60
FUZZ_SEED = 0
FUZZERS   = config reply node grants lists http database auth
fuzz: $(B)/fuzzer ## fuzz what reads bytes from outside, each for so long: SECONDS=60 FUZZ_SEED=0 (0: any)
	@tools/run-fuzzers $(B)/fuzzer $(SECONDS) $(FUZZ_SEED) $(FUZZERS)

# With few seeds where an emulator runs them, which is slow.
check-alone: $(BIN) $(B)/tests-alone ## run only those tests of `make check` that need no cluster
	@$(if $(EMULATOR),tools/install-packages qemu-user)
	$(if $(EMULATOR),SIM_SEEDS=50 $(EMULATOR) $(B)/tests-alone -tse='lab*' --test-case-exclude='each rule*',tools/run-tests $(B) alone)

$(CROSS:%=check-%): check-%:
	@$(MAKE) ARCH=$* check-alone

sanitize: primgr $(B)/tests-asan $(B)/tests-tsan ## run the tests that need no cluster under the sanitizers
	printf '%s\n' $(B)/tests-asan $(B)/tests-tsan | SIM_SEEDS=10 CURE_FAULTS=2 LOSS_EVENTS=5 xargs -I {} -P 2 env {} --test-suite-exclude='lab*,prove' --test-case-exclude='each rule*'

sanitize-lab: $(B)/tests $(B)/primgr-asan $(B)/primgr-tsan test-deps ## run the cluster tests against a sanitized primgr
	for s in asan tsan; do PRIMGR=$(B)/primgr-$$s $(B)/tests --test-suite='lab*' || exit; done

demo: primgr lab-deps ## show a failover on a real cluster; KEEP=1 leaves it up
	@KEEP='$(KEEP)' lab/demo

# ---- tests of the build and of the installed files ----------------------------------------------

check-build: source-archive ## build the source archive with shared libraries, without root, dpkg or a network
	@tools/check-build $(SOURCE_ARCHIVE)

$(TOP)/promtool/promtool: | $(B)/packages.stamp
	@tools/fetch-promtool $@

check-deploy: primgr $(PROMTOOL) ## check the unit, its sandbox, the man page, the completion, the alerts, the list of libraries, install and uninstall
	@tools/check-deploy primgr $(PROMTOOL)

check-ansible: ## a part of check-manual: apply the Ansible role to both kinds of lab host, in check mode, for real, and again
	@$(MAKE) check-manual PLAYERS=ansible_role

# tools/check-httplib puts each version of the header into a directory $(B)/httplib-NAME.
check-httplib: need-root primgr $(B)/tests $(addprefix $(B)/,bare hold) lab-deps ## run the HTTP tests and benchmarks with the oldest and newest cpp-httplib
	+@tools/check-httplib $(HTTPLIB_DIRS)
.PRECIOUS: $(B)/httplib-%/primgr.o $(B)/httplib-%/bare.o
$(B)/httplib-%/primgr.o: primgr.cpp $(B)/httplib-%/httplib.h $(B)/obj/primgr.o
	$(call compile,$(CXX),$(FLAGS_obj) -isystem $(@D))
$(B)/httplib-%/bare.o: bench/bare.cpp $(B)/httplib-%/httplib.h
	$(call compile,$(CXX),$(FLAGS_obj) -isystem $(@D))
$(B)/httplib-%/primgr: $(B)/httplib-%/primgr.o $(call objects,obj,$(UNITS)) $(LIBRARIES)
	$(call link,$@)
$(B)/httplib-%/bare: $(B)/httplib-%/bare.o $(LIBRARIES)
	$(call link,$@)
$(B)/httplib-%/tests: $(B)/httplib-%/primgr.o $(TEST_OBJECTS) $(LIBRARIES)
	$(call link-test,$(CXX) $(WRAP_NEW))

# The fuzzer is compiled like a test here, because linking it would need the whole program with the sanitizers.
developer-programs: $(addprefix $(B)/,bare hold peers outage prove prove-core test/fuzz/fuzz.o) ## compile bench/, fuzz/ and prove/

# ---- benchmarks ---------------------------------------------------------------------------------

$(B)/bare $(B)/hold $(B)/peers $(B)/outage: $(B)/%: $(B)/obj/bench/%.o
	$(call link,$@)
$(B)/outage: $(addprefix $(B)/obj/bench/,watched_cluster.o clients.o)

bench: primgr $(addprefix $(B)/,bare hold peers outage) lab-deps ## measure primgr: PARTS="http idle haproxy peers hold systemd outage quorum patroni restart load crash repairs network saturation growth" HOLD_SECONDS=60 ROUNDS=10
	@PRIMGR='$(CURDIR)/primgr' TOOLS='$(CURDIR)/$(B)' HOLD_SECONDS='$(HOLD_SECONDS)' ROUNDS='$(ROUNDS)' EVENTS='$(EVENTS)' bench/bench $(PARTS)
outage: ; @$(MAKE) bench PARTS=outage ## measure what clients get while something happens: ROUNDS=10 EVENTS="crash reload"

# ---- linters and generated files ----------------------------------------------------------------

lint: check-style tidy ## run clang-format, shellcheck, clang-tidy and the lock analysis: FILES="ops/host tests/ops/a.cpp"
check-style:
	@tools/install-packages clang-format shellcheck
	@tools/check-style $(FILES)
# The tests' precompiled header saves a third of the time.
tidy: $(PCH) $(EMBEDDED) ## run only clang-tidy and the lock analysis
	@tools/prerequisites --sudo require tidy
	@tools/tidy $(FILES) -- $(GCC_LIBRARY) $(STD) $(INCLUDES) -D_GLIBCXX_ASSERTIONS -include-pch $(PCH)

docs: $(B)/tests ## write the keys of the man page and the manual from primgr.conf.example, and the fields of doc/http.md from the answers
	WRITE_DOCUMENTS=yes $(B)/tests --test-case='documents:*'
pictures: need-root primgr test-deps ## make the sample output in doc/runbook.md and the pictures in doc/images
	@tools/draw-diagrams doc/images
	@lab/pictures
format: ## reformat the sources
	tools/list-sources $(FILES) | grep '\.[ch]pp$$' | xargs clang-format -i
