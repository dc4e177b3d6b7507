# JACO, GitOps edition.

VERSION  ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo devel)
LDFLAGS  := -s -w -X main.version=$(VERSION)
# "make test" runs SUITES with -short, the longest first. "make test-all" runs them in full, and MORE.
# A test that -short leaves out begins with stage.Full.
SUITES   := data mesh isolation updates push cluster faults ingress forged-leader secrets dns rollouts attacks backups refusals folders approvals
MORE     := dashboard upgrade recover everyday rig engine stage rotation crash idle badinput idle-cluster plan drift certificates host
# The suites that an engine matters to run once more in a release with a newer one, which has
# docker compose 2 too.
ENGINE   := engine push mesh isolation dns drift reference
NEWER    := trixie
FUZZTIME ?= 60s
BENCH    ?= .
GO       := go
export CGO_ENABLED ?= 0

.DEFAULT_GOAL := help

.PHONY: build
build: ## Build the two static binaries into bin/
	$(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/ ./cmd/jaco ./cmd/jacod

.PHONY: packages
packages: ## Make the files of a release in dist/: deb, rpm, apk and tarball (ARCHES="amd64 arm64")
	build/package.sh $(VERSION) $(ARCHES)

.PHONY: release
release: packages ## The same with signed checksums: KEY=file, an SSH key that build/release_signers names
	build/sign.sh $(KEY)

.PHONY: test
test: ## Unit tests with the race detector, and short forms of the main suites on real engines: under 25 minutes
	build/deps.sh test
	$(MAKE) unit e2e SHORT=-short AT_ONCE=3

.PHONY: test-all
test-all: ## The same at full length, and all other suites: over two hours
	build/deps.sh test-all
	$(MAKE) unit
	$(GO) run ./tests/rig/cmd/unit -short -race $(PLAIN)
	JACO_HISTORIES=100000 $(GO) run ./tests/rig/cmd/unit -timeout 3h ./tests/histories
	$(MAKE) e2e SUITE='$(SUITES) $(MORE)'
	build/release.sh $(NEWER) go run ./tests/rig/cmd/suite $(ENGINE)

# What takes longest begins first.
LONG  := ./ingress ./cluster/consensus ./mesh/firewall ./cmd/jacod/node ./mesh/wireguard ./cluster/verifier ./gitsync ./cluster/rpc
# Where nothing runs at the same time the race detector can find nothing. What signing does
# at the same time, the tests of ./cluster/verifier do too, and what ./scheduler and ./cluster
# do, those of ./cmd/jacod/node. What ./agent/archive does is mostly a library's work in another
# process, which takes ten times as long under the detector. "make test-all" has it everywhere.
PLAIN := ./agent/archive ./tests/sim ./signing/... ./cmd/jaco ./cluster ./desired/... ./scheduler/... ./tests ./tests/histories ./tests/rig/gotest ./tests/rig/load ./tests/rig/packet ./tests/rig/sandbox ./tests/rig/stopwatch ./tests/rig/cmd/...

.PHONY: unit
unit: ## Unit tests alone (SHORT=-short for fewer random cases)
	$(GO) run ./tests/rig/cmd/unit $(SHORT) -race $(LONG) $$($(GO) list ./... | grep -v -e /tests -e /signing -e /desired -e /scheduler -e /agent/archive -e '/cluster$$' -e '/cmd/jaco$$')
	$(GO) run ./tests/rig/cmd/unit $(SHORT) $(PLAIN)
	$(GO) run ./tests/rig/cmd/unit $(SHORT) -run '^Test(Restore|Archive)' ./cmd/jacod/node

# Without -count=1 go reads a log of every file that was opened, for its cache of results:
# after 10,000 seeds that took more than 24 GB.
.PHONY: sim
sim: ## Simulate clusters with faults: SEEDS=n histories from SEED=n on; RUN=TestDataSafety selects one test
	JACO_SIM_SEEDS=$(or $(SEEDS),100) JACO_SIM_SEED=$(or $(SEED),1) $(GO) test -C tests/sim -count=1 -timeout 24h -run '^($(or $(RUN),TestSimulation|TestDataSafety))$$'

.PHONY: check
check: ## Formatting, vet, lint, architecture rules, generated code up to date
	build/check.sh

.PHONY: lint
lint: ## Run golangci-lint, pinned in build/tools/lint.mod
	$(GO) tool -modfile=build/tools/lint.mod golangci-lint run ./...

.PHONY: generate
generate: ## Regenerate the code below proto/ with pinned tools
	build/generate.sh

.PHONY: attacks
attacks: ## Make the histories of the attack corpus anew
	signing/testdata/attacks/make.sh

.PHONY: demo
demo: ## One node, a signed push, a refused push and the proof of both (DEMO_EXIT=1 cleans up and exits)
	build/deps.sh demo
	$(MAKE) build
	$(GO) run ./tests/demo -bin bin

.PHONY: picture
picture: ## Take the README's picture of the dashboard anew, from the demo
	build/deps.sh test-all
	$(MAKE) build
	DEMO_EXIT=1 $(GO) run ./tests/demo -bin bin -picture docs/dashboard.png

.PHONY: e2e
e2e: ## End-to-end suites on real engines (SUITE=name for one, SHORT=-short for fewer rounds)
	$(GO) run ./tests/rig/cmd/suite -at-once $(or $(AT_ONCE),1) $(SHORT) $(or $(SUITE),$(SUITES))

.PHONY: soak
soak: ## 100 rolling updates in a row under load from outside (JACO_UPDATES=n for another number)
	build/deps.sh test
	JACO_UPDATES=$${JACO_UPDATES:-100} $(GO) run ./tests/rig/cmd/suite -timeout 4h -run '^TestUpdates$$/^routes$$' updates

.PHONY: bench
bench: ## Figures against their budgets (BENCH=name for one); status 1 when one is missed
	build/deps.sh bench
	$(GO) run ./tests/bench -run '$(BENCH)'

.PHONY: fuzz
fuzz: ## Run every fuzz target for FUZZTIME (default 60s) each
	build/fuzz.sh $(FUZZTIME)

.PHONY: help
help: ## Show this list
	@awk 'BEGIN {FS = ":.*## "} /^[a-z0-9-]+:.*## / {printf "  \033[1m%-10s\033[0m %s\n", $$1, $$2}' $(MAKEFILE_LIST)
