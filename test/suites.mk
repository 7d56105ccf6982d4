# Test suites that are run for particular changes. The Makefile includes this file, and `make help-all`
# lists its targets.

FUZZTIME ?= 10s

.PHONY: fuzz
fuzz: compiler ## run each fuzz target for FUZZTIME=10s; ONLY= selects packages or targets by a pattern
	GO=$(GO) test/suite/fuzz.sh $(FUZZTIME) '$(ONLY)'

MINUTES ?= 5

.PHONY: random
random: compiler postgres ## run the random tests with new seeds, for MINUTES=5 or until one fails
	internal/testkit/seed/random.sh $(MINUTES)

# SEED= is that of the first round, by default a new one. REPEAT=1 gives it to all rounds.
# PLACED=1 runs only the rounds with placed groups.
.PHONY: simulate
simulate: DURATION = 10m
simulate: compiler ## search simulated clusters for lost writes and wrong events, for DURATION=10m or until a round fails
	KALAM_SEED=$(or $(filter-out 0,$(SEED)),random) $(GO) test ./test/simulation -vet=off -run '^TestSearch$$' -count 1 -v -timeout 0 \
	  -duration $(DURATION) $(if $(REPEAT),-repeat) $(if $(PLACED),-placed)

# SEED= repeats a run. ONLY=trigger selects combinations, and FLAGS='-migrations enum' kinds of
# migrations. Each of the RUNS has its own servers, and a new seed unless SEED is set.
.PHONY: follow
follow: RUNS = 5
follow: ROUNDS = 25
follow: build postgres newer-postgres ## follow random migrations of PostgreSQL 15 and 18 while either side is killed; takes 20 minutes
	for run in $$(seq $(RUNS)); do \
	  KALAM_BINARY=$(abspath $(BIN)) NEWER_POSTGRES=$$(ls -d $(NEWER_POSTGRES) 2>/dev/null || true) KALAM_COUNT=$(ROUNDS) \
	    KALAM_SEED=$(or $(filter-out 0,$(SEED)),random) $(GO) test ./test/follow -run '/$(ONLY)' -count 1 -v -timeout 2h $(FLAGS); done

COVERED ?= log materializer subscribe flusher

.PHONY: coverage
coverage: test-tools console ## run all tests, and print the statement coverage of the directories in COVERED
	GO=$(GO) test/suite/coverage.sh '$(COVERED)' $(TEST_FLAGS) -p 3 ./test/system $(SLOWEST)

.PHONY: s3-crash
s3-crash: compiler s3 ## crash at every step of flush, compaction, purge and publication on S3; make test-all samples the steps
	$(GO) test ./flusher -run '^TestStorage$$' -count 1 -stride 1

.PHONY: browser
browser: node chromium build ## test the web console and the clients in Chromium
	KALAM_BINARY=$(CURDIR)/$(BIN) $(GO) test ./test/console -count 1 -v
	KALAM_BINARY=$(CURDIR)/$(BIN) $(GO) test ./test/linktest -run Browser -count 1 -v

.PHONY: kafka
kafka: build $(JUDGES) ## test consumer group failover with Java, Python and C clients; takes minutes
	cd test/compat/kafkajudge/testdata && PATH=$(CURDIR)/$(JUDGES)/python/bin:$$PATH && ruff check -q --no-cache && ruff format -q --no-cache --check && \
	  mypy --strict --cache-dir /dev/null judge_kafka_python.py judge_librdkafka.py
	KALAM_BINARY=$(CURDIR)/$(BIN) KAFKA_JUDGES=$(CURDIR)/$(JUDGES) $(GO) test ./test/compat/kafkajudge -count 1 -v -timeout 15m

# ONLY= selects cells by a pattern such as ^sarama/. BROKER=-apache tests Apache Kafka, and
# BROKER='-servers HOST:PORT' tests any other broker.
.PHONY: kafka-compat
kafka-compat: export RUNLEVEL = 1
kafka-compat: build kcat $(JUDGES) ## print the feature matrix of Kafka clients, tools and frameworks; takes minutes
	$(call need,pg_createcluster,postgresql)
	cd test/compat/kafkacompat/testdata && PATH=$(CURDIR)/$(JUDGES)/python/bin:$$PATH && ruff check -q --no-cache && ruff format -q --no-cache --check && \
	  mypy --strict --cache-dir /dev/null client_*.py
	cd test/compat/kafkacompat/testdata/golang && $(GO) vet ./...
	$(GO) run ./test/compat/kafkacompat -binary $(BIN) -judges $(JUDGES) -only '$(ONLY)' $(BROKER)

.PHONY: kafka-mirror
kafka-mirror: build $(JUDGES) ## mirror a topic of Apache Kafka while either side is killed 20 times
	KALAM_BINARY=$(abspath $(BIN)) KAFKA_JUDGES=$(CURDIR)/$(JUDGES) $(GO) test ./test/system -run '^TestMirror' -count 1 -v -timeout 30m

.PHONY: kafka-flink
kafka-flink: build $(FLINK)/Flink.class ## write to a table with Flink's exactly-once sink while both sides restart
	KALAM_BINARY=$(abspath $(BIN)) FLINK_JARS=$(abspath $(FLINK)) $(GO) test ./test/compat/kafkaflink -count 1 -v -timeout 15m

.PHONY: kafka-scripts
kafka-scripts: $(JUDGES) ## run the scripts of raw Kafka requests against Kalam and against Apache Kafka
	KAFKA_JUDGES=$(CURDIR)/$(JUDGES) $(GO) test ./api/kafka ./test/compat/apachekafka -run '^TestScripts$$/$(ONLY)' -count 1 -v -timeout 15m

# ONLY=spark,polars selects engines.
.PHONY: lake-compat
lake-compat: ONLY = pyiceberg,duckdb,polars,clickhouse,spark
lake-compat: build s3 $(LAKE_COMPAT) ## read Iceberg tables with Spark, ClickHouse, Polars and others; takes minutes
	KALAM_BINARY=$(CURDIR)/$(BIN) LAKE_PYTHON=$(LAKE_COMPAT) LAKE_ENGINES=$(ONLY) $(GO) test ./test/compat/lake -count 1 -v -timeout 20m

# ONLY='Django|dbt' selects clients. They run on PostgreSQL first, then on Kalam. FLAGS=-rewrite
# updates docs/reference/drivers.md.
.PHONY: postgres-compat
postgres-compat: build postgres postgres-clients $(POSTGRES_COMPAT) postgres-applications ## print the matrix of PostgreSQL drivers, tools and applications
	$(GO) test ./test/compat/postgrescompat -run 'TestPostgresClients/($(ONLY))' -count 1 -timeout 20m -all -reference
	KALAM_BINARY=$(CURDIR)/$(BIN) $(GO) test ./test/compat/postgrescompat -run '/($(ONLY))' -count 1 -v -timeout 20m -all $(FLAGS)

# ONLY=pgx,django selects suites. PSYCOPG= names a source tree of psycopg, whose packages omit the
# tests. The suites run in a network namespace that has only a loopback device.
.PHONY: postgres-suites
postgres-suites: build postgres network-tools $(POSTGRES_SUITES) ## run the test suites of pgx, psycopg and Django; needs root; takes minutes
	unshare --net $(POSTGRES_SUITES)/python/bin/python -B $(POSTGRES_TESTDATA)/suites/run.py $(BIN) $(POSTGRES_SUITES) '$(ONLY)'

.PHONY: identity
identity: build $(KEYCLOAK) ## test authentication and key rotation with Keycloak; takes minutes
	KALAM_BINARY=$(CURDIR)/$(BIN) KEYCLOAK=$(CURDIR)/$(KEYCLOAK) $(GO) test ./test/compat/keycloak -count 1 -v -timeout 15m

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

# ONLY=q4,q9 selects queries. FLAGS= passes the flags that `go run ./bench/nexmark -h` lists.
.PHONY: nexmark
nexmark: build $(FLINK)/Flink.class $(JUDGES) ## run the Nexmark queries on Kalam and on Apache Flink, with and without Kafka; takes minutes
	$(GO) run ./bench/nexmark -binary $(BIN) -flink $(FLINK) -judges $(JUDGES) -only '$(ONLY)' $(FLAGS)

# SHORT=1 takes about three minutes. FLAGS= passes the flags that `go run ./test/overload -h` lists.
.PHONY: overload
overload: build kcat ## drive one node and three at 2 and 10 times their capacity under a memory cap; needs root; takes 12 minutes
	$(GO) run ./test/overload -binary $(BIN) $(if $(SHORT),-factors 10 -duration 25s -calibration 2s) $(FLAGS)

DURATION ?= 2h

.PHONY: soak
soak: build ## run a steady load on NODES servers for DURATION=2h, and check that their resources level off
	$(GO) run ./test/soak -binary $(BIN) -nodes $(NODES) -duration $(DURATION)

.PHONY: soak-chat
soak-chat: DURATION = 1h
soak-chat: build ## run the chat example with 10,000,000 messages and 1,000 users, through a migration and a rolling restart
	$(GO) run ./test/soak -binary $(BIN) -nodes $(NODES) -duration $(DURATION) -chat examples/chat/schema.sql $(FLAGS)
