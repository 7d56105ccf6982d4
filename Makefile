# Kalam. `make help` lists the everyday targets. `make test` needs only Go, git, make, gcc and g++, and
# installs only Go modules and, if it finds Node.js, the console's libraries. The other targets install
# the programs that they need; see test/tools.mk.

SHELL       := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
# Prerequisites run in the listed order, even with -j.
.NOTPARALLEL:

GO      ?= go
JOBS    ?= 2
# -trimpath makes builds of a commit identical in any directory, so checkouts share the build cache.
# The linker discards debug information, so the compilers need not produce it.
export GOFLAGS      := $(strip -trimpath -gcflags=all=-dwarf=false $(shell $(GO) env GOFLAGS))
export CGO_CXXFLAGS ?= -O2
# Pebble links a zstd library that Kalam never calls, and whose forced inlining takes two minutes to
# compile. PostgreSQL's parser sets -g itself, and variable tracking is the expensive part of that.
export CGO_CFLAGS   ?= -O2 -DZSTD_NO_INLINE -fno-var-tracking
# The version is the one that cmd/kalam names, followed by the commit.
RELEASE := $(shell sed -n 's/^var version = "\(.*\)"$$/\1/p' cmd/kalam/main.go)
VERSION ?= $(RELEASE)$(addprefix .g,$(shell git describe --always --dirty --exclude '*' 2>/dev/null))
# DuckDB's library links with -rdynamic, which exports all symbols and retains 10 MB of unused code.
LDFLAGS := -s -w -X main.version=$(VERSION) -extldflags=-Wl,--no-export-dynamic,--gc-sections
BIN     := bin/kalam

# The container image is built without these files.
-include test/tools.mk test/suites.mk

LIST_TARGETS := awk -F':.*\#\# ' '/^[a-z0-9-]+:.*\#\# /{printf "  make %-17s %s\n", $$1, $$2}'

.PHONY: help help-all compiler
help:
	@$(LIST_TARGETS) Makefile
	@echo "make help-all also lists the special test suites and the installers."

help-all:
	@$(LIST_TARGETS) Makefile; echo; $(LIST_TARGETS) test/suites.mk; echo; $(LIST_TARGETS) test/tools.mk

# The web console is bundled with Node.js and embedded by the Go build. By default, it is omitted if
# Node.js is missing. CONSOLE=yes fails instead, and CONSOLE=no never runs Node.js.
CONSOLE  := auto
WEB      := service/console/web
BUNDLE   := service/console/dist/index.html
HAS_NODE := command -v npm >/dev/null && node -e 'process.exit(+(parseInt(process.versions.node) < 18))' 2>/dev/null

.PHONY: console
console:
	@if [ $(CONSOLE) != no ] && $(HAS_NODE); then $(MAKE) -s $(BUNDLE); \
	elif [ $(CONSOLE) = yes ]; then echo "the web console needs npm and Node.js 18 or later" >&2; exit 1; \
	elif [ -e $(BUNDLE) ]; then echo "the existing bundle of the web console is embedded without being rebuilt" >&2; \
	else echo "the web console is OMITTED: to include it, build with npm and Node.js 18 or later" >&2; fi

$(WEB)/node_modules/.package-lock.json: $(WEB)/package.json $(WEB)/package-lock.json
	cd $(WEB) && npm ci --omit=dev --prefer-offline || \
	  { echo "the web console needs npm and its registry: make build CONSOLE=no omits it" >&2; exit 1; }

$(BUNDLE): $(addprefix $(WEB)/,package-lock.json tsconfig.json build.js index.html) $(shell find $(WEB)/src) \
  $(wildcard link/js/*.js) | $(WEB)/node_modules/.package-lock.json
	cd $(WEB) && node build.js

.PHONY: build
build: compiler console ## build bin/kalam
	GOGC=400 $(GO) build -p $(JOBS) -ldflags '$(LDFLAGS)' -o $(BIN) ./cmd/kalam

.PHONY: demo
demo: build data ## run the main use case on real data, check every count, and exit
	$(GO) run ./cmd/kalam-demo -binary $(BIN) -dataset $(DATA)/package/data $(if $(SERVE),-serve)

# The number of packages tested concurrently. Tests spend part of their time waiting, so this can
# exceed the number of cores.
TEST_JOBS ?= 4
# make lint runs vet. The slowest packages are listed so that they start first.
TEST_FLAGS = -p $(TEST_JOBS) -toolexec 'env GOGC=400' -vet=off -timeout 50m
SLOWEST    = ./test/integration ./query ./log
SUITE      = GO=$(GO) test/suite/run.sh

.PHONY: test
test: MAY_INSTALL := no
test: build ## run the quick tests, which need neither root nor other programs
	@[ -e $(COMPILER_PATH)/ld ] || echo "install the linker mold to save about half a minute for each package that links DuckDB"
	$(SUITE) quick $(TEST_FLAGS) $(SLOWEST)

.PHONY: test-all test-rest
test-all: test-tools build ## install all test dependencies and run all tests
test-rest: test-tools test # for CI: the tests that make test skips, except the exhaustive ones
test-rest: export EXHAUSTIVE = no
test-all test-rest:
	@npm ping --fetch-retries=0 >/dev/null 2>&1 || echo "npm's registry cannot be reached: unless TypeScript is cached the types of link/js are NOT checked" >&2
	NEWER_POSTGRES=$$(ls -d $(NEWER_POSTGRES) 2>/dev/null || true) \
	  NEWER_REDIS=$$(ls $(NEWER_REDIS) 2>/dev/null || true) DEPLOYMENT_TOOLS=$$(ls -d $(DEPLOYMENT_TOOLS) 2>/dev/null || true) \
	  $(SUITE) $(@:test-%=%) $(TEST_FLAGS) -p 3 ./test/system ./test/linktest $(SLOWEST) ./test/console ./test/install
	@[ "$$(id -u)" = 0 ] || echo "NOT RUN: the tests of full disks, network faults and the installation with systemd need root" >&2
	@[ "$$(id -u)" = 0 ] && [ -e /dev/fuse ] || echo "NOT RUN: the tests of test/chaos/faultfs need root and /dev/fuse" >&2

RACE ?= ./log/... ./materializer/... ./subscribe/... ./api/kafka/... ./test/simulation

.PHONY: race
race: compiler ## run the quick tests of the packages in RACE with the race detector
	$(GO) test -race -short -p $(JOBS) -vet=off -timeout 30m $(RACE)

# With -trimpath, the linter would open the files of our cgo packages in the directory where they
# were first compiled. A no-op flag that differs by directory prevents this. All other packages are
# compiled once for both the linter and the tests.
CGO_PACKAGES = $(sort $(patsubst %/,%,$(dir $(shell grep -rlx --include='*.go' 'import "C"' [a-z]*))))
LINT_FLAGS   = $(GOFLAGS) $(foreach p,$(CGO_PACKAGES),-gcflags=kalamlog.dev/kalam/$(p)=-D=$(firstword $(shell pwd | cksum)))
.PHONY: lint
lint: compiler $(LINT) ## run the linters and check that go.mod is tidy
	GOFLAGS='$(LINT_FLAGS)' $(LINT) run ./...
	cd bench/peers && GOFLAGS='$(LINT_FLAGS)' $(CURDIR)/$(LINT) run -c $(CURDIR)/.golangci.yml ./...
	$(GO) mod tidy -diff
	@! $(GO) mod graph | grep -q ' github.com/cockroachdb/pebble@v1' || { echo "pebble v1 in the module graph breaks the Raft library" >&2; exit 1; }

.PHONY: format
format: $(LINT) ## format all Go files
	$(LINT) fmt ./...

.PHONY: bench
bench: build data s3 sysbench $(JUDGES) ## run the benchmarks in docs/internals/benchmarks.md; takes minutes
	$(GO) run ./bench -binary $(BIN) -dataset $(DATA)/package/data
	$(GO) test -run '^$$' -bench 'Filters|FanOut|Recompile' ./subscribe ./subscribe/feed

# SHORT=1 runs fewer faults, in about five minutes. ONLY=kill-leader,... selects faults. SEED=
# reproduces the random choices of a run. NODES=1 runs one server. GROUPS=3 distributes the tables
# over Raft groups. PLACED=1 also places the groups on three of four nodes, and moves them. LIST=1 only
# prints the selected faults. REPLICAS=1 runs one voter with a read replica; without NODES and ONLY,
# such a run follows the other one.
REPLICAS ?= 0
NODES    ?= $(if $(PLACED),4,$(if $(filter 0,$(REPLICAS)),3,1))
GROUPS   ?= $(if $(PLACED),3,1)
SEED     ?= 0
CHAOS     = bin/kalam-chaos -binary $(BIN) -previous $(PREVIOUS) -groups $(GROUPS) -seed $(SEED) $(if $(SHORT),-short) $(if $(LIST),-list) $(if $(PLACED),-placed)

.PHONY: chaos
chaos: build kcat $(if $(SHORT)$(LIST),,$(PREVIOUS) s3) ## inject server, network and disk faults under load and check responses; needs root
	$(call need,ip,iproute2)
	$(call need,nft,nftables)
	$(GO) build -p $(JOBS) -o bin/kalam-chaos ./test/chaos
	$(CHAOS) -nodes $(NODES) -replicas $(REPLICAS) $(if $(ONLY),-only $(ONLY))
	$(if $(ONLY)$(filter-out 3,$(NODES)),,$(CHAOS) -nodes 1 -replicas 1)

DOCKER ?= docker
COMMIT ?= $(shell git rev-parse HEAD 2>/dev/null || echo unknown)

.PHONY: image
image: ## build the container image kalam:latest
	$(DOCKER) build -f deployments/Dockerfile --build-arg VERSION=$(VERSION) --build-arg COMMIT=$(COMMIT) -t kalam:latest -t kalam:$(VERSION) .

# Releases are built on amd64, where Debian provides a cross-compiler for arm64.
ARCHS := amd64 arm64

.PHONY: release
release: compiler python $(SBOM) ## build Linux servers, clients, checksums and SBOMs in dist
	$(call need,npm,npm)
	$(call need,aarch64-linux-gnu-g++,g++-aarch64-linux-gnu)
	deployments/release.sh $(VERSION) dist $(ARCHS)
	@ls -lh dist

.PHONY: clean
clean: ## remove build outputs; keeps downloaded data and tools
	rm -rf bin dist service/console/dist/*
