# Each target is one command and needs no set-up before it. `make` lists them.
SHELL := /bin/bash
GO ?= go
BIN := bin/kbroker
# Names the built binary for tests and scripts. The path may have spaces.
WITH_BIN := KBROKER_BIN="$$PWD/$(BIN)"
VERSION ?= $(shell git describe --tags --always --dirty --match "$(or $(shell packaging/release/tag.sh),v*)" 2>/dev/null || echo dev)
LDFLAGS := -s -w -X github.com/kbroker/kbroker/cmd/kbroker/version.Linked=$(VERSION)
# The compiler omits the debug information that the linker would strip, and collects its garbage only in the few packages that need much memory.
BUILDFLAGS := -trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=off GOMEMLIMIT=1500MiB'
FUZZTIME ?= 20s
SIMSEEDS ?= 1000
SIMSEED ?= 1
# With SIMSEED=today, each day has 100,000 seeds of its own.
FIRST_SEED := $(if $(filter today,$(SIMSEED)),$(shell date -u +%Y%m%d)00000,$(SIMSEED))
CHAOSTIME ?= 20m
MUTANTS ?= 60
MUTATESEED ?= 1
MUTATE ?= storage cluster/replica cluster/quorum groupcoord internal/txncoord internal/clusterlink internal/backup \
	internal/registry/catalog internal/console
UNIT = $(shell $(GO) list ./... | grep -v /compat-tests/)
# go test also compiles a package without tests, and some of the tools have large dependencies.
WITH_TESTS = $(shell $(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | grep -v /compat-tests/)
SIMULATIONS = $(shell $(GO) list ./internal/sim/...)
STORAGE = $(shell $(GO) list ./storage/...)
# The unit tests that wait longest for real time. They start first, and wait while the others compile.
WAITING := ./kbrokertest ./internal/broker ./wire ./storage
# Tests that analyze the source with Go's type checker. make test leaves them and the simulations to make test-more.
ANALYSES := ./internal/testutil/deletions ./internal/testutil/mutate
HAS_KCAT := command -v kcat >/dev/null
# The suites with real clients that make test runs. CI adds some, and make test-nightly runs all.
QUICK_COMPAT = ./compat-tests/franzgo $$($(HAS_KCAT) && echo ./compat-tests/kcat)
COMPAT = $(filter-out $(COMPAT_SKIP),$(shell $(GO) list ./compat-tests/... | sed 's|.*/compat-tests/|./compat-tests/|'))
# Tests with real processes mostly wait, so more of them run at a time than there are processors.
COMPAT_TEST = $(WITH_BIN) $(GO) test -count=1 -p 2 -parallel 3 -timeout 30m
# The parts of the nightly run, and the suites that they divide among themselves. Each part has a job of its own on GitHub.
NIGHTLY := $(addprefix nightly-,unit simulations swarm race race-storage race-simulations api analyses first-run kdiff kafka-tests java \
	tools clusters operations packages deployments old-logs migration client-suites clients installs background late-metadata soak upgrade compare fuzz images)
CLUSTER_SUITES := $(addprefix ./compat-tests/,chaos cluster crash scrub)
OPERATION_SUITES := $(addprefix ./compat-tests/,backup follow monitoring routine)
PACKAGE_SUITES := $(addprefix ./compat-tests/,sdk testcontainers)
DEPLOYMENT_SUITES := $(addprefix ./compat-tests/,helm posted readme release)
SUITES_WITH_OWN_PART := $(addprefix ./compat-tests/,java oldlogs migration clientsuites soak)
LAST_RELEASE := 248b5b3b
# The commit whose brokers `make upgrade` replaces, and with which `make compare` compares.
FROM ?= $(error give a commit, as in make upgrade FROM=v0.1.0)
# The systems other than linux/amd64 that the program is to run on.
SYSTEMS := windows/amd64 darwin/arm64 linux/arm64 freebsd/amd64
# Those for which make cross also runs go vet. Each needs its standard library compiled, so CI leaves them to the nightly run.
VET_SYSTEMS = $(SYSTEMS)
# The Go linter. Building it takes minutes, so .ci/run names a built one of this version where it can get one.
GOLANGCI_VERSION := 2.12.2
GOLANGCI ?= $(GO) run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(GOLANGCI_VERSION)

# With the flags of the build, each package is compiled once. go vet's checks are part of make lint.
test test-all test-more $(NIGHTLY): export CGO_ENABLED := 0
test test-all test-more $(NIGHTLY) race: export GOFLAGS := $(shell $(GO) env GOFLAGS) $(BUILDFLAGS) -vet=off
# In CI, the property tests try the same inputs in each run. The nightly run tries new ones.
test test-more: export RAPID_SEED ?= 1

.DEFAULT_GOAL := help
.PHONY: help run cluster cluster-down build test test-all test-more test-nightly test-portable test-first-run test-windows test-arm64 api mutate unit cross race sim lint fuzz bench bench-tls compat kdiff kdiff-cluster kafka-tests kafka-versions ecosystem upgrade compare compose image-test chaos docs docker dist sdk clean
.PHONY: $(NIGHTLY) nightly-parts kcat packaging-test kubernetes-test vulnerabilities release-check

help: ## list the targets
	@awk -F ':.*## ' '/^##@ /{printf "\n%s\n", substr($$0, 5)} /^[a-z0-9-]+:.*## /{printf "  %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

##@ Run

run: build ## build and run a broker on localhost:9092, data in ./kbroker-data
	./$(BIN)

cluster: build ## build and run three brokers that are one cluster on this machine, data in ./kbroker-cluster
	$(WITH_BIN) packaging/cluster.sh up

cluster-down: ## stop the three brokers of make cluster; their data stay
	packaging/cluster.sh down

build: ## build the static binary into bin/
	CGO_ENABLED=0 $(GO) build $(BUILDFLAGS) -ldflags '$(LDFLAGS)' -o $(BIN) ./cmd/kbroker

clean: ## remove what was built
	rm -rf bin dist sdk/dist

##@ Check a change

# With -short, a test of many seeds or crash points runs a sample of them. Most tests have tiny heaps, which the default GOGC collects constantly.
test: ## unit tests, franz-go and kcat (which it installs only as root or in CI); needs only Go, and prints only progress and failures
	@echo "building $(BIN); the first build takes a few minutes"
	@compat-tests/kcat/install.sh & kcat=$$!; $(MAKE) --no-print-directory --silent build; built=$$?; \
	if ! wait $$kcat && [ -n "$$CI" ]; then exit 1; fi; exit $$built
	@set -o pipefail; $(WITH_BIN) GOGC=400 KBROKER_SKIP_SLOW_TESTS=1 $(GO) test -short -p 5 -timeout 10m \
	$(WAITING) $(QUICK_COMPAT) $(filter-out $(SIMULATIONS) $(subst ./,%/,$(ANALYSES)),$(WITH_TESTS)) | \
	$(GO) run ./internal/testutil/summary; passed=$$?; \
	$(HAS_KCAT) || { echo "Skipped the tests with kcat."; compat-tests/kcat/install.sh; }; \
	exit $$passed

unit: ## vet and the tests of every package, without external clients
	$(GO) vet ./...
	$(GO) test -p 3 -timeout 10m $(UNIT)

race: ## the unit tests under the race detector, or those of the packages in RACED
	CGO_ENABLED=1 $(GO) test -race -p 3 -timeout 30m $(RACEFLAGS) $(or $(RACED),$(UNIT))

# The linter caches findings with their paths. From another checkout's cache it would report what is excluded here.
lint: export GOLANGCI_LINT_CACHE := $(CURDIR)/.cache/golangci-lint
# The linter spends much of its time collecting garbage, so it may use more memory.
lint: export GOGC := 300
lint: export GOMEMLIMIT := 6GiB
lint: ## golangci-lint with the linters of .golangci.yml, shellcheck, ruff, mypy, oxlint, tsc and javac
	$(GOLANGCI) run ./...
	.ci/lint.sh $(GOLANGCI)

docs: ## regenerate: configuration, compatibility and metrics references, description of the control API
	$(GO) run ./cmd/kbroker docs --out docs/reference
	UPDATE=1 $(GO) test -count=1 ./internal/httpapi -run TestMetricsReference
	$(GO) run ./internal/control/openapi >internal/control/openapi.json.new && mv internal/control/openapi.json.new internal/control/openapi.json

##@ CI and the nightly run

test-all: ## everything that CI runs: make test, then make test-more
	$(MAKE) test
	$(MAKE) test-more

test-more: build ## the rest of CI: linters, the public API, simulations, slow tests, clusters of real processes, the packages in sdk/, the race detector
	$(WITH_BIN) GO='$(GO)' MAKE='$(MAKE)' .ci/test-more.sh $(SIMULATIONS) $(ANALYSES)

test-nightly: ## what CI leaves out, in parts that can also run alone; make nightly-parts lists them
	$(MAKE) --keep-going $(NIGHTLY)

nightly-parts: ## list the parts of the nightly run, each of which is a target
	@printf '%s\n' $(NIGHTLY)

nightly-unit:
	$(GO) test -p 3 -timeout 30m $(filter-out $(SIMULATIONS),$(UNIT))
	$(GO) test -timeout 30m -tags synctests ./internal/testutil/suitegen
nightly-simulations:
	$(GO) test -p 3 -timeout 30m $(SIMULATIONS)
nightly-swarm:
	@echo "The first seed is $(FIRST_SEED)."
	$(GO) test -count=1 -timeout 50m ./internal/sim/brokers -run 'TestSwarm$$' -seed $(FIRST_SEED) -seeds $(SIMSEEDS)
nightly-race:
	$(MAKE) race RACED='$(filter-out $(SIMULATIONS) $(STORAGE),$(UNIT))'
	$(MAKE) race RACEFLAGS='-tags synctests' RACED=./internal/testutil/suitegen
nightly-race-storage:
	$(MAKE) race RACED='$(STORAGE)'
nightly-race-simulations:
	$(MAKE) race RACED='$(SIMULATIONS)'
nightly-api: api
nightly-analyses: cross test-portable lint
nightly-first-run: test-first-run
nightly-kdiff: kdiff
nightly-kafka-tests: kafka-tests
nightly-java: build kcat
	$(COMPAT_TEST) -skip '^TestChanges_' ./compat-tests/java
nightly-tools: build
	$(COMPAT_TEST) -run '^TestChanges_' ./compat-tests/java
nightly-clusters: build kcat
	$(COMPAT_TEST) $(CLUSTER_SUITES)
nightly-operations: build kcat
	KBROKER_FOLLOW_JAVA=1 $(COMPAT_TEST) $(OPERATION_SUITES)
nightly-packages: build kcat
	$(COMPAT_TEST) $(PACKAGE_SUITES)
nightly-deployments: build kcat packaging-test
	$(COMPAT_TEST) $(DEPLOYMENT_SUITES)
nightly-old-logs: build kcat
	$(COMPAT_TEST) ./compat-tests/oldlogs
nightly-migration: build
	$(COMPAT_TEST) ./compat-tests/migration
nightly-client-suites: build
	$(COMPAT_TEST) -timeout 50m ./compat-tests/clientsuites
# This part has all other suites, so a new one can't be forgotten.
nightly-clients: build kcat
	$(COMPAT_TEST) $(filter-out $(SUITES_WITH_OWN_PART) $(CLUSTER_SUITES) $(OPERATION_SUITES) $(PACKAGE_SUITES) $(DEPLOYMENT_SUITES),$(COMPAT))
nightly-installs: build
	KBROKER_SDK_INSTALL=1 $(COMPAT_TEST) ./compat-tests/sdk -run Install
nightly-background: build
	$(WITH_BIN) KBROKER_CHAOS=5m $(GO) test -count=1 -timeout 30m ./compat-tests/chaos -run TestBackgroundWork
# The tests of internal/localcluster are left out, because they assert that nothing waits.
nightly-late-metadata: kcat
	compat-tests/late_metadata.sh -short -p 2 -parallel 3 -timeout 30m ./kbrokertest ./internal/broker ./internal/console \
	./compat-tests/cluster ./compat-tests/program
nightly-soak: build
	$(COMPAT_TEST) ./compat-tests/soak
nightly-upgrade:
	$(MAKE) upgrade FROM=$(LAST_RELEASE)
nightly-compare: compare
nightly-fuzz: fuzz
nightly-images: image-test compose

kcat:
	compat-tests/kcat/install.sh

api: ## compare the public Go API with the last release's, and run that release's kbrokertest tests; needs the git history
	cd compat-tests/api && $(GO) test -count=1 -timeout 30m $(APIFLAGS) . -release $(LAST_RELEASE)

test-first-run: ## make test as a new user runs it: without root, from an archive in a path with a space, beside a broker on port 9092
	compat-tests/first_run.sh

upgrade: build kcat ## replace the brokers of an older commit (FROM) by this one, one after the other, while clients work
	@dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; git archive $(FROM) | tar -x -C "$$dir" && (cd "$$dir" && $(GO) build -o released ./cmd/kbroker) && \
	$(WITH_BIN) KBROKER_RELEASED_BIN="$$dir/released" $(GO) test -count=1 -timeout 30m -v ./compat-tests/cluster ./compat-tests/oldlogs ./compat-tests/backup ./compat-tests/routine ./compat-tests/posted ./compat-tests/follow -run 'TestUpgrade|TestTiered_objects_of_the_last_release'

compare: BASELINE = $(if $(filter file,$(origin FROM)),$(LAST_RELEASE),$(FROM))
compare: build ## run the same workloads (all, or those that match ONLY) on this build and on the last release (or FROM), and fail if this one is clearly worse; needs Linux
	@[ "$$(uname)" = Linux ] || { echo "make compare needs Linux, whose /proc shows what a broker has used"; exit 1; }
	@set -o pipefail; dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; git archive $(BASELINE) | tar -x -C "$$dir" && \
	CGO_ENABLED=0 $(GO) build -C "$$dir" $(BUILDFLAGS) -ldflags '-s -w' -o baseline ./cmd/kbroker && \
	$(WITH_BIN) $(GO) test -C compat-tests/compare -timeout 60m -baseline "$$dir/baseline" -only '$(value ONLY)'

##@ Real clients and Apache Kafka

compat: build kcat ## real clients against the built binary: franz-go, kcat, Java and Python where there are any, and kill -9
	$(COMPAT_TEST) -skip '^TestChanges_' ./compat-tests/java $(COMPAT) # java takes longest, so it starts first

kdiff: build ## the same requests to Apache Kafka and to us, and every difference (needs Java and Maven)
	compat-tests/kdiff.sh
	compat-tests/kdiff_secure.sh
	compat-tests/kdiff_tiered.sh

kdiff-cluster: build ## the same with three brokers on each side, one of which stops; takes minutes and memory for three JVMs
	compat-tests/kdiff_cluster.sh

kafka-tests: build ## Apache Kafka's own integration tests against the built binary (needs Java and Maven)
	$(WITH_BIN) compat-tests/kafkatests/run.sh

kafka-versions: build ## --kafka-version against Kafka 2.8, 3.9 and 4.0 to 4.3, and with clients from 2017 to 2019; needs Java, Maven and micromamba
	compat-tests/kafkaversion/old_clients.sh
	KAFKA_ORACLE_BROKER=2.8.2 compat-tests/kdiff.sh
	KAFKA_ORACLE_BROKER=3.9.1 compat-tests/kdiff.sh
	KAFKA_ORACLE_BROKER=4.0.2 compat-tests/kdiff.sh
	KAFKA_ORACLE_BROKER=4.1.2 compat-tests/kdiff.sh
	KAFKA_ORACLE_BROKER=4.2.2 compat-tests/kdiff.sh
	KAFKA_ORACLE_BROKER=4.3.2 compat-tests/kdiff.sh

ecosystem: build ## Kafka Connect, Debezium, MirrorMaker 2, Flink and Spark against the built binary; needs Java, Maven and PostgreSQL
	compat-tests/ecosystem/run.sh

##@ Search for faults

# Every simulation takes its seeds from internal/sim/seeds. Those in internal/sim take longest, and most of them run one seed at a time, so
# two processes share their seeds. -short skips the searches for injected bugs.
SEEDED = $(shell $(GO) list -f '{{.ImportPath}} {{join .TestImports " "}} {{join .XTestImports " "}} ' ./... | grep '/internal/sim/seeds ' | cut -d ' ' -f 1)
sim: ## 1,000 seeds (SIMSEEDS) of every simulation, from SIMSEED on; SIMSEED=today derives it from the date
	@echo "The first seed is $(FIRST_SEED)."
	@run() { [ $$2 = 0 ] || $(GO) test -short -count=1 -p 1 -timeout 0 $$3 -seed $$1 -seeds $$2; }; \
	inside='$(filter $(SIMULATIONS),$(SEEDED))'; half=$$(( $(SIMSEEDS) / 2 )); failed=0; \
	run $(FIRST_SEED) $$half "-v $$inside" & first=$$!; \
	run $$(( $(FIRST_SEED) + half )) $$(( $(SIMSEEDS) - half )) "-v $$inside" || failed=1; \
	wait $$first || failed=1; \
	run $(FIRST_SEED) $(SIMSEEDS) '$(filter-out $(SIMULATIONS),$(SEEDED))' && exit $$failed

chaos: build ## CHAOSTIME (20m) each of kill -9 under load, of that with transactions and killed clients, of a cluster whose nodes are killed, paused and cut off, of one with tiered storage, and of all background work during rolling restarts
	$(WITH_BIN) KBROKER_CHAOS=$(CHAOSTIME) $(GO) test -count=1 -p 1 -timeout 0 -v ./compat-tests/crash ./compat-tests/chaos

fuzz: ## every fuzz target for FUZZTIME (20s)
	@GO='$(GO)' .ci/fuzz.sh $(FUZZTIME)

vulnerabilities: ## govulncheck of the program and the public packages; needs Go's vulnerability database on the internet
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./cmd/kbroker ./kbrokertest

mutate: ## how many of MUTANTS (60) one-line faults each package's own tests find, for MUTATE (directories); about 12 CPU minutes for all
	$(GO) run ./internal/testutil/mutate -n $(MUTANTS) -seed $(MUTATESEED) $(MUTATE)

##@ Other systems and containers

# The tests of storage/vfs are the same on all systems. Leaving them out saves compiling their libraries for each.
cross: ## check the program for SYSTEMS: the types of all of it, and go vet of the file system's code
	@$(GO) run ./internal/testutil/cross $(shell tr ' ' , <<<'$(SYSTEMS)') $(UNIT)
	@set -e; for s in $(VET_SYSTEMS); do echo "go vet ./storage/vfs for $$s"; export CGO_ENABLED=0 GOOS=$${s%/*} GOARCH=$${s#*/}; \
	$(GO) vet $$($(GO) list -f '{{range .GoFiles}}storage/vfs/{{.}} {{end}}' ./storage/vfs); done

test-portable: ## the code that other systems use in place of Linux's system calls, on Linux
	$(GO) test -short -tags portable ./wire ./storage/vfs ./storage/dirs

test-windows: ## the unit tests (or those of PACKAGES) and real clients with the Windows build, under Wine, which it installs into .cache
	compat-tests/systems/windows.sh $(PACKAGES)

test-arm64: ## the same with the Linux arm64 build, under qemu-user
	compat-tests/systems/arm64.sh $(PACKAGES)

compose: ## build and run docker-compose.yml's three brokers, kill one after the other under load, and check; needs a Docker engine and ports 9092, 9192 and 9292
	. compat-tests/prerequisites.sh && need_docker && \
	KBROKER_COMPOSE=1 $(GO) test -count=1 -timeout 20m -v ./compat-tests/cluster -run TestComposeUp

# -count=1, because cached results ignore the files of other modules.
packaging-test: ## the Helm chart and the manual's manifests against Kubernetes' types, and the dashboard; needs Helm or micromamba
	@packaging/helm/helm.sh version >/dev/null || [ -z "$$REQUIRE_PREREQUISITES" ]
	$(GO) -C packaging/kubernetes test -count=1 ./...
	$(GO) -C packaging/monitoring/generate test -count=1 ./...

# Empty, so that the environment can't name a cluster: only make's command line can.
KUBE_CONTEXT :=
kubernetes-test: ## the procedures of docs/running/kubernetes.md under Java clients, in new namespaces of KUBE_CONTEXT, with IMAGE, RELEASED_IMAGE and JAVA_IMAGE; needs kubectl, Helm, Java and Maven
	$(foreach name,KUBE_CONTEXT IMAGE RELEASED_IMAGE JAVA_IMAGE,$(if $($(name)),,$(error $(name) is not set; see go doc ./compat-tests/kubernetes)))
	REQUIRE_PREREQUISITES=software $(GO) test -C compat-tests/kubernetes -v -parallel 4 -timeout 2h -run '$(value ONLY)' -context '$(KUBE_CONTEXT)' \
	-image '$(IMAGE)' -released-image '$(RELEASED_IMAGE)' -released-commit $(LAST_RELEASE) -java-image '$(JAVA_IMAGE)'

image-test: ## build both images, and start kbroker:kafka as Testcontainers, compose files and people start Kafka's images; needs a Docker engine
	compat-tests/image.sh

##@ Measure

bench: build ## Go benchmarks, then kperf against this broker beside the floor, how cost grows, and what compaction and tiered storage cost (docs/reference/performance.md)
	$(GO) test -run '^$$' -bench . -benchtime 1s ./storage/... ./wire/... ./handlers/...
	$(WITH_BIN) $(GO) test -run '^$$' -bench Recover -benchtime 10x ./cluster/tier
	bench/run.sh
	bench/growth.sh
	bench/clean.sh
	bench/tiered.sh
	$(WITH_BIN) $(GO) test ./compat-tests/registry -run '^$$' -bench SchemaValidation -benchtime 20x
	$(WITH_BIN) $(GO) test ./compat-tests/follow -run '^$$' -bench Forward -benchtime 200x

bench-tls: build ## produce and fetch over TLS on one broker and on three, beside Apache Kafka and a plain Go server (docs/reference/performance.md)
	bench/tls.sh
	KPERF_TLS=1 KPERF_KAFKA=1 bench/cluster.sh

##@ Release

dist: ## build what a release consists of into dist/: archives, .deb, .rpm, checksums, SBOM
	packaging/dist.sh

sdk: ## build the packages for pytest, JUnit and Node.js into sdk/dist; SDK_SYSTEMS=linux/amd64 for one system, SDK_BINARIES=dist takes make dist's programs
	sdk/build.sh

release-check: ## build and check all that a release of the last commit would publish, in a temporary clone; needs Linux, a Docker engine and bsdtar
	packaging/release/check.sh

docker: ## build the container images: kbroker:latest with the broker alone, kbroker:kafka in the place of Kafka's images
	docker build --build-arg VERSION=$(VERSION) --target kafka -t kbroker:$(VERSION)-kafka -t kbroker:kafka .
	docker build --build-arg VERSION=$(VERSION) -t kbroker:$(VERSION) -t kbroker:latest .
