# Each check has one name: its target here, which is also its step in .ci/run. `make help` lists the targets that have
# a comment after ##. A check whose name ends in -long is a longer form for the nightly or the weekly run.
GO ?= go
export CGO_ENABLED ?= 0
# Without a tag, the binary takes its version from internal/base/versions, and adds the commit.
VERSION ?= $(shell git describe --tags --exact-match --dirty 2>/dev/null)
COMMIT ?= $(shell git describe --exclude="*" --always --abbrev=12 --dirty=-modified 2>/dev/null)
FUZZTIME ?= 20000x
CLUSTERTIME ?= 300
QUEUESTIME ?= 30
STORE ?= dir
GROW ?= 3,6
LOG ?=
SOAK ?= 1

# $(call soak,N) is N seconds times SOAK.
soak = $(shell echo $$(($(1) * $(SOAK))))
SEED_FLAG = $(if $(SEED),-seed $(SEED))
ONE_TEST = bash scripts/one-test.sh
E2E = GO="$(GO)" bash scripts/e2e.sh
TXNCHECK = $(GO) run ./test/cluster/txncheck -ottla bin/ottla

MAKEFLAGS += --no-print-directory
# No target is a file.
.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9-]*\):.*/\1/p' Makefile)

# One check may build the binary while others use it. Go replaces it atomically only within one file system.
build: ## Build bin/ottla; the default target
	@mkdir -p bin/.tmp
	GOTMPDIR=$(CURDIR)/bin/.tmp $(GO) build -ldflags "-s -w -X ottla/internal/cli.Version=$(VERSION) -X ottla/internal/cli.Commit=$(COMMIT)" -o bin/ottla ./cmd/ottla

help: ## List the targets
	@awk -F ':.*## ' '/^[a-z][a-z0-9-]*:.*## /{printf "%-19s %s\n", $$1, $$2}' Makefile | LC_ALL=C sort

test: ## Unit tests, the simulation, and the seeds of the fuzz targets
	CGO_ENABLED=0 $(GO) test ./...

# Where a C compiler is installed, go commands use cgo by default. Pebble then builds other code for its memory.
with-cgo: ## The binary and the tests that depend on Pebble, built with cgo
	CGO_ENABLED=1 $(GO) run ./cmd/ottla version
	CGO_ENABLED=1 $(GO) test -vet=off ./internal/storage/coldstate ./ottlatest

# QUICK="-base COMMIT" passes flags: see test/tools/quick.
quick: ## Tests of the changed packages and their direct importers, and the rules for the code and the manual
	$(GO) run ./test/tools/quick $(QUICK)

# $(call programs,FLAGS) lists the packages that go.mod hides from ./...
programs = $(or $(shell GO="$(GO)" bash scripts/programs.sh $(1)),$(error scripts/programs.sh has listed no package))
WITH_TESTS := -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}'
CHECKS = $(call programs,$(WITH_TESTS))

# make deploy-test runs those in deploy/.
checks: ## Tests of the programs in test/ and bench/
	$(GO) test -vet=off $(filter-out ./deploy%,$(CHECKS))

checks-long: ## checks and the tests of deploy/, with all their cases, and then under the race detector
	LONG_TESTS=1 $(GO) test -vet=off -timeout 2h $(CHECKS)
	SLOW_TESTS=1 $(RACE) $(filter-out $(SEQUENTIAL:%=./%),$(CHECKS))

# internal/lint has no long form, and reads every file. So it would end a pass of this step at every change.
test-long: ## The tests of test, with all faults and more random histories
	packages=$$($(GO) list $(WITH_TESTS) ./...) && \
		LONG_TESTS=1 $(GO) test -vet=off -timeout 2h $$(echo "$$packages" | grep -vxF ottla/internal/lint)

# Packages without any concurrency are left out: it makes their tests ten times as slow, and could find nothing.
SEQUENTIAL := $(addprefix internal/, lint node/config console/match base/phrase base/clients \
	$(addprefix investigate/, autopsy clientlog curve diagnose evidence explain logline report) \
	$(addprefix investigate/diagnose/, advice forecast judge past setup suspect) \
	$(addprefix coordination/, group share txn) $(addprefix storage/, compact logcheck logfile producer)) \
	bench/report test/compat/report test/model test/release/docs

# The job of these packages is concurrency. Do not add a package because it has some goroutines: race-rest covers it each
# night, and cluster-short runs the whole broker under the race detector.
CONCURRENT := $(addprefix ./internal/, $(addprefix cluster/, volume member control peers) \
	$(addprefix storage/, seglog partition pidstore) \
	$(addprefix coordination/, statelog coordinator transactor sharestate) protocol/server)

# Many tests wait for timers, so a third package keeps two cores busy. make lint runs vet. With cgo, Pebble compiles a C
# library for zstd unless it gets the tag pebblegozstd. Ottla does not use zstd in Pebble. The tag is in GOFLAGS, so
# that a go command that a test starts needs no other modules than the test itself.
# By default, the race detector maps new shadow memory for each allocation above 64 KiB, and then faults it in.
RACE_OPTIONS := atexit_sleep_ms=0 clear_shadow_mmap_threshold=100000000
RACE = CGO_ENABLED=1 GOFLAGS="$$GOFLAGS -tags=pebblegozstd" GORACE="$(RACE_OPTIONS)" \
	$(GO) test -race -vet=off -p $$(($$(nproc) + 1)) -timeout 1h

race: ## The unit tests of the concurrent packages, under the race detector
	$(RACE) $(CONCURRENT)

# go list fails if a package of SEQUENTIAL does not exist.
race-rest: ## The other unit tests, under the race detector
	omitted=$$($(GO) list $(addprefix ./,$(SEQUENTIAL)) $(CONCURRENT)) && \
		packages=$$($(GO) list -tags pebblegozstd $(WITH_TESTS) ./...) && \
		$(RACE) $$(echo "$$packages" | grep -vxF "$$omitted")

# make race and race-rest leave out the tests that call longtest.Slow.
SLOW_FILES = $(shell grep -rlF longtest.Slow --include='*_test.go' --exclude-dir='.?*' .)
SLOW_NAMES = $(shell awk -F '[^[:alnum:]_]' '/^func /{name = $$2} /longtest.Slow.t/{print name}' $(SLOW_FILES) | paste -sd '|')

# Beside the other long steps, one package may get only a fifth of a core.
race-long: RACE += -timeout 4h
race-long: ## The slow tests that race and race-rest leave out, under the race detector
	SLOW_TESTS=1 $(RACE) -run '^($(SLOW_NAMES))$$' $(filter-out $(CHECKS:%=%/),$(sort $(dir $(SLOW_FILES))))

# STRESS="-base COMMIT" passes flags: see test/tools/stress.
stress: ## Each new or changed test, 20 times, shuffled and under load
	$(GO) run ./test/tools/stress $(STRESS)

# INTERLEAVINGS="-seed 7" passes flags: see test/tools/interleavings.
interleavings: ## Crash tests with goroutines in random orders, for one minute with fixed seeds
	$(GO) run ./test/tools/interleavings $(INTERLEAVINGS)

interleavings-long: ## interleavings for five minutes with new seeds
	LONG_TESTS=1 $(MAKE) interleavings INTERLEAVINGS="$(SEED_FLAG)"

# The search uses all processors, and starts from SEED or from a new seed.
DURATION ?= 10m
COVERED := ./internal/storage/...,./internal/coordination/...,./internal/cluster/...,./internal/migrate/...

histories: ## Random histories across all features, for DURATION, with their coverage and their excuses
	DURATION=$(DURATION) $(GO) test -count 1 -v -vet=off -timeout 0 -coverpkg $(COVERED) -run '^TestSearch$$' ./internal/sim/history

rules: ## Switch off each rule of a cluster and bring back each known fault; a test must fail
	$(GO) run ./test/tools/rules

# It needs Debian's package postgresql.
postgres-test: ## The client of store.log against real PostgreSQL servers
	OTTLA_TEST_POSTGRES=1 $(GO) test -count 1 ./internal/cluster/logdb/postgres
	OTTLA_TEST_POSTGRES=1 $(GO) test -count 1 -run WithPostgres ./internal/node

# The run continues until each fault has been injected, which takes about a minute.
postgres-faults:
	$(TXNCHECK) -store delayed -log postgres -set store.volumes=3 -clients 4 -pause 50ms -for 1s \
		-kill-every 500ms -fault db-lagging,db-flapping,db-change,crash-sync

# Both parts mostly wait, so they run at the same time.
postgres: build ## postgres-test, and a cluster whose database fails
	$(MAKE) --jobs=2 --keep-going postgres-test postgres-faults

postgres-long: ## postgres with all faults, at level 2, and with a broker that dies together with the primary
	LONG_TESTS=1 $(MAKE) postgres-test
	$(MAKE) cluster STORE=delayed LOG=postgres CLUSTERTIME=$(call soak,120) CLUSTER="-fault all $(SEED_FLAG)"
	@# At level 2, the volumes wait for the database.
	$(TXNCHECK) -store delayed -log postgres -level 2 -set store.volumes=3 -clients 4 -pause 50ms \
		-for 1s -kill-every 1s -fault database,kill,terminate $(SEED_FLAG)
	@# A broker dies together with the primary. Each second of -for is about two rounds.
	$(TXNCHECK) -store delayed -log postgres -set store.volumes=3 -clients 4 -pause 50ms \
		-for $(call soak,5)s -kill-every 500ms -fault crash-sync,crash-async,crash-wrong $(SEED_FLAG)

LINT_RULES = $(GO) test ./internal/lint

lint: ## go vet, gofmt, and the rules for the code and the manual
	$(GO) vet -tags e2e ./... $(call programs,-tags e2e)
	@# Some tests download the source of other projects into .cache.
	@! find . -name .cache -prune -o -name '*.go' -exec gofmt -l {} + | grep .
	$(LINT_RULES)

# It checks the code that is newer than GOLANGCI_SINCE, including tests. Git takes an older file for new once it has
# moved and changed enough, so those are excluded by name.
GOLANGCI_SINCE = $(shell $(GO) run ./test/harness/version 0.1)

# Each clone has its own cache. Cached findings keep the paths of their clone, and --new-from-rev drops those of another.
golangci: export GOLANGCI_LINT_CACHE = $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/ottla/golangci$(CURDIR)
golangci: ## golangci-lint on the code that is newer than version 0.1
	@git cat-file -e $(GOLANGCI_SINCE)^{commit} || git fetch --quiet --unshallow
	@mkdir -p bin/.cache
	@sed '/^#/d; s/.*/      - ^&$$/' internal/lint/testdata/older-files.txt | \
		sed '/^    paths:/r /dev/stdin' .golangci.yml >bin/.cache/golangci.yml
	bash scripts/tool.sh github.com/golangci/golangci-lint/v2/cmd/golangci-lint 2.16.0 run \
		--config bin/.cache/golangci.yml --new-from-rev $(GOLANGCI_SINCE) ./... $(call programs,-tags e2e)

actionlint: ## actionlint on GitHub's workflows
	bash scripts/tool.sh github.com/rhysd/actionlint/cmd/actionlint 1.7.12 .github/workflows/*.yml

lint-all: lint actionlint ## lint, actionlint and golangci
	$(if $(CI),bash scripts/in-fixed-path.sh) $(MAKE) golangci

# It downloads Go's database of vulnerabilities.
govulncheck: ## Known vulnerabilities in the dependencies
	$(GO) run golang.org/x/vuln/cmd/govulncheck@latest ./...

fuzz: ## Fuzzing of decoders and state machines
	GO=$(GO) bash scripts/fuzz.sh $(FUZZTIME)

compat: build ## Real clients and Kafka's tools against one broker
	bash test/compat/run.sh bin/ottla

clients: ## compat, and Kafka Streams under kills
	$(MAKE) compat
	$(E2E) ./test/e2e/streams short

clients-long: build ## compat with all readers and logins of each client, transactions under kills, and a storm
	LONG_TESTS=1 bash test/compat/run.sh bin/ottla

scripts-long: build ## All cases of compat for Kafka's scripts
	LONG_TESTS=1 bash test/compat/run.sh bin/ottla -parts tools

streams-long: build ## Kafka Streams on one broker, on a cluster, during a migration, and while a broker is replaced
	$(E2E) ./test/e2e/streams single cluster migrate replace

streams-suite: build ## Apache Kafka's own integration tests of Streams and of kafka-streams-groups.sh
	test/compat/suites/run.sh bin/ottla streams

lag-long: build ## The lag of groups and their alerts with a real Prometheus, through a restart and a takeover
	$(E2E) ./test/e2e/lag single cluster

random: ## Ottla and Apache Kafka respond alike to random requests, and have the same APIs and keys
	$(ONE_TEST) ./test/protocol/reference TestKeysAndVersions -kafka 4.4.0
	$(ONE_TEST) ./test/protocol/conformance TestRandomAgainstKafka -random 300
	$(ONE_TEST) ./test/protocol/conformance TestRandomSharesAgainstKafka -random 30
	$(ONE_TEST) ./test/protocol/conformance TestRandomStreamsAgainstKafka -random 30

# See the script for THROUGH, SUITES and BROKER_SETTINGS.
compat-cluster: build ## The single broker's suites through each broker of a cluster
	bash test/compat/through.sh bin/ottla

# STORE=s3 uses a local S3 server, and STORE=delayed one with the latency of S3. STORE=gcs and STORE=azure use emulators
# behind a proxy that injects faults. GROW= keeps one volume. LOG=postgres adds the database and its faults. CLUSTER
# passes flags: see test/cluster/txncheck.
cluster: build ## Transactions on three brokers that grow to six volumes under faults, for CLUSTERTIME seconds
	$(TXNCHECK) -store $(STORE) -log=$(LOG) -others -grow=$(GROW) -partitions 6 -pause 50ms -values 1000000 \
		-for $(CLUSTERTIME)s -kill-every 4s $(CLUSTER)

# The detector writes its reports to files, so that none is lost when a broker is killed.
cluster-race:
	CGO_ENABLED=1 $(GO) build -race -tags pebblegozstd -ldflags "-s -w" -o bin/.cache/ottla-race ./cmd/ottla
	@rm -f bin/.cache/race-report.*
	GORACE="$(RACE_OPTIONS) log_path=$(CURDIR)/bin/.cache/race-report" \
		$(GO) run ./test/cluster/txncheck -ottla bin/.cache/ottla-race -store s3 -grow=3,6 -partitions 6 -pause 50ms \
		-for 40s -clients 4 -seed 1 -kill-every 1s -fault kill,stop,terminate,drain,cut-peers,cut-store; \
		code=$$?; ! find bin/.cache -maxdepth 1 -name 'race-report.*' -exec cat {} + | grep . && exit $$code

cluster-short: ## The contract test on S3, a cluster under faults and the race detector, and the memory of an idle broker
	$(GO) run ./test/harness/run with-store s3 $(ONE_TEST) ./internal/cluster/objects TestServer
	$(MAKE) cluster-race
	$(MAKE) performance PERFORMANCE=idle

cluster-long: ## cluster on three kinds of store and with all faults, the loss of a preferred rack, and a frozen broker
	@# Transactions outlive a takeover with this timeout, so an error that ends a producer is wrong even then.
	$(MAKE) cluster STORE=dir CLUSTERTIME=$(call soak,120) CLUSTER="-transaction-timeout 20s $(SEED_FLAG)"
	@# A soak has time for only some of the faults. With -fault all, it continues until each has been injected.
	$(MAKE) cluster STORE=s3 CLUSTERTIME=$(call soak,120) CLUSTER="-fault all $(SEED_FLAG)"
	$(MAKE) cluster STORE=delayed CLUSTERTIME=$(call soak,60) GROW= CLUSTER="$(SEED_FLAG)"
	$(GO) run ./test/cluster/racks
	$(GO) run ./test/cluster/frozen

stores: build ## The contract test, the probe, an import and the cost of a commit on emulators of Google and Azure
	for store in gcs azure; do \
		$(GO) run ./test/harness/run with-store $$store $(ONE_TEST) ./internal/cluster/objects TestServer || exit; done
	$(GO) run ./test/cluster/stores probe import cost

stores-short: build ## The contract test on the emulator of Azure
	$(GO) run ./test/harness/run with-store azure $(ONE_TEST) ./internal/cluster/objects TestServer

stores-long: ## stores, and cluster on both emulators
	$(MAKE) stores
	$(MAKE) cluster STORE=gcs CLUSTERTIME=$(call soak,120) CLUSTER="$(SEED_FLAG)"
	$(MAKE) cluster STORE=azure CLUSTERTIME=$(call soak,120) CLUSTER="$(SEED_FLAG)"

# STORE, GROW and CLUSTER are as for make cluster.
SHARECHECK = bin/.cache/sharecheck -ottla bin/ottla -for $(QUEUESTIME)s $(SEED_FLAG)

queues: build ## Share groups under faults, on one broker and on a growing cluster
	$(GO) build -o bin/.cache/sharecheck ./test/cluster/sharecheck
	$(MAKE) --jobs=2 --output-sync queues-single queues-cluster

queues-single:
	$(SHARECHECK) -kill-every 6s

queues-cluster:
	$(SHARECHECK) -kill-every 3s -store $(STORE) -grow=$(GROW) -partitions 6 $(CLUSTER)

queues-long: ## queues on S3, brokers with planted mistakes, and the memory for 100,000 single-use groups
	$(MAKE) queues STORE=s3 QUEUESTIME=$(call soak,120)
	$(GO) run ./test/cluster/sharecheck -mistakes -for 40s -kill-every 5s
	$(GO) run ./test/cluster/sharecheck -ottla bin/ottla -once 100000

# MIGRATE selects parts of the long run: see test/e2e/migrate.
MIGRATE ?= kafka queues running cluster restore-cluster standby-cluster mishaps kafka-2.3 kafka-2.6 kafka-2.8 kafka-3.9

migrate: build ## Migration, restore and standby under load and faults
	$(E2E) ./test/e2e/migrate compare-views check-deliveries ottla restore standby

migrate-long: build ## Migration from several versions of Kafka, and with clusters
	$(E2E) ./test/e2e/migrate $(MIGRATE)

mirrormaker: build ## The recipes for MirrorMaker, and the survey of two versions of Kafka
	$(GO) run ./test/e2e/mirrormaker
	$(ONE_TEST) ./internal/migrate TestSource -kafka 2.8.2
	$(ONE_TEST) ./internal/migrate TestSource -kafka 4.4.0

# REGISTRY selects parts: see test/e2e/registry.
REGISTRY ?= clients failover

registry: build ## The schema registry with real serializers, and under kills
	$(E2E) ./test/e2e/registry $(REGISTRY)

registry-long: ## The schema registry: the rules of Avro, Protobuf's indexes, its memory, and more kills
	$(MAKE) registry REGISTRY="-for $(call soak,30)s avro indexes memory failover"

# LOGINS=-kafka makes Apache Kafka the server.
logins: build ## Logins with the same files for Kafka's tools and Ottla's, and tokens that expire
	$(E2E) ./test/e2e/logins $(LOGINS)

logins-long: ## logins with Apache Kafka as the server
	$(MAKE) logins LOGINS=-kafka

# The store has the latency of S3, and the default sections need up to 60 GB of disk. PERFORMANCE="latency" or
# PERFORMANCE="-partitions 1000 upload" runs others: see go run ./bench --help.
PERFORMANCE ?= takeover cache upload

performance: build ## Limits on the cost of takeovers, the local copy and uploads
	$(GO) run ./bench --sections reach $(PERFORMANCE)

# One miss must not hide the limits after it, so the failures are collected and reported at the end.
FAILED_LIMITS := bin/failed-limits.txt
check-limits = $(MAKE) performance PERFORMANCE="$(1)" || echo 'FAILED: make performance PERFORMANCE="$(1)"' >>$(FAILED_LIMITS)

performance-long: ## Limits on scaling, splits, transactions, latency, takeovers, uploads, memory, metrics and quiet clients
	@mkdir -p bin && : >$(FAILED_LIMITS)
	$(call check-limits,scale split transaction producers)
	$(call check-limits,quiet/single)
	$(call check-limits,-mib 1536 cache)
	$(call check-limits,metrics)
	@# Neither a database nor a bucket shares the broker's disk.
	$(call check-limits,-store-dir /dev/shm -local-dir /dev/shm steady)
	$(call check-limits,-store-dir /dev/shm takeover/small)
	$(call check-limits,-store-dir /dev/shm -mib 1024 takeover/large takeover/segments upload)
	$(call check-limits,-log postgres -store-dir /dev/shm -mib 3072 upload)
	$(call check-limits,-log postgres -store-dir /dev/shm takeover/small memory/512)
	$(call check-limits,-store-dir /dev/shm memory/512 memory/disk)
ifneq ($(SOAK),1)
	@# These have the published sizes.
	$(call check-limits,cache)
	$(call check-limits,-store-dir /dev/shm takeover/large takeover/segments upload memory/1024)
	$(call check-limits,-log postgres -store-dir /dev/shm upload memory/1024)
endif
	@# With less data, the table could not exceed its 2 GB. With more in flight, the commits would bypass it.
	$(call check-limits,-log postgres -store-dir /dev/shm -mib 3072 -producers 4 -request-kib 128 upload)
	@cat $(FAILED_LIMITS) && test ! -s $(FAILED_LIMITS)

# It measures times, so it needs an idle machine. QUOTAS selects parts: see test/e2e/quotas/run.sh.
QUOTAS ?= rates leak compare memory

quotas-long: build ## Quotas with real clients, beside Apache Kafka
	code=0; for part in $(QUOTAS); do bash test/e2e/quotas/run.sh bin/ottla $$part || code=1; done; exit $$code

# It writes docs/reference/compatibility.md.
compat-all: build ## compat with slow clients, whole systems and the suites of other projects
	bash test/compat/run.sh --all bin/ottla

investigate: build ## storm, investigate and autopsy against six versions of Kafka, and against Ottla
	bash test/investigate/run.sh $(INVESTIGATE) bin/ottla

# The published rows take 40 minutes, and BENCH="--sections quiet --save" 13 more. BENCH="--sections rest" measures the
# other rows.
bench: ## Benchmarks of one broker beside Apache Kafka
	$(GO) run ./bench $(BENCH)

# It measures default clients with a bucket alone, and with the log in PostgreSQL. It takes 10 to 30 minutes.
bench-cluster: ## Benchmarks of three brokers beside Apache Kafka
	$(GO) run ./bench --sections cluster $(BENCH)

# It takes about ten minutes, and 5 GB of disk.
bench-100m: ## A benchmark with 100 million single-use producers
	$(GO) run ./bench --sections 100m

microbench: ## Time and allocations of single functions
	$(GO) test -run '^$$' -bench . -benchmem ./internal/...

docs: ## Generate the references of the keys, the metrics and the commands
	$(GO) generate ./internal/node/config ./internal/base/metrics ./internal/cli ./deploy

docs-test: build ## Every command in README.md and the manual
	$(GO) run ./test/release/docs

# It builds them twice, and compares the results.
release: ## Build binaries, packages, images, checksums and bills of materials in dist/
	bash scripts/release.sh --verify

# It needs root, on Debian.
release-test: ## The packages and the images, installed and started, and the use of a Git URL
	bash scripts/package-test.sh
	bash scripts/git-url-test.sh

package-test: ## The Debian package, installed and started
	bash scripts/package-test.sh deb

# It also checks that the version that ottla check names opens the data.
formats: build ## The data of each released version opens in this one
	$(GO) run ./test/release/formats $(FORMATS)

formats-long: formats ## formats; as a step of CI, that has only the first and the last release

# It starts from the last released version, and ends at level 3 with six volumes.
upgrade-test: build ## A rolling upgrade and a rollback of a cluster under transactions
	$(GO) run ./test/cluster/upgrade

console: build ## A walk through the console in Chromium
	$(GO) run ./test/e2e/console
	$(GO) run ./test/e2e/console -sso

console-long: ## console, also on Apache Kafka
	LONG_TESTS=1 $(MAKE) console

deploy-test: build ## The alert rules, dashboards, chart, manifests and gate in deploy/
	bash deploy/test.sh

deploy-test-long: ## All cases of the chart against an API server, and the alerts at each sample of their days
	bash deploy/test.sh days
	LONG_TESTS=1 bash deploy/test/run.sh

manifest: ## Generate deploy/kubernetes/broker.yml from the chart
	bash deploy/test/run.sh -run TestManifestIsFresh -update

# It needs root.
deployed: build ## The images, the Compose files and the chart's pods, started in namespaces
	$(GO) run ./test/release/deployed/compose
	test/release/deployed/helm.sh version --short
	$(GO) run ./test/release/deployed/pods -helm test/release/deployed/helm.sh

deployed-long: ## deployed with all its cases
	LONG_TESTS=1 $(MAKE) deployed

# Former names, which keep working. Do not use them in the repository.
orders: interleavings
reach: performance
through: compat-cluster
INTERLEAVINGS ?= $(ORDERS)
ifneq ($(origin REACH),undefined)
PERFORMANCE = $(REACH)
endif
