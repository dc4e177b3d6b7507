# JACO, GitOps edition.

# "make test" runs the FIRST suites with -short, and "make test-suites" the SECOND; both lists are
# ordered longest first. "make test-all" runs these and MORE in full. Tests that -short skips call
# stage.Full.
FIRST    := push rollouts dns refusals
SECOND   := month chaos upgrade recover data teams isolation mesh engine delivery updates backups forged-leader \
	cluster idle faults crash secrets ingress folders plan approvals attacks
SUITES   := $(FIRST) $(SECOND)
MORE     := dashboard everyday rig stage rotation badinput idle-cluster balancer drift certificates swarm postgres-ha monitoring host adoption reference forge commands server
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
# All targets use the flags of a release, so that they share one build cache, also between clones.
export GOFLAGS := $(filter-out -trimpath,$(shell $(GO) env GOFLAGS 2>/dev/null)) -trimpath

.DEFAULT_GOAL := help

# All other targets compile jacod or use GNU tools.
PORTABLE   := help schemas image
LINUX_ONLY := $(filter-out $(PORTABLE),$(MAKECMDGOALS))
ifneq ($(LINUX_ONLY),)
ifneq ($(shell uname -s),Linux)
$(error "make $(LINUX_ONLY)" needs Linux. To install only the CLI, run "go install ./cmd/jaco")
endif
endif

.PHONY: build
build: ## Build the static jaco and jacod binaries into bin/
	version=$$(build/version.sh) && $(GO) build -ldflags "-s -w -X main.version=$$version" -o bin/ ./cmd/jaco ./cmd/jacod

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
image: ## Build the container image of jaco from dist/ (IMAGE=name; PUSH=1 pushes it; PLATFORMS=linux/amd64,linux/arm64)
	docker buildx build $(if $(PLATFORMS),--platform $(PLATFORMS)) $(if $(PUSH),--push,--load) -f build/image/Dockerfile -t $(IMAGE):$$(build/version.sh) dist

.PHONY: quick
quick: ## Run the unit tests of the changed packages, then of their dependants; needs no root (BASE=commit)
	build/quick.sh $(BASE)

# UNITS lists the packages with unit tests, except for ./tests, which "make check" runs. The slowest come first, so
# that they start early.
UNITS := ./cmd/jacod/node ./cmd/jaco/approve ./cmd/jaco ./ingress ./agent/archive ./cluster/consensus ./mesh/firewall \
	./signing ./scheduler/dryrun ./cmd/jaco/secret \
	./agent/... ./cluster/... ./cmd/... ./desired/... ./examples/... ./gitsync/... ./ingress/... ./mesh/... ./proto/... ./scheduler/... ./signing/... \
	./tests/bench ./tests/sim/approvals ./tests/sim/histories ./tests/e2e/chaos/observer ./tests/harness/outcomes \
	$(addprefix ./tests/harness/rig/,cost gotest load packet runner sandbox stopwatch)

# "make test" leaves the SLOW tests to "make test-slow". They fill a limit, try every case,
# or need a server that must be compiled first. It leaves all simulations but FIRST_SIMS to "make test-sims".
SLOW := BudgetStopsExpensiveInput StateIsBounded LimitsHoldThroughRollouts EveryShortHistory RenameKeepsDataInAnyOrder \
	ProofOfAnOldEntryIsBounded TablesAreBounded CheckpointIsBounded OversizedFileAffectsOnlyItsUnit EvidenceDoesNotGrowWithAge \
	PartialMirrorStaysSmall OversizedBlobBecomesSizeProof OrderSurvivesSquashAndLongHistory PromoteInLongHistory ConcurrentPushers \
	ThousandPeers MemoryComesBack ManualChanges NodesShareCertificates SuiteSkippedWithoutRunner \
	S3 Folders NetworkFaults RestoreRetries RecoverFromVersions DocumentedDeletionTest MappedWrites Stall
SLOW_UNITS := ./agent/archive ./agent/transfer ./ingress ./mesh/firewall ./mesh/wireguard ./desired ./scheduler ./scheduler/dryrun \
	./cluster ./cluster/verifier ./gitsync ./gitsync/images ./tests/harness/rig/runner
FIRST_SIMS := Simulation DataSafety WayBack

# "make test" leaves the RACE packages to "make test-race", which runs them with the race detector. They have concurrent
# code that no other of these packages covers. "make test-all" runs the detector on all packages.
RACE := ./ingress ./cluster/consensus ./cluster/verifier ./gitsync ./cluster/rpc ./mesh/wireguard ./mesh/firewall \
	./agent ./agent/docker ./agent/images ./agent/transfer ./cluster/notify ./cmd/jacod/dashboard ./cmd/jacod/edge ./cmd/jacod/upgrade \
	$(addprefix ./cmd/jacod/node/,certstore edgefeed logs reposync secrets) ./ingress/oidc ./ingress/storage ./mesh ./mesh/bridge ./mesh/dns

# The tests of NODE run whole nodes in real time. "make test-race" runs the NODE_RACE tests, which together start every
# loop of a leader and of a follower. "make test-slow" runs the others, which take four times as long with the detector.
NODE      := ./cmd/jacod/node
NODE_RACE := Daemon DaemonWithEdge DaemonSendsNotifications StatusOfNode TokensInCluster JoinTokenSurvivesIssuer \
	BackupTags RecipientsSurviveRestart ReadyzReportsStartProblemWithoutLeader

# $(call tests,A B) is the pattern that matches the tests TestA and TestB.
space := $(subst ,, )
tests = '^Test($(subst $(space),|,$(strip $1)))$$'

.PHONY: test
test: ## Run the unit tests that need no race detector, and four end-to-end suites, in their short form
	$(SUDO) build/deps.sh test
	@$(SUDO) $(GO) run ./tests/harness/rig/cmd/test \
		-omits '$(words $(RACE) $(NODE)) packages with concurrent code, the slow tests and $(words $(SECOND)) suites (make test-more)' \
		-short -timeout 40m -skip $(call tests,$(SLOW)) -except '$(RACE) $(NODE)' $(UNITS) -- \
		-name simulations -short -run $(call tests,$(FIRST_SIMS)) ./tests/sim -- \
		-short -quiet -timeout 40m -at-once 4 $(FIRST)

.PHONY: test-more
test-more: test-race test-slow test-suites test-sims ## Run the rest of the tests of CI, with the next four targets

.PHONY: test-race
test-race: ## Run the unit tests of the packages with concurrent code under the race detector, in their short form
	$(SUDO) build/deps.sh test
	@$(SUDO) $(GO) run ./tests/harness/rig/cmd/unit -race -short -timeout 40m -skip $(call tests,$(SLOW)) $(RACE)
	@$(SUDO) $(GO) run ./tests/harness/rig/cmd/unit -race -short -timeout 40m -run $(call tests,$(NODE_RACE)) $(NODE)

.PHONY: test-slow
test-slow: ## Run the slow unit tests that "make test" and "make test-race" omit, in their short form
	$(SUDO) build/deps.sh test
	@$(SUDO) $(GO) run ./tests/harness/rig/cmd/unit -short -timeout 40m -skip $(call tests,$(NODE_RACE)) $(NODE)
	@$(SUDO) $(GO) run ./tests/harness/rig/cmd/unit -short -timeout 40m -run $(call tests,$(SLOW)) $(SLOW_UNITS)

.PHONY: test-suites
test-suites: ## Run the end-to-end suites of CI that "make test" omits, in their short form (SUITE=name selects one)
	$(SUDO) build/deps.sh test-all
	@$(SUDO) $(GO) run ./tests/harness/rig/cmd/test -short -quiet -timeout 60m -at-once 3 $(or $(SUITE),$(SECOND))

.PHONY: test-sims
test-sims: ## Run the simulations that "make test" omits, in their short form
	$(GO) run ./tests/harness/rig/cmd/unit -timeout 1h -short -skip $(call tests,$(FIRST_SIMS)) ./tests/sim

.PHONY: test-all
test-all: ## Run all unit tests and end-to-end suites in full (over two hours)
	build/deps.sh test-all
	$(MAKE) unit
	$(GO) run ./tests/harness/rig/cmd/unit -timeout 2h -race $(NODE) $(RACE)
	$(GO) run ./tests/harness/rig/cmd/unit -timeout 2h -short -race $(filter-out $(shell $(GO) list $(NODE) $(RACE)),$(shell $(GO) list $(UNITS))) ./tests/sim
	JACO_HISTORIES=100000 $(GO) run ./tests/harness/rig/cmd/unit -timeout 3h ./tests/sim/histories
	JACO_HISTORIES=20000 $(GO) run ./tests/harness/rig/cmd/unit -timeout 1h ./tests/sim/approvals
	$(MAKE) e2e SUITE='$(SUITES) $(MORE)'
	$(MAKE) test-engines

.PHONY: test-engines
test-engines: ## Run the suites that depend on the Docker version in newer Debian releases (ENGINE=name selects one)
	$(SUDO) build/release.sh $(NEWER) go run ./tests/harness/rig/cmd/suite $(SHORT) $(ENGINE)
	$(SUDO) build/release.sh testing env JACO_ENGINE_DEFAULTS=1 go run ./tests/harness/rig/cmd/suite $(SHORT) $(ENGINE)

.PHONY: unit
unit: ## Run all unit tests and simulations (SHORT=-short for fewer random cases)
	$(GO) run ./tests/harness/rig/cmd/unit -timeout 1h $(SHORT) ./tests/sim ./tests $(UNITS)

# -count=1 disables the test cache, for which go test reads a log of every opened file. With 10,000
# seeds that needed more than 24 GB.
.PHONY: sim-large
sim-large: ## Simulate a leader restart and an update in a large cluster (NODES=n, DEPLOYMENTS=n of 10 replicas)
	JACO_SIM_NODES=$(or $(NODES),100) JACO_SIM_DEPLOYMENTS=$(DEPLOYMENTS) $(GO) test -C tests/sim -count=1 -timeout 24h -v -run '^TestLargeLeaderRestart$$'

.PHONY: sim
sim: ## Simulate clusters with faults (SEEDS=n runs, starting at SEED=n; RUN=TestDataSafety selects one test)
	JACO_SIM_SEEDS=$(or $(SEEDS),100) JACO_SIM_SEED=$(or $(SEED),1) $(GO) test -C tests/sim -count=1 -timeout 24h -run '^($(or $(RUN),TestSimulation|TestDataSafety|TestWayBack))$$'

.PHONY: check
check: ## Check formatting, vet, lint, the architecture rules, generated code, and the CLI for macOS and Windows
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
	$(SUDO) $(GO) run ./tests/harness/rig/cmd/suite -timeout 60m -at-once $(or $(AT_ONCE),1) $(SHORT) $(or $(SUITE),$(SUITES))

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
