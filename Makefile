# Kalam. `make help` lists the targets. `make test` needs only Go, git, make, gcc and g++, and
# installs only Go modules and, if it finds Node.js, the console's libraries. The other targets
# install the programs that they need, using apt if a program is missing and the user is root.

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
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
# DuckDB's library links with -rdynamic, which exports all symbols and retains 10 MB of unused code.
LDFLAGS := -s -w -X main.version=$(VERSION) -extldflags=-Wl,--no-export-dynamic,--gc-sections
BIN     := bin/kalam

LINT_VERSION := v2.15.0
LINT         := .tools/golangci-lint-$(LINT_VERSION)

DATA_VERSION := 3.2.1
DATA         := .cache/vega-datasets-$(DATA_VERSION)

JUDGES := .cache/kafka-judges

# need installs Debian packages when a command is missing: $(call need,command,packages). With
# MAY_INSTALL=no it fails instead.
MAY_INSTALL := yes
define need
	@command -v $(1) >/dev/null || { \
	  if [ $(MAY_INSTALL) = yes ] && [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
	    echo "installing $(2)"; apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq $(2) >/dev/null; \
	  else echo "$(1) is missing: install $(2)" >&2; exit 1; fi; }
endef

.PHONY: help
help: ## list the targets
	@awk -F':.*## ' '/^[a-z-]+:.*## /{printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: compiler
compiler:
	$(call need,gcc,gcc libc6-dev)
	$(call need,g++,g++)

# Linking DuckDB into a test binary takes 30 seconds with ld and 3 seconds with mold. gcc searches
# this directory for ld first.
export COMPILER_PATH ?= /usr/libexec/mold
.PHONY: linker
linker:
	@command -v mold >/dev/null || [ "$$(id -u)" != 0 ] || ! command -v apt-get >/dev/null || \
	  { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq mold >/dev/null; } || echo "mold cannot be installed: the tests take longer" >&2

.PHONY: kcat
kcat:
	$(call need,kcat,kcat)

# RUNLEVEL=1 prevents the package from starting a server during installation.
.PHONY: redis
redis: export RUNLEVEL = 1
redis:
	$(call need,redis-server,redis-server)

# PostgreSQL is the reference for the differential tests, which start their own server.
.PHONY: postgres
postgres: export RUNLEVEL = 1
postgres: export PATH := $(PATH):$(lastword $(wildcard /usr/lib/postgresql/*/bin))
postgres:
	$(call need,initdb,postgresql)

# Debian's Redis lacks WAITAOF. The tests also use a newer version if micromamba can install it.
NEWER_REDIS := $(CURDIR)/.tools/redis/bin/redis-server
.PHONY: newer-redis
newer-redis: ## install a newer Redis for the tests
	@[ -x $(NEWER_REDIS) ] || ! command -v micromamba >/dev/null || micromamba create -y -q -p $(CURDIR)/.tools/redis -c conda-forge redis-server >/dev/null || \
	  echo "a newer Redis cannot be installed: the tests use $$(redis-server --version) alone" >&2

# SeaweedFS is the S3 server of the tests.
.PHONY: s3
s3: ## install an S3 server for the tests
	@[ -x .tools/s3/bin/weed ] || command -v weed >/dev/null || \
	  micromamba create -y -q -p $(CURDIR)/.tools/s3 -c conda-forge seaweedfs=4.18 >/dev/null || \
	  { echo "SeaweedFS is missing: install micromamba, or put weed in PATH" >&2; exit 1; }

.PHONY: s3-crash
s3-crash: compiler s3 ## crash at every step of flush, compaction, purge and publication on S3; make test-all samples the steps
	$(GO) test ./flusher -run '^TestStorage$$' -count 1 -stride 1

# Tools that validate the files in deployments. RUNLEVEL=1 prevents Prometheus from starting.
DEPLOYMENT_TOOLS := $(CURDIR)/.tools/deployments/bin
.PHONY: deployment-tools
deployment-tools: export RUNLEVEL = 1
deployment-tools: ## install the tools that validate the deployment files
	$(call need,systemd-analyze,systemd)
	$(call need,promtool,prometheus)
	@[ -x $(DEPLOYMENT_TOOLS)/docker-compose ] || ! command -v micromamba >/dev/null || \
	  micromamba create -y -q -p $(CURDIR)/.tools/deployments -c conda-forge docker-compose kubernetes-client kubernetes-server etcd >/dev/null || true
	@[ -x $(DEPLOYMENT_TOOLS)/docker-compose ] || echo "Compose and Kubernetes cannot be installed without micromamba: their files are NOT checked" >&2

.PHONY: sysbench
sysbench:
	$(call need,sysbench,sysbench)

.PHONY: strace
strace:
	$(call need,strace,strace)

.PHONY: curl
curl:
	$(call need,curl,curl)

# The network fault tests require root.
.PHONY: network-tools
network-tools:
ifeq ($(shell id -u),0)
	$(call need,ip,iproute2)
	$(call need,nft,nftables)
endif

.PHONY: node
node:
	$(call need,node,nodejs)
	$(call need,npm,npm)

# Tools that test the Python client. A virtual environment embeds its own path, so symbolic links
# are resolved first.
PYTHON := .tools/python
.PHONY: python
python: $(PYTHON) ## install the test dependencies of the Python client

$(PYTHON): link/python/requirements.txt
	@python3 -c 'import ensurepip' 2>/dev/null || [ "$$(id -u)" != 0 ] || { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq python3-venv >/dev/null; }
	rm -rf $@ && python3 -m venv "$$(readlink -m $@)" && $@/bin/pip install -q -r $< || { rm -rf $@; exit 1; }
	@touch $@

# The Iceberg readers of test/lake. DuckDB's extensions also come from PyPI.
LAKE_READERS := .tools/lake
.PHONY: lake-readers
lake-readers: $(LAKE_READERS) ## install PyIceberg and DuckDB for the tests

$(LAKE_READERS): test/lake/testdata/requirements.txt | $(PYTHON)
	rm -rf $@ && python3 -m venv "$$(readlink -m $@)" && $@/bin/pip install -q --no-compile -r $< || { rm -rf $@; exit 1; }

# The drivers and ORMs of test/postgrescompat.
POSTGRES_TESTDATA := test/postgrescompat/testdata
POSTGRES_CLIENTS  := .tools/postgres-clients
.PHONY: postgres-clients
postgres-clients: node $(POSTGRES_CLIENTS) ## install PostgreSQL drivers and ORMs for the tests

$(POSTGRES_CLIENTS): $(addprefix $(POSTGRES_TESTDATA)/,requirements.txt package.json) | $(PYTHON)
	rm -rf $@ && python3 -m venv "$$(readlink -m $@)" && $@/bin/pip install -q --no-compile -r $< && cp $(POSTGRES_TESTDATA)/package.json $@ && \
	  (cd -P $@ && npm install --ignore-scripts --no-audit --no-fund --silent) || { rm -rf $@; exit 1; }

.PHONY: chromium
chromium:
	$(call need,chromium,chromium)
	$(call need,chromium-headless-shell,chromium-headless-shell)

# The web console is bundled with Node.js and embedded by the Go build. By default, it is omitted if
# Node.js is missing. CONSOLE=yes fails instead, and CONSOLE=no never runs Node.js.
CONSOLE  := auto
WEB      := api/console/web
BUNDLE   := api/console/dist/index.html
HAS_NODE := command -v npm >/dev/null && node -e 'process.exit(+(parseInt(process.versions.node) < 18))' 2>/dev/null

.PHONY: console
console: ## build the web console, if Node.js is installed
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

DOCKER ?= docker
COMMIT ?= $(shell git rev-parse HEAD 2>/dev/null || echo unknown)

.PHONY: image
image: ## build the container image kalam:latest
	$(DOCKER) build -f deployments/Dockerfile --build-arg VERSION=$(VERSION) --build-arg COMMIT=$(COMMIT) -t kalam:latest -t kalam:$(VERSION) .

IMAGES := $(CURDIR)/.cache/images

.PHONY: deployments
deployments: node build deployment-tools ## build the image without Docker and test deployments; needs root; first run takes minutes
	$(call need,debootstrap,debootstrap)
	cd deployments/tools && $(GO) vet ./... && $(GO) build -o $(CURDIR)/.tools/ ./...
	cd test/dockerfile && $(GO) vet . && $(GO) build -o $(CURDIR)/.tools/ .
	.tools/dashboard | diff - deployments/grafana/kalam.json
	test/dockerfile/roots.sh $(IMAGES)
	rm -rf $(IMAGES)/kalam && mkdir -p $(IMAGES)/kalam
	unshare -m .tools/dockerfile -out $(IMAGES)/kalam -build-arg VERSION=$(VERSION) -build-arg COMMIT=$(COMMIT) \
	  -image "$$(sed -n 's/^ARG BUILDER=//p' deployments/Dockerfile)=$(IMAGES)/builder" -build-arg RUNTIME=mirror.example/cc-debian12:nonroot -image mirror.example/cc-debian12:nonroot=$(IMAGES)/runtime \
	  -image "$$(sed -n 's/^ARG NODE=//p' deployments/Dockerfile)=$(IMAGES)/node" -cache kalam-npm=$$(npm config get cache) \
	  -cache kalam-modules=$$($(GO) env GOMODCACHE) -cache kalam-build=$$($(GO) env GOCACHE) deployments/Dockerfile
	KALAM_BINARY=$(CURDIR)/$(BIN) DEPLOYMENT_TOOLS=$(DEPLOYMENT_TOOLS) DEPLOYMENT_IMAGE=$(IMAGES)/kalam DEPLOYMENT_RUNTIME=$(IMAGES)/runtime \
	  $(GO) test ./deployments -count 1 -v

# Releases are built on amd64, where Debian provides a cross-compiler for arm64.
ARCHS := amd64 arm64
SBOM_VERSION := v1.10.0
SBOM         := .tools/cyclonedx-gomod

.PHONY: release
release: compiler python $(SBOM) ## build Linux servers, clients, checksums and SBOMs in dist
	$(call need,npm,npm)
	$(call need,aarch64-linux-gnu-g++,g++-aarch64-linux-gnu)
	deployments/release.sh $(VERSION) dist $(ARCHS)
	@ls -lh dist

$(SBOM):
	GOBIN=$(CURDIR)/.tools GOFLAGS=-p=$(JOBS) $(GO) install github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@$(SBOM_VERSION)

.PHONY: demo
demo: build data ## run the main use case on real data, check every count, and exit
	$(GO) run ./cmd/kalam-demo -binary $(BIN) -dataset $(DATA)/package/data $(if $(SERVE),-serve)

# The number of packages tested concurrently. Tests spend part of their time waiting, so this can
# exceed the number of cores.
TEST_JOBS ?= 4
# make lint runs vet. The slowest packages are listed so that they start first.
TEST_FLAGS = -p $(TEST_JOBS) -toolexec 'env GOGC=400' -vet=off -timeout 50m
SLOWEST    = ./cmd/kalam ./query ./log
SUITE      = GO=$(GO) test/suite/run.sh

.PHONY: test
test: MAY_INSTALL := no
test: build ## run the quick tests, which need neither root nor other programs
	@[ -e $(COMPILER_PATH)/ld ] || echo "install the linker mold to save about half a minute for each package that links DuckDB"
	$(SUITE) quick $(TEST_FLAGS) $(SLOWEST)

.PHONY: test-tools
test-tools: compiler linker kcat curl redis postgres s3 newer-redis deployment-tools strace network-tools node python lake-readers postgres-clients $(SBOM) chromium

.PHONY: test-all test-rest
test-all: test-tools build ## install all test dependencies and run all tests
test-rest: test-tools test ## run make test, then the tests that it skips, except the exhaustive ones
test-rest: export EXHAUSTIVE = no
test-all test-rest:
	@npm ping --fetch-retries=0 >/dev/null 2>&1 || echo "npm's registry cannot be reached: unless TypeScript is cached the types of link/js are NOT checked" >&2
	NEWER_REDIS=$$(ls $(NEWER_REDIS) 2>/dev/null || true) DEPLOYMENT_TOOLS=$$(ls -d $(DEPLOYMENT_TOOLS) 2>/dev/null || true) \
	  $(SUITE) $(@:test-%=%) $(TEST_FLAGS) -p 3 ./test/system ./test/linktest $(SLOWEST) ./test/console ./test/install
	@[ "$$(id -u)" = 0 ] || echo "NOT RUN: the tests of full disks, network faults and the installation with systemd need root" >&2
	@[ "$$(id -u)" = 0 ] && [ -e /dev/fuse ] || echo "NOT RUN: the tests of test/chaos/faultfs need root and /dev/fuse" >&2

RACE ?= ./log/... ./materializer/... ./subscribe/... ./api/kafka/...

.PHONY: race
race: compiler ## run the quick tests of the packages in RACE with the race detector
	$(GO) test -race -short -p $(JOBS) -vet=off -timeout 30m $(RACE)

FUZZTIME ?= 10s

.PHONY: fuzz
fuzz: compiler ## run each fuzz target for FUZZTIME=10s; ONLY= selects packages or targets by a pattern
	GO=$(GO) test/suite/fuzz.sh $(FUZZTIME) '$(ONLY)'

MINUTES ?= 5

.PHONY: random
random: compiler postgres ## run the random tests with new seeds, for MINUTES=5 or until one fails
	internal/seed/random.sh $(MINUTES)

.PHONY: browser
browser: node chromium build ## test the web console and the clients in Chromium
	KALAM_BINARY=$(CURDIR)/$(BIN) $(GO) test ./test/console -count 1 -v
	KALAM_BINARY=$(CURDIR)/$(BIN) $(GO) test ./test/linktest -run Browser -count 1 -v

.PHONY: kafka
kafka: build $(JUDGES) ## test consumer group failover with Java, Python and C clients; takes minutes
	cd test/kafkajudge/testdata && PATH=$(CURDIR)/$(JUDGES)/python/bin:$$PATH && ruff check -q --no-cache && ruff format -q --no-cache --check && \
	  mypy --strict --cache-dir /dev/null judge_kafka_python.py judge_librdkafka.py
	KALAM_BINARY=$(CURDIR)/$(BIN) KAFKA_JUDGES=$(CURDIR)/$(JUDGES) $(GO) test ./test/kafkajudge -count 1 -v -timeout 15m

# ONLY= selects cells by a pattern such as ^sarama/. BROKER=-apache tests Apache Kafka, and
# BROKER='-servers HOST:PORT' tests any other broker.
.PHONY: kafka-compat
kafka-compat: export RUNLEVEL = 1
kafka-compat: build kcat $(JUDGES) ## print the feature matrix of Kafka clients, tools and frameworks; takes minutes
	$(call need,pg_createcluster,postgresql)
	cd test/kafkacompat/testdata && PATH=$(CURDIR)/$(JUDGES)/python/bin:$$PATH && ruff check -q --no-cache && ruff format -q --no-cache --check && \
	  mypy --strict --cache-dir /dev/null client_*.py
	cd test/kafkacompat/testdata/golang && $(GO) vet ./...
	$(GO) run ./test/kafkacompat -binary $(BIN) -judges $(JUDGES) -only '$(ONLY)' $(BROKER)

.PHONY: kafka-scripts
kafka-scripts: $(JUDGES) ## run the scripts of raw Kafka requests against Kalam and against Apache Kafka
	KAFKA_JUDGES=$(CURDIR)/$(JUDGES) $(GO) test ./api/kafka ./test/apachekafka -run '^TestScripts$$/$(ONLY)' -count 1 -v -timeout 15m

$(JUDGES): $(addprefix test/kafkajudge/testdata/,pom.xml requirements.txt package.json)
	$(call need,javac,default-jdk-headless)
	$(call need,mvn,maven)
	$(call need,python3,python3-venv)
	$(call need,node,nodejs)
	$(call need,npm,npm)
	@rm -rf $@.part
	mvn -q -B -f $< dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/$@.part/java
	cp test/kafkajudge/testdata/package.json $@.part/ && npm install --prefix $@.part --ignore-scripts --no-audit --no-fund --silent
	rm -rf $@ && mv $@.part $@
	python3 -m venv $@/python && $@/python/bin/pip install -q -r test/kafkajudge/testdata/requirements.txt || { rm -rf $@; exit 1; }

ICEBERG_VERSION := 1.12.0
LAKE_COMPAT     := .cache/lake-engines

# ONLY=spark,polars selects engines.
.PHONY: lake-compat
lake-compat: ONLY = pyiceberg,duckdb,polars,clickhouse,spark
lake-compat: build s3 $(LAKE_COMPAT) ## read Iceberg tables with Spark, ClickHouse, Polars and others; takes minutes
	KALAM_BINARY=$(CURDIR)/$(BIN) LAKE_PYTHON=$(LAKE_COMPAT) LAKE_ENGINES=$(ONLY) $(GO) test ./test/lake -count 1 -v -timeout 20m

$(LAKE_COMPAT): $(addprefix test/lake/testdata/,requirements-compat.txt requirements.txt) | $(PYTHON)
	$(call need,java,default-jdk-headless)
	$(call need,mvn,maven)
	rm -rf $@ && python3 -m venv "$$(readlink -m $@)" && $@/bin/pip install -q --no-compile -r $< || { rm -rf $@; exit 1; }
	for name in iceberg-spark-runtime-3.5_2.12 iceberg-aws-bundle; do \
	  mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy -Dartifact=org.apache.iceberg:$$name:$(ICEBERG_VERSION) \
	    -DoutputDirectory=$(CURDIR)/$@/jars || { rm -rf $@; exit 1; }; done

JDBC_VERSION    := 42.7.8
POSTGRES_COMPAT := .cache/postgres-clients
POSTGRES_SUITES := .cache/postgres-suites

# ONLY='Django|dbt' selects clients. FLAGS=-reference runs them on PostgreSQL, and FLAGS=-rewrite
# updates docs/reference/drivers.md.
.PHONY: postgres-compat
postgres-compat: build postgres postgres-clients $(POSTGRES_COMPAT) ## print the matrix of PostgreSQL drivers, ORMs and tools
	KALAM_BINARY=$(CURDIR)/$(BIN) $(GO) test ./test/postgrescompat -run '/($(ONLY))' -count 1 -v -timeout 20m -all $(FLAGS)

$(POSTGRES_COMPAT): $(POSTGRES_TESTDATA)/requirements-dbt.txt | $(PYTHON)
	$(call need,javac,default-jdk-headless)
	$(call need,mvn,maven)
	rm -rf $@ && python3 -m venv "$$(readlink -m $@)" && $@/bin/pip install -q --no-compile -r $< && \
	  mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy -Dartifact=org.postgresql:postgresql:$(JDBC_VERSION) \
	    -DoutputDirectory=$(CURDIR)/$@/jars || { rm -rf $@; exit 1; }

# ONLY=pgx,django selects suites. PSYCOPG= names a source tree of psycopg, whose packages omit the
# tests. The suites run in a network namespace that has only a loopback device.
.PHONY: postgres-suites
postgres-suites: build postgres network-tools $(POSTGRES_SUITES) ## run the test suites of pgx, psycopg and Django; needs root; takes minutes
	unshare --net $(POSTGRES_SUITES)/python/bin/python -B $(POSTGRES_TESTDATA)/suites/run.py $(BIN) $(POSTGRES_SUITES) '$(ONLY)'

$(POSTGRES_SUITES): $(addprefix $(POSTGRES_TESTDATA)/suites/,fetch.sh requirements.txt) | $(PYTHON)
	rm -rf $@ && $< $@ || { rm -rf $@; exit 1; }

KEYCLOAK_VERSION := 26.4.0
KEYCLOAK         := .cache/keycloak-$(KEYCLOAK_VERSION)

.PHONY: identity
identity: build $(KEYCLOAK) ## test authentication and key rotation with Keycloak; takes minutes
	KALAM_BINARY=$(CURDIR)/$(BIN) KEYCLOAK=$(CURDIR)/$(KEYCLOAK) $(GO) test ./test/keycloak -count 1 -v -timeout 15m

# The archive is extracted with jar, because unzip may be missing.
$(KEYCLOAK):
	$(call need,jar,default-jdk-headless)
	$(call need,mvn,maven)
	@rm -rf $@.part && mkdir -p $@.part
	mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy -Dartifact=org.keycloak:keycloak-quarkus-dist:$(KEYCLOAK_VERSION):zip -DoutputDirectory=$(CURDIR)/$@.part
	cd $@.part && jar xf *.zip && chmod +x keycloak-$(KEYCLOAK_VERSION)/bin/*.sh && rm *.zip
	mv $@.part/keycloak-$(KEYCLOAK_VERSION) $@ && rmdir $@.part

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
	$(GO) test -run '^$$' -bench 'Filters|FanOut|Recompile' ./subscribe

FLINK := .cache/flink

# ONLY=q4,q9 selects queries. FLAGS= passes the flags that `go run ./bench/nexmark -h` lists.
.PHONY: nexmark
nexmark: build $(FLINK)/Flink.class ## run the Nexmark queries on Kalam and on Apache Flink; takes minutes
	$(GO) run ./bench/nexmark -binary $(BIN) -flink $(FLINK) -only '$(ONLY)' $(FLAGS)

$(FLINK)/Flink.class: $(addprefix bench/nexmark/testdata/,pom.xml Flink.java)
	$(call need,javac,default-jdk-headless)
	$(call need,mvn,maven)
	@rm -rf $(FLINK)
	mvn -q -B -f $< dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/$(FLINK)
	javac -proc:none -cp '$(FLINK)/*' -d $(FLINK) bench/nexmark/testdata/Flink.java

# SHORT=1 runs fewer faults, in about five minutes. ONLY=kill-leader,... selects faults. SEED=
# reproduces the random choices of a run. NODES=1 runs one server. GROUPS=3 distributes the tables
# over Raft groups. LIST=1 only prints the selected faults.
NODES  ?= 3
GROUPS ?= 1
SEED   ?= 0

# The previous release, which the upgrade faults run. It is built from this repository's history.
PREVIOUS_RELEASE := fbd8ecfa
PREVIOUS         := .cache/kalam-$(PREVIOUS_RELEASE)

$(PREVIOUS):
	@rm -rf $@.part && mkdir -p $@.part
	git archive $(PREVIOUS_RELEASE) | tar -x -C $@.part
	$(MAKE) -C $@.part build VERSION=$(PREVIOUS_RELEASE)
	mv $@.part/bin/kalam $@ && rm -rf $@.part

.PHONY: chaos
chaos: build kcat $(if $(SHORT)$(LIST),,$(PREVIOUS) s3) ## inject server, network and disk faults under load and check responses; needs root
	$(call need,ip,iproute2)
	$(call need,nft,nftables)
	$(GO) build -p $(JOBS) -o bin/kalam-chaos ./test/chaos
	bin/kalam-chaos -binary $(BIN) -previous $(PREVIOUS) -nodes $(NODES) -groups $(GROUPS) -seed $(SEED) $(if $(SHORT),-short) $(if $(LIST),-list) $(if $(ONLY),-only $(ONLY))

DURATION ?= 2h

.PHONY: soak
soak: build ## run a steady load on NODES servers for DURATION=2h, and check that their resources level off
	$(GO) run ./test/soak -binary $(BIN) -nodes $(NODES) -duration $(DURATION)

.PHONY: data
data: $(DATA)

# The public data sets are downloaded once. Without network access, the committed excerpt is used.
$(DATA):
	@mkdir -p .cache
	@rm -rf $(DATA).part && mkdir -p $(DATA).part
	@if command -v npm >/dev/null && (cd $(DATA).part && npm pack --silent vega-datasets@$(DATA_VERSION) >/dev/null 2>&1); then \
	  tar xzf $(DATA).part/*.tgz -C $(DATA).part && rm $(DATA).part/*.tgz && mv $(DATA).part $(DATA); \
	else rm -rf $(DATA).part; echo "vega-datasets cannot be fetched (no npm or no network): using the committed excerpt"; fi

$(LINT):
	GOBIN=$(CURDIR)/.tools GOFLAGS=-p=$(JOBS) $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINT_VERSION)
	mv .tools/golangci-lint $@

.PHONY: clean
clean: ## remove build outputs; keeps downloaded data and tools
	rm -rf bin dist api/console/dist/*
