# JACO, GitOps edition.

# "make test" runs SUITES with -short; they are ordered longest first. "make test-all" runs SUITES
# and MORE in full. Tests that -short skips call stage.Full.
SUITES   := data mesh isolation updates push cluster faults ingress forged-leader secrets dns rollouts attacks backups refusals folders approvals
MORE     := dashboard upgrade recover everyday rig engine stage rotation crash idle badinput idle-cluster plan drift certificates swarm monitoring delivery host chaos month adoption reference forge
# "make test-all" repeats the ENGINE suites, which depend on the Docker Engine version, in the
# Debian release NEWER, which has a newer engine and Docker Compose 2. It repeats them again in Debian
# testing, with the containerd image store and the userland proxy.
ENGINE   := engine push mesh isolation dns drift reference
NEWER    := trixie
IMAGE    ?= ghcr.io/jaco-sh/jaco
FUZZTIME ?= 60s
BENCH    ?= .
GO       := go
SUDO     := build/sudo.sh
export CGO_ENABLED ?= 0

.DEFAULT_GOAL := help

.PHONY: build
build: ## Build the static jaco and jacod binaries into bin/
	version=$$(build/version.sh) && $(GO) build -trimpath -ldflags "-s -w -X main.version=$$version" -o bin/ ./cmd/jaco ./cmd/jacod

.PHONY: packages
packages: ## Build the release files into dist/ (ARCHES=amd64 builds only the Linux files of one architecture)
	build/package.sh $(ARCHES)

.PHONY: reproducible
reproducible: ## Build the release files of the last commit twice, and compare them (ARCHES=amd64 builds fewer)
	build/reproducible.sh $(ARCHES)

.PHONY: release
release: vulncheck ## Check for vulnerabilities, build the packages and sign their checksums (KEY=file, an SSH key listed in build/release_signers)
	build/toolchain.sh
	build/package.sh $(ARCHES)
	build/sign.sh $(KEY)

.PHONY: image
image: ## Build the container image of jaco from dist/ (IMAGE=name; PUSH=1 pushes it for amd64 and arm64)
	docker buildx build $(if $(PUSH),--platform linux/amd64 --platform linux/arm64 --push,--load) -f build/image/Dockerfile -t $(IMAGE):$$(build/version.sh) dist

.PHONY: quick
quick: ## Run the unit tests of the changed packages, then of their dependants; needs no root (BASE=commit)
	build/quick.sh $(BASE)

.PHONY: test
test: ## Run the unit tests and the short form of the main end-to-end suites (under 25 minutes)
	$(SUDO) build/deps.sh test
	$(SUDO) $(MAKE) unit e2e SHORT=-short AT_ONCE=3

.PHONY: test-recovery
test-recovery: ## Run the short form of the suites for upgrades, a team's month, disasters, delivery and broken machines
	build/deps.sh test-all
	$(MAKE) e2e SHORT=-short AT_ONCE=2 SUITE='upgrade month delivery recover chaos'

.PHONY: test-all
test-all: ## Run all unit tests and end-to-end suites in full (over two hours)
	build/deps.sh test-all
	$(MAKE) unit
	$(GO) run ./tests/harness/rig/cmd/unit -timeout 2h -short -race $(PLAIN)
	JACO_HISTORIES=100000 $(GO) run ./tests/harness/rig/cmd/unit -timeout 3h ./tests/sim/histories
	JACO_HISTORIES=20000 $(GO) run ./tests/harness/rig/cmd/unit -timeout 1h ./tests/sim/approvals
	$(MAKE) e2e SUITE='$(SUITES) $(MORE)'
	$(MAKE) test-kernel test-engines

.PHONY: test-engines
test-engines: ## Run the suites that depend on the Docker version in newer Debian releases (ENGINE=name selects one)
	$(SUDO) build/release.sh $(NEWER) go run ./tests/harness/rig/cmd/suite $(SHORT) $(ENGINE)
	$(SUDO) build/release.sh testing env JACO_ENGINE_DEFAULTS=1 go run ./tests/harness/rig/cmd/suite $(SHORT) $(ENGINE)

.PHONY: test-kernel
test-kernel: ## Run the tests of kernel WireGuard in QEMU, if this machine's kernel lacks the driver
	$(SUDO) build/kernel.sh $(NEWER)

# The slowest packages, which are started first.
LONG  := ./ingress ./cluster/consensus ./mesh/firewall ./cmd/jacod/node ./cmd/jacod/node/certstore ./mesh/wireguard ./cluster/verifier ./gitsync ./cluster/rpc
# "make unit" tests the PLAIN packages without the race detector, because it would find nothing new
# in them. Some have no concurrency. The concurrent code of ./signing is covered by the tests of
# ./cluster/verifier, and that of ./scheduler and ./cluster by ./cmd/jacod/node. ./agent/archive
# mostly runs a library in a subprocess, which is ten times slower under the detector. "make
# test-all" also runs these packages with the detector.
PLAIN := ./agent/archive ./tests/sim ./signing/... ./cmd/jaco ./cluster ./cluster/claimcheck ./cluster/diskstore ./cluster/edgestate ./cluster/liveness ./cluster/proof ./cluster/status ./cluster/verified ./desired/... ./scheduler/... ./tests ./tests/sim/approvals ./tests/sim/histories ./tests/e2e/chaos/observer ./tests/harness/rig/gotest ./tests/harness/rig/load ./tests/harness/rig/packet ./tests/harness/rig/sandbox ./tests/harness/rig/stopwatch ./tests/harness/rig/cmd/...

.PHONY: unit
unit: ## Run only the unit tests (SHORT=-short for fewer random cases)
	$(GO) run ./tests/harness/rig/cmd/unit $(SHORT) -race $(LONG) $(filter-out $(shell $(GO) list $(PLAIN) ./tests/...),$(shell $(GO) list ./...))
	$(GO) run ./tests/harness/rig/cmd/unit $(SHORT) $(PLAIN)
	$(GO) run ./tests/harness/rig/cmd/unit $(SHORT) -run '^Test(Restore|Archive|History)' ./cmd/jacod/node ./cmd/jacod/node/backupstore

# -count=1 disables the test cache, for which go test reads a log of every opened file. With 10,000
# seeds that needed more than 24 GB.
.PHONY: sim-large
sim-large: ## Simulate a leader restart and an update in a large cluster (NODES=n, DEPLOYMENTS=n of 10 replicas)
	JACO_SIM_NODES=$(or $(NODES),100) JACO_SIM_DEPLOYMENTS=$(DEPLOYMENTS) $(GO) test -C tests/sim -count=1 -timeout 24h -v -run '^TestLargeLeaderRestart$$'

.PHONY: sim
sim: ## Simulate clusters with faults (SEEDS=n runs, starting at SEED=n; RUN=TestDataSafety selects one test)
	JACO_SIM_SEEDS=$(or $(SEEDS),100) JACO_SIM_SEED=$(or $(SEED),1) $(GO) test -C tests/sim -count=1 -timeout 24h -run '^($(or $(RUN),TestSimulation|TestDataSafety|TestWayBack))$$'

.PHONY: check
check: ## Check formatting, vet, lint, the architecture rules and generated code
	build/check.sh

.PHONY: lint
lint: ## Run golangci-lint, pinned in build/tools/lint/go.mod
	$(GO) tool -modfile=build/tools/lint/go.mod golangci-lint run ./...

.PHONY: vulncheck
vulncheck: ## Report known vulnerabilities in the code that jaco and jacod call; needs vuln.go.dev
	$(GO) tool -modfile=build/tools/vuln/go.mod govulncheck ./cmd/jaco ./cmd/jacod

.PHONY: generate
generate: ## Regenerate the code below proto/ with pinned tools
	build/generate.sh

.PHONY: schemas
schemas: ## Regenerate the JSON Schemas in docs/schemas from the parsers
	$(GO) test -vet=off ./desired ./signing -run '^TestSchemas$$' -update

.PHONY: attacks
attacks: ## Regenerate the git histories of the attack corpus
	signing/testdata/attacks/make.sh

.PHONY: demo
demo: ## Demonstrate a signed push, an unsigned push and the audit trail on one node (DEMO_EXIT=1 exits when done)
	$(SUDO) build/deps.sh demo
	$(MAKE) build
	$(SUDO) $(GO) run ./tests/demo -bin bin

.PHONY: picture
picture: ## Save screenshots of a fleet of ten applications in tmp/dashboard, and update the README's picture
	build/deps.sh test-all
	JACO_REQUIRE_RIG=1 $(GO) run ./tests/harness/rig/cmd/suite -run '^TestFleet$$' dashboard
	cp tmp/dashboard/readme.png docs/operate/dashboard.png

.PHONY: e2e
e2e: ## Run end-to-end suites on real Docker Engines (SUITE=name selects one, SHORT=-short runs fewer rounds)
	$(SUDO) $(GO) run ./tests/harness/rig/cmd/suite -timeout 40m -at-once $(or $(AT_ONCE),1) $(SHORT) $(or $(SUITE),$(SUITES))

.PHONY: soak
soak: ## Run 100 rolling updates under external load (JACO_UPDATES=n changes the number)
	build/deps.sh test
	JACO_UPDATES=$${JACO_UPDATES:-100} $(GO) run ./tests/harness/rig/cmd/suite -timeout 4h -run '^TestUpdates$$/^routes$$' updates

.PHONY: bench
bench: ## Run the benchmarks and fail if one exceeds its budget (BENCH=name selects one)
	build/deps.sh bench
	$(GO) run ./tests/bench -run '$(BENCH)'

.PHONY: fuzz
fuzz: ## Run every fuzz target for FUZZTIME (default 60s) each
	build/fuzz.sh $(FUZZTIME)

.PHONY: help
help: ## Show this list
	@awk 'BEGIN {FS = ":.*## "} /^[a-z0-9-]+:.*## / {printf "  \033[1m%-14s\033[0m %s\n", $$1, $$2}' $(MAKEFILE_LIST)
