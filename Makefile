# Every target installs and builds what it needs; `make help` lists them.
# Add DEBUG_INFO=dwarf for a debugger, or for line numbers in backtraces.
DEBUG_INFO ?= none
# The compiler and the formatter spend a tenth of their time or more in glibc's allocator.
JEMALLOC := LD_PRELOAD=libjemalloc.so.2 MALLOC_CONF=thp:always
SWIFT_BUILD := $(JEMALLOC) swift build -debug-info-format $(DEBUG_INFO)
# The release build of the programs in $(1).
build-optimized = CHRONIK_BUILD=release CHRONIK_PROGRAMS='$(1)' $(SWIFT_BUILD) -c release \
	--static-swift-stdlib -Xswiftc -cross-module-optimization
# Run-time checks of exclusive access cost a small produce 3 %. The planted build keeps them.
RELEASE_FLAGS := -Xswiftc -enforce-exclusivity=unchecked
SHIPPED := chronik chronik-server chronik-bench
# The quick build, which `make run`, `make chronik` and `make test` share: Package.swift optimizes only its data path.
# A separate job for a module's interface would check its types twice.
BUILD_QUICK := CHRONIK_BUILD=quick CHRONIK_FUZZ=1 $(SWIFT_BUILD) --scratch-path .build/quick \
	-c release --disable-index-store -Xswiftc -enable-testing -Xswiftc -use-ld=lld \
	-Xswiftc -no-emit-module-separately-wmo
# Building the tests links some programs again, dynamically, so .build/bin keeps the static ones.
keep-programs = @mkdir -p .build/bin && \
	find .build/quick/release/ -maxdepth 1 -type f -executable $(1) -exec ln -f -t .build/bin {} +
SOURCES := Package.swift Sources Tools Tests Examples
# The Swift test targets of `make test`, which has time to compile only these.
CORE_TESTS := TestSupportTests BytesTests RaftTests WriteAheadLogTests KafkaProtocolTests CoordinatorsTests
CORE := ^($(subst $() ,|,$(CORE_TESTS)))\.
# Tests of whole nodes, groups and logs, on simulated machines or real disks; all others are unit tests.
INTEGRATION := ^(Broker|ClusterSimulation|LogStorage|Mirroring|ObjectStorage|RaftHost|RaftRuntime|RaftSimulation|RaftTransport|Simulator)Tests\.
FUZZ_TARGETS := requests batches groups log segments frames sasl tokens stores schemas registry text proxy tables
FUZZ_SECONDS ?= 30
MUTATIONS ?= 500
# Any three consecutive seeds include both schedulings.
SIMULATION_SEEDS ?= 16
LINK_SEEDS ?= 4
SWARM_SEEDS ?= 12
PREFIX ?= /usr/local
HOURS ?= 24

# Fresh seeds and the turns of full sizes derive from this number, so a commit runs the same tests
# on every machine.
COMMIT_SEED ?= $(shell scripts/commit-seed)
export COMMIT_SEED

# Python compiles the modules that the tests import once, instead of all at their installation.
unexport PYTHONDONTWRITEBYTECODE

# Tests with real processes mostly wait, so three run on two processors, and at most eight.
TEST_JOBS := $(shell n=$$(nproc); echo $$((n < 5 ? n + (n + 1) / 2 : 8)))
PYTEST := .venv/bin/python -m pytest -p no:cacheprovider -q
# The tests with real processes that `make test-all` runs. `make test` has run the tour, and the
# other marks are those of `make test-long`.
PYTEST_REST := $(PYTEST) -m 'not (tour or timing or upgrade or install or races or long_tables)'
PYTEST_RELEASE := TEST_SIZE=full CHRONIK_SERVER=$${CHRONIK_SERVER:-$(CURDIR)/.build/release/chronik-server} \
	CHRONIK_SIM=$${CHRONIK_SIM:-$(CURDIR)/.build/release/chronik-sim} $(PYTEST)

PLAY := --seconds 3 --processes $$(nproc) --seeds
# The argument is the folder of the programs.
define play-seeds
	$(1)/chronik-sim cluster $(PLAY) $(COMMIT_SEED)-$$(($(COMMIT_SEED) + $(SIMULATION_SEEDS) - 1))
	$(1)/chronik-sim link $(PLAY) $(COMMIT_SEED)-$$(($(COMMIT_SEED) + $(LINK_SEEDS) - 1))
	$(1)/chronik-sim swarm $(PLAY) $(COMMIT_SEED)-$$(($(COMMIT_SEED) + $(SWARM_SEEDS) - 1))
endef

.DEFAULT_GOAL := help
.PHONY: help setup setup-tests setup-all-tests run chronik programs build build-shipped build-server build-sim \
	build-tests check test test-all test-long test-core test-first-seeds test-tour test-simulation-long \
	test-unit test-integration test-seeds test-swift test-simulation test-planted simulate fuzz test-clients \
	test-compatibility test-cluster test-cluster-long test-timing test-upgrade test-embedding docs site \
	test-object-storage test-tables test-clients-bucket test-packaging test-install package image release install soak console-picture \
	test-mutations test-races test-release lint lint-planted format clean

help: ## what each target does
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/make \1: \2/p' Makefile

# Building and running

setup:
	@scripts/setup

setup-tests:
	@scripts/setup --tests

setup-all-tests:
	@scripts/setup --all-tests

run: setup ## build the server quickly, and start it on 127.0.0.1:9092, with HTTP on 8082 and its data in ./data
	CHRONIK_STATIC=1 $(BUILD_QUICK) --product chronik-server
	$(call keep-programs,-name chronik-server)
	@echo "The broker starts on 127.0.0.1:9092, with HTTP on 8082. From another terminal, write through both and read back:"
	@echo "    echo hello | kcat -b 127.0.0.1:9092 -t greetings -P"
	@echo "    curl 127.0.0.1:8082/topics/greetings -d '{\"records\": [{\"value\": \"hello\"}]}' -H 'Content-Type: application/vnd.kafka.string.v2+json'"
	@echo "    kcat -b 127.0.0.1:9092 -t greetings -C -e"
	@echo "Its console is at http://127.0.0.1:9644/"
	@echo "'make chronik' adds the command line, .build/bin/chronik."
	@echo "This build optimizes only produce and fetch. For production, use 'make package' or 'make install'."
	CHRONIK_HTTP_ADDR=$${CHRONIK_HTTP_ADDR:-127.0.0.1:8082} .build/bin/chronik-server standalone

# One invocation for both, so that the command compiles beside the server's long chain of modules.
chronik: setup ## the server and the command of the quick build, under .build/bin; the guides need no more
	CHRONIK_STATIC=1 CHRONIK_PROGRAMS='chronik chronik-server' $(BUILD_QUICK)
	$(call keep-programs,\( -name chronik -o -name chronik-server \))

programs: setup ## all programs of the quick build, under .build/bin
	CHRONIK_STATIC=1 $(BUILD_QUICK)
	$(call keep-programs,! -name '*.xctest')

build: setup ## the fully optimized programs, under .build/release
	$(call build-optimized,$(SHIPPED) chronik-sim) $(RELEASE_FLAGS)

build-shipped: setup ## the same without the simulator, which no package has
	$(call build-optimized,$(SHIPPED)) $(RELEASE_FLAGS)

build-server: setup ## only the fully optimized chronik-server
	$(call build-optimized,chronik-server) $(RELEASE_FLAGS)

build-sim: setup ## only the fully optimized chronik-sim
	$(call build-optimized,chronik-sim) $(RELEASE_FLAGS)

package: build-shipped ## a Debian package and a tarball, in dist/
	scripts/package

image: build-shipped ## the container image, in dist/; needs no daemon
	scripts/image

release: build-shipped ## all files of a release page, in dist/release-VERSION
	scripts/release

install: build-shipped ## the programs, their manual pages and the systemd unit, below PREFIX=/usr/local
	DESTDIR="$(DESTDIR)" scripts/install "$(PREFIX)"

build-tests: setup ## the Swift tests of the quick build; TARGETS='RaftTests LinksTests' compiles only those
	CHRONIK_TEST_TARGETS='$(TARGETS)' $(BUILD_QUICK) --product chronikPackageTests

# The gates. Each prints the processor time of its stages, and runs the cheap ones first.
# docs/internals/testing.md says how long they may take.

check: ## for each commit: lint, and the Swift tests
	@scripts/stages setup setup-all-tests lint build-tests test-swift

test: ## the core's unit tests, five simulated clusters, and a test with real processes for each claim of the README
	@scripts/stages setup setup-tests test-core programs test-first-seeds test-tour

test-all: ## everything else that has to pass before a merge
	@scripts/stages setup setup-all-tests 'lint site | programs lint-planted' \
		'test-mutations test-packaging | test-embedding' test-compatibility test-simulation \
		build-tests test-unit test-integration test-clients test-cluster

test-long: ## before a release: all tests at full size, timing, upgrade, S3 servers, planted bugs, long fuzzing and faults
	@TEST_SIZE=full FUZZ_SECONDS=$${FUZZ_SECONDS:-300} SIMULATION_SEEDS=$${SIMULATION_SEEDS:-5000} \
		LINK_SEEDS=$${LINK_SEEDS:-1000} SWARM_SEEDS=$${SWARM_SEEDS:-2000} MUTATIONS=$${MUTATIONS:-5000} \
		scripts/stages setup setup-all-tests programs test-mutations build-tests test-swift \
		'build test-simulation-long test-planted | fuzz' \
		test-release test-timing test-upgrade test-install test-object-storage test-tables test-races test-cluster-long

# Their stages

lint: setup-all-tests ## the layers of the modules, retired words, the Swift formatter, ruff, mypy, shellcheck, ESLint and tsc
	scripts/check-layers
	scripts/check-words
	scripts/check-broker
	scripts/check-layouts
	scripts/lint
	$(JEMALLOC) swift format lint --strict --parallel --recursive $(SOURCES)

lint-planted: programs ## the planted bugs, which no gate builds, pass the type check
	$(JEMALLOC) scripts/check-planted-bugs

test-core: setup ## the unit tests of bytes, Raft, the WAL, record batches and the coordinators
	@$(MAKE) --no-print-directory build-tests TARGETS='$(CORE_TESTS)'
	scripts/swift-tests

test-unit: build-tests ## the other unit tests
	scripts/swift-tests --skip '$(CORE)|$(INTEGRATION)'

test-integration: build-tests ## whole nodes, groups and logs under faults, in one process
	scripts/swift-tests --filter '$(INTEGRATION)'

test-seeds: build-tests ## those of them that play seeds of the simulations
	scripts/swift-tests --filter '^(ClusterSimulation|RaftSimulation|Simulator)Tests\.'

test-swift: build-tests ## the Swift tests that match FILTER, as in FILTER=RaftTests
	scripts/swift-tests --filter '$(or $(FILTER),.)'

test-first-seeds: programs ## clusters under faults: seeds 1 to 5
	.build/bin/chronik-sim cluster $(PLAY) 1-5

test-simulation: programs ## clusters, links and swarms under faults: SIMULATION_SEEDS=16, LINK_SEEDS=4 and SWARM_SEEDS=12 from the commit
	$(call play-seeds,.build/bin)

test-simulation-long: build-sim ## the same, seeds 1 to 10 and a month, fully optimized; `make test-long` plays 5,000, 1,000 and 2,000
	.build/release/chronik-sim cluster $(PLAY) 1-10
	.build/release/chronik-sim swarm --seed $(COMMIT_SEED) --days 30
	$(call play-seeds,.build/release)

test-planted: setup ## a build with the planted bugs; the simulations must find each
	$(call build-optimized,chronik-sim) --scratch-path .build/planted -Xswiftc -DCHRONIK_PLANT
	scripts/find-planted-bugs .build/planted/release/chronik-sim

test-mutations: programs ## the seeds of each fuzz target, and MUTATIONS=500 random changes of them
	@for folder in Tests/Fuzz/*/seeds; do \
		target=$$(basename $$(dirname $$folder) | tr A-Z a-z); input=.build/last-input-$$target; \
		.build/bin/fuzz-$$target $(COMMIT_SEED) $(MUTATIONS) $$input $$folder/* || \
			{ echo "COMMIT_SEED=$(COMMIT_SEED) found it; replay it: scripts/fuzz $$target $$input"; exit 1; }; \
	done

fuzz: setup ## libFuzzer and AddressSanitizer on every parser, FUZZ_SECONDS=30 each
	@for target in $(FUZZ_TARGETS); do scripts/fuzz $$target $(FUZZ_SECONDS) || exit 1; done

# Naming the files saves each worker the import of all others.
test-tour: setup-tests programs ## real clients and processes show each claim of the README
	CHRONIK_TRANSPORTS=$${CHRONIK_TRANSPORTS:-framed} $(PYTEST) -n $(TEST_JOBS) --dist loadgroup -m tour \
		$$(grep -l 'pytest.mark.tour' Tests/*/test_*.py)

# The tests of a file share a broker, so each file stays in one process.
test-clients: setup-all-tests programs ## real client libraries against the server
	$(PYTEST_REST) -n $(TEST_JOBS) --dist loadfile Tests/Clients

# At the small size, because each produce takes half a second.
test-clients-bucket: setup-all-tests programs ## the same against three racks that replicate every batch through the bucket
	TEST_SIZE=small $(PYTEST) -p through_bucket -n $(TEST_JOBS) --dist loadfile Tests/Clients

test-compatibility: setup-tests programs ## the stored data and the interfaces of earlier releases
	$(PYTEST_REST) -n $(TEST_JOBS) --dist loadfile Tests/Compatibility

test-packaging: setup-all-tests programs ## the package, the unit and the files for containers
	$(PYTEST_REST) -n 2 --dist loadfile Tests/Packaging

# The probes and the Swift modules that some of these tests read are those of the quick build.
test-release: setup-all-tests build programs ## the tests of clients, compatibility and packaging on the fully optimized programs
	for tests in Clients Compatibility Packaging; do \
		$(PYTEST_RELEASE) -n $(TEST_JOBS) --dist loadfile Tests/$$tests || exit 1; \
	done

test-install: setup-all-tests build ## as root: the release's files in clean roots and on each file system, and `make install` in a clone
	@scripts/setup --install-tests
	$(PYTEST_RELEASE) -m install Tests/Packaging

test-cluster: setup-all-tests programs ## clusters of real processes: killed, cut off, restarted; their logs compared
	CHRONIK_TRANSPORTS=$${CHRONIK_TRANSPORTS:-framed} \
		$(PYTEST_REST) -n $(TEST_JOBS) --dist loadgroup Tests/Cluster

test-cluster-long: setup-all-tests build ## the same over each transport, and 50 minutes of random faults
	CHRONIK_CLUSTER_ROUNDS=10 CHRONIK_CLUSTER_TOPICS=2000 CHRONIK_CLUSTER_PARTITIONS=1000 \
		CHRONIK_CLUSTER_SCHEDULES=50 CHRONIK_CLUSTER_SECONDS=60 CHRONIK_DIRECT_WRITE_KILLS=200 \
		CHRONIK_SHARE_RECORDS=200000 CHRONIK_WAITING_JOBS=5000000 $(PYTEST_RELEASE) Tests/Cluster

# Unoptimized: inlined copy-on-write rests on reference counts, which the sanitizer does not see.
# The Swift libraries stay dynamic, so that the test can annotate them.
test-races: setup-tests ## three nodes with four loops under ThreadSanitizer, load and faults
	CHRONIK_SANITIZE=1 $(SWIFT_BUILD) -Xswiftc -use-ld=lld --scratch-path .build/tsan --sanitize thread \
		--disable-index-store -Xswiftc -gline-tables-only --product chronik-server
	export CHRONIK_SERVER=$(CURDIR)/.build/tsan/debug/chronik-server; \
		$(PYTEST) -s -m races Tests/Cluster/test_races.py

test-object-storage: setup-all-tests build ## tiering, restores and replication through the bucket at full size, on moto and on SeaweedFS or MinIO
	other=$${CHRONIK_S3_SERVER:-$$(.venv/bin/python scripts/s3_servers.py)} && \
	for server in moto $$other; do \
		CHRONIK_S3_SERVER=$$server CHRONIK_TIERED_MIB=2048 \
			$(PYTEST_RELEASE) -m object_storage Tests/Cluster || exit 1; \
	done
	$(MAKE) --no-print-directory test-clients-bucket

test-tables: setup-all-tests build ## ClickHouse, Polars and DuckDB read tables, and one table gets 1,440 commits
	@scripts/setup --table-readers
	for tests in Clients Cluster; do $(PYTEST_RELEASE) -m long_tables Tests/$$tests || exit 1; done

test-timing: setup-all-tests build ## bounds on wall-clock time, one test at a time; needs an idle machine
	$(PYTEST_RELEASE) -m timing Tests/Clients
	CHRONIK_CLUSTER_FAILOVERS=100 CHRONIK_CLUSTER_PARTITIONS=1000 $(PYTEST_RELEASE) -m timing Tests/Cluster

test-upgrade: setup-all-tests build ## rolling upgrades from releases 0.1.0 to 0.5.0 under load
	for commit in $(if $(CHRONIK_OLD_SERVER),given,8fc4309 8e1b929d b823777b 16d7bfb7 2bc4d200); do \
		old=$${CHRONIK_OLD_SERVER:-$$(scripts/build-release $$commit)} && \
		CHRONIK_OLD_SERVER=$$old $(PYTEST_RELEASE) -m upgrade Tests/Cluster || exit 1; \
	done

# Unoptimized, the release configuration compiles faster than the debug configuration.
test-embedding: setup ## a package of its own that embeds the library and brings a log storage
	for probe in embedding-probe storage-probe; do \
		$(SWIFT_BUILD) -c release -Xswiftc -Onone -Xswiftc -no-emit-module-separately-wmo \
			-Xswiftc -Xfrontend -Xswiftc -enable-single-module-llvm-emission \
			--package-path Tests/EmbeddingProbe --scratch-path .build/embedding --product $$probe && \
		folder=$$(mktemp -d) && .build/embedding/release/$$probe $$folder && rm -r $$folder || exit 1; \
	done

# Other tasks

simulate: build-sim ## whole clusters under faults, one seed after the other, until something is found
	.build/release/chronik-sim cluster --seed $${SEED:-$$(date +%s)} --endless \
		--minutes $${MINUTES:-120} --processes $${PROCESSES:-$$(nproc)}

soak: setup-all-tests build ## three nodes under load and faults for HOURS=24, with a verdict on growth
	CHRONIK_SOAK_HOURS=$(HOURS) $(PYTEST_RELEASE) -s Tests/Cluster/test_soak.py -k without_a_finding

docs: ## the documentation of the Raft library, under .build/docs
	scripts/docs

site: ## the manual as a site with search, under .build/site; fails on a broken link
	@scripts/setup --site
	.build/site-tools/bin/python scripts/build-site

console-picture: setup-all-tests build ## retake docs/use/console.png, of three nodes after four minutes of traffic
	CHRONIK_SERVER=$(CURDIR)/.build/release/chronik-server PYTHONPATH=Tests/Clients:scripts \
		.venv/bin/python Tests/Cluster/shop.py docs/use/console.png

format: ## the sources as the formatter wants them
	swift format --in-place --parallel --recursive $(SOURCES)

clean: ## away with everything built, but not with ./data
	rm -rf .build .venv dist
