# Installers of the programs and data that tests and benchmarks need. The Makefile includes this file.
# Debian packages are installed only for root, and everything else goes into .tools and .cache.

# need installs Debian packages when a command is missing: $(call need,command,packages). With
# MAY_INSTALL=no it fails instead.
MAY_INSTALL := yes
define need
	@command -v $(1) >/dev/null || { \
	  if [ $(MAY_INSTALL) = yes ] && [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
	    echo "installing $(2)"; apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq $(2) >/dev/null; \
	  else echo "$(1) is missing: install $(2)" >&2; exit 1; fi; }
endef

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

# test/follow also runs on PostgreSQL 18 if micromamba can install it. As root, the tests run it as
# the user nobody, who must be able to reach this directory.
NEWER_POSTGRES ?= $(CURDIR)/.tools/postgres18/bin
.PHONY: newer-postgres
newer-postgres: ## install PostgreSQL 18 for the tests
	@[ -x $(NEWER_POSTGRES)/initdb ] || ! command -v micromamba >/dev/null || \
	  micromamba create -y -q -p $(CURDIR)/.tools/postgres18 -c conda-forge postgresql=18 >/dev/null || true
	@[ -x $(NEWER_POSTGRES)/initdb ] || echo "NOT RUN: test/follow on PostgreSQL 18, which needs micromamba to be installed" >&2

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

# The Iceberg readers of test/compat/lake. DuckDB's extensions also come from PyPI.
LAKE_READERS := .tools/lake
.PHONY: lake-readers
lake-readers: $(LAKE_READERS) ## install PyIceberg and DuckDB for the tests

$(LAKE_READERS): test/compat/lake/testdata/requirements.txt | $(PYTHON)
	rm -rf $@ && python3 -m venv "$$(readlink -m $@)" && $@/bin/pip install -q --no-compile -r $< || { rm -rf $@; exit 1; }

# The drivers and ORMs of test/compat/postgrescompat.
POSTGRES_TESTDATA := test/compat/postgrescompat/testdata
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

LINT_VERSION := v2.15.0
LINT         := .tools/golangci-lint-$(LINT_VERSION)

$(LINT):
	GOBIN=$(CURDIR)/.tools GOFLAGS=-p=$(JOBS) $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINT_VERSION)
	mv .tools/golangci-lint $@

SBOM_VERSION := v1.10.0
SBOM         := .tools/cyclonedx-gomod

$(SBOM):
	GOBIN=$(CURDIR)/.tools GOFLAGS=-p=$(JOBS) $(GO) install github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@$(SBOM_VERSION)

DATA_VERSION := 3.2.1
DATA         := .cache/vega-datasets-$(DATA_VERSION)

.PHONY: data
data: $(DATA)

# The public data sets are downloaded once. Without network access, the committed excerpt is used.
$(DATA):
	@mkdir -p .cache
	@rm -rf $(DATA).part && mkdir -p $(DATA).part
	@if command -v npm >/dev/null && (cd $(DATA).part && npm pack --silent vega-datasets@$(DATA_VERSION) >/dev/null 2>&1); then \
	  tar xzf $(DATA).part/*.tgz -C $(DATA).part && rm $(DATA).part/*.tgz && mv $(DATA).part $(DATA); \
	else rm -rf $(DATA).part; echo "vega-datasets cannot be fetched (no npm or no network): using the committed excerpt"; fi

JUDGES := .cache/kafka-judges

$(JUDGES): $(addprefix test/compat/kafkajudge/testdata/,pom.xml requirements.txt package.json)
	$(call need,javac,default-jdk-headless)
	$(call need,mvn,maven)
	$(call need,python3,python3-venv)
	$(call need,node,nodejs)
	$(call need,npm,npm)
	@rm -rf $@.part
	mvn -q -B -f $< dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/$@.part/java
	cp test/compat/kafkajudge/testdata/package.json $@.part/ && npm install --prefix $@.part --ignore-scripts --no-audit --no-fund --silent
	rm -rf $@ && mv $@.part $@
	python3 -m venv $@/python && $@/python/bin/pip install -q -r test/compat/kafkajudge/testdata/requirements.txt || { rm -rf $@; exit 1; }

ICEBERG_VERSION := 1.12.0
LAKE_COMPAT     := .cache/lake-engines

$(LAKE_COMPAT): $(addprefix test/compat/lake/testdata/,requirements-compat.txt requirements.txt) | $(PYTHON)
	$(call need,java,default-jdk-headless)
	$(call need,mvn,maven)
	rm -rf $@ && python3 -m venv "$$(readlink -m $@)" && $@/bin/pip install -q --no-compile -r $< || { rm -rf $@; exit 1; }
	for name in org.apache.iceberg:iceberg-{spark-runtime-3.5_2.12,aws-bundle}:$(ICEBERG_VERSION) \
	  org.apache.hadoop:hadoop-aws:3.3.4 com.amazonaws:aws-java-sdk-bundle:1.12.262; do \
	  mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy -Dartifact=$$name \
	    -DoutputDirectory=$(CURDIR)/$@/jars || { rm -rf $@; exit 1; }; done

JDBC_VERSION    := 42.7.8
POSTGRES_COMPAT := .cache/postgres-clients
POSTGRES_SUITES := .cache/postgres-suites

$(POSTGRES_COMPAT): $(POSTGRES_TESTDATA)/requirements-dbt.txt | $(PYTHON)
	$(call need,javac,default-jdk-headless)
	$(call need,mvn,maven)
	rm -rf $@ && python3 -m venv "$$(readlink -m $@)" && $@/bin/pip install -q --no-compile -r $< && \
	  mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy -Dartifact=org.postgresql:postgresql:$(JDBC_VERSION) \
	    -DoutputDirectory=$(CURDIR)/$@/jars || { rm -rf $@; exit 1; }

POSTGRES_APPLICATIONS := .cache/postgres-applications

$(POSTGRES_APPLICATIONS): $(addprefix $(POSTGRES_TESTDATA)/,requirements-applications.txt flyway/pom.xml) | $(POSTGRES_COMPAT)
	rm -rf $@ && python3 -m venv "$$(readlink -m $@)" && $@/bin/pip install -q --no-compile -r $< && \
	  mvn -q -B -f $(POSTGRES_TESTDATA)/flyway/pom.xml dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/$@/jars || { rm -rf $@; exit 1; }

# The command of need is missing unless Ruby has both libraries.
.PHONY: postgres-applications
postgres-applications: $(POSTGRES_APPLICATIONS)
	$(call need,"$$(ruby -ractive_record -rpg -e 'puts :ruby' 2>/dev/null || echo ActiveRecord)",ruby-activerecord ruby-pg)
	$(GO) build -C $(POSTGRES_TESTDATA)/gorm -o $(CURDIR)/$</bin/gorm

$(POSTGRES_SUITES): $(addprefix $(POSTGRES_TESTDATA)/suites/,fetch.sh requirements.txt) | $(PYTHON)
	rm -rf $@ && $< $@ || { rm -rf $@; exit 1; }

KEYCLOAK_VERSION := 26.4.0
KEYCLOAK         := .cache/keycloak-$(KEYCLOAK_VERSION)

# The archive is extracted with jar, because unzip may be missing.
$(KEYCLOAK):
	$(call need,jar,default-jdk-headless)
	$(call need,mvn,maven)
	@rm -rf $@.part && mkdir -p $@.part
	mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy -Dartifact=org.keycloak:keycloak-quarkus-dist:$(KEYCLOAK_VERSION):zip -DoutputDirectory=$(CURDIR)/$@.part
	cd $@.part && jar xf *.zip && chmod +x keycloak-$(KEYCLOAK_VERSION)/bin/*.sh && rm *.zip
	mv $@.part/keycloak-$(KEYCLOAK_VERSION) $@ && rmdir $@.part

FLINK := .cache/flink

$(FLINK)/Flink.class: $(addprefix bench/nexmark/testdata/,pom.xml Flink.java)
	$(call need,javac,default-jdk-headless)
	$(call need,mvn,maven)
	@rm -rf $(FLINK)
	mvn -q -B -f $< dependency:copy-dependencies -DoutputDirectory=$(abspath $(FLINK))
	javac -proc:none -cp '$(FLINK)/*' -d $(FLINK) bench/nexmark/testdata/Flink.java

# The previous release, which the upgrade faults run. It is built from this repository's history.
PREVIOUS_RELEASE := c7a3bafb
PREVIOUS         := .cache/kalam-$(PREVIOUS_RELEASE)

$(PREVIOUS):
	@rm -rf $@.part && mkdir -p $@.part
	git archive $(PREVIOUS_RELEASE) | tar -x -C $@.part
	$(MAKE) -C $@.part build VERSION=$(PREVIOUS_RELEASE)
	mv $@.part/bin/kalam $@ && rm -rf $@.part

.PHONY: test-tools
test-tools: ## install everything that make test-all needs
test-tools: compiler linker kcat curl redis postgres newer-postgres s3 newer-redis deployment-tools strace network-tools node python lake-readers postgres-clients $(SBOM) chromium
