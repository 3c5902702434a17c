# Everything here is a shorthand; README.md names the two commands that matter.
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

.PHONY: build test test-long race race-long stress orders rules lint golangci fuzz compat compat-all through investigate cluster reach bench bench-100m microbench docs docs-test release release-test deploy-test manifest actionlint govulncheck console package-test formats upgrade-test

# One check may build the binary while others use it. Go replaces it atomically only within one file system.
build:
	@mkdir -p bin/.tmp
	GOTMPDIR=$(CURDIR)/bin/.tmp $(GO) build -ldflags "-s -w -X ottla/internal/cli.Version=$(VERSION) -X ottla/internal/cli.Commit=$(COMMIT)" -o bin/ottla ./cmd/ottla

test:
	$(GO) test ./...

# The tests of the programs that only test or measure. They have the build tag checks, so that `go test ./...` does not
# link a binary for each.
.PHONY: checks
CHECKS = $(sort $(dir $(shell grep -rlE '^//go:build .*\<checks\>' --include='*_test.go' --exclude-dir='.?*' .)))

checks:
	$(GO) test -tags checks -vet=off $(CHECKS)

# All histories of the crash loops and the like, of which `make test` goes through a part.
test-long:
	LONG_TESTS=1 $(GO) test -tags checks -vet=off -timeout 2h ./...

# Packages without any concurrency are left out: it makes their tests ten times as slow, and could find nothing.
SEQUENTIAL := test/docs test/model $(addprefix internal/, lint node/config console/match base/phrase base/clients \
	$(addprefix investigate/, autopsy clientlog diagnose evidence explain logline report) \
	$(addprefix coordination/, group share txn) $(addprefix storage/, compact logcheck logfile producer)) \
	bench/report test/compat/report

# Many tests wait for timers, so a third package keeps two cores busy. make lint runs vet. With cgo, Pebble compiles a C
# library for zstd unless it gets the tag pebblegozstd. Ottla does not use zstd in Pebble.
RACE = CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(GO) test -race -vet=off -p $$(($$(nproc) + 1)) -timeout 1h

# go list fails if a package of SEQUENTIAL does not exist.
race:
	sequential=$$($(GO) list $(addprefix ./,$(SEQUENTIAL))) && \
		packages=$$($(GO) list -tags pebblegozstd -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./...) && \
		$(RACE) -tags pebblegozstd $$(echo "$$packages" | grep -vxF "$$sequential")

# The tests that make race leaves out: those that call longtest.Slow, and those of make checks.
SLOW_FILES = $(shell grep -rlF longtest.Slow --include='*_test.go' --exclude-dir='.?*' .)
SLOW_NAMES = $(shell awk -F '[^[:alnum:]_]' '/^func /{name = $$2} /longtest.Slow.t/{print name}' $(SLOW_FILES) | paste -sd '|')

race-long:
	SLOW_TESTS=1 $(RACE) -tags pebblegozstd -run '^($(SLOW_NAMES))$$' $(filter-out $(CHECKS),$(sort $(dir $(SLOW_FILES))))
	SLOW_TESTS=1 $(RACE) -tags pebblegozstd,checks $(filter-out $(SEQUENTIAL:%=./%/),$(CHECKS))

# Each new or changed test, 20 times, shuffled, beside a processor load. STRESS="-base COMMIT" and others: see test/stress.
stress:
	$(GO) run ./test/stress $(STRESS)

# The tests under crashes and faults with goroutines in random orders: one minute with fixed seeds, or ten with new ones if LONG_TESTS=1. ORDERS="-seed 7" and others: see test/orders.
orders:
	$(GO) run ./test/orders $(ORDERS)

# Searches the random histories of internal/sim on all processors for DURATION, from SEED or from a new seed.
.PHONY: histories
DURATION ?= 10m

histories:
	DURATION=$(DURATION) $(GO) test -count 1 -v -timeout 0 -run '^TestSearch$$' ./internal/sim

# Switches off each rule of several volumes and of the log in a database, and requires a test to show the damage. Then
# brings back known faults, and requires the random histories to find each.
rules:
	$(GO) run ./test/rules

# The log's database against real servers from Debian's package postgresql.
.PHONY: postgres-test
postgres-test:
	OTTLA_TEST_POSTGRES=1 $(GO) test -count 1 ./internal/cluster/logdb/postgres
	OTTLA_TEST_POSTGRES=1 $(GO) test -count 1 -run WithPostgres ./internal/node

lint:
	$(GO) vet -tags checks ./...
	@# Some tests download the source of other projects into .cache.
	@! find . -name .cache -prune -o -name '*.go' -exec gofmt -l {} + | grep .
	$(GO) test ./internal/lint

# It checks the code that is newer than GOLANGCI_SINCE, including tests. Git takes an older file for new once it has
# moved and changed enough, so those are excluded by name.
GOLANGCI_SINCE = $(shell $(GO) run ./test/harness/version 0.1)

# Each clone has its own cache. Cached findings keep the paths of their clone, and --new-from-rev drops those of another.
golangci: export GOLANGCI_LINT_CACHE = $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/ottla/golangci$(CURDIR)
golangci:
	@git cat-file -e $(GOLANGCI_SINCE)^{commit} || git fetch --quiet --unshallow
	@mkdir -p bin/.cache
	@sed '/^#/d; s/.*/      - ^&$$/' internal/lint/testdata/older-files.txt | \
		sed '/^    paths:/r /dev/stdin' .golangci.yml >bin/.cache/golangci.yml
	bash scripts/tool.sh github.com/golangci/golangci-lint/v2/cmd/golangci-lint 2.12.2 run \
		--config bin/.cache/golangci.yml --new-from-rev $(GOLANGCI_SINCE)

actionlint:
	bash scripts/tool.sh github.com/rhysd/actionlint/cmd/actionlint 1.7.7 .github/workflows/*.yml

# It downloads Go's database of vulnerabilities.
govulncheck:
	$(GO) run golang.org/x/vuln/cmd/govulncheck@latest ./...

fuzz:
	GO=$(GO) bash scripts/fuzz.sh $(FUZZTIME)

# Other people's clients and tools against the built binary.
compat: build
	bash test/compat/run.sh bin/ottla

# The suites of a single broker, through each broker of a cluster. See the script for THROUGH, SUITES and BROKER_SETTINGS.
through: build
	bash test/compat/through.sh bin/ottla

# Three brokers that share a store, and grow to six volumes under faults for some minutes. STORE=s3 uses a local S3 server,
# and STORE=delayed one with the latency of S3. STORE=gcs and STORE=azure use emulators behind a proxy that injects faults.
# GROW= keeps one volume. LOG=postgres adds the database and its faults.
cluster: build
	$(GO) run ./test/txncheck -ottla bin/ottla -store $(STORE) -log=$(LOG) -others -grow=$(GROW) -partitions 6 -pause 50ms -values 1000000 \
		-for $(CLUSTERTIME)s -kill-every 4s $(CLUSTER)

# The emulators of Google and Azure: the contract test, the probe and an import from S3 under faults, and the cost of a commit.
.PHONY: stores
stores: build
	for store in gcs azure; do \
		$(GO) run ./test/harness/run with-store $$store bash scripts/one-test.sh ./internal/cluster/objects TestServer || exit; done
	$(GO) run ./test/cluster/stores probe import cost

# Share groups under faults, on one broker and on a growing cluster at the same time. STORE, GROW and CLUSTER are as above.
.PHONY: queues queues-single queues-cluster
SHARECHECK = bin/.cache/sharecheck -ottla bin/ottla -for $(QUEUESTIME)s $(if $(SEED),-seed $(SEED))

queues: build
	$(GO) build -o bin/.cache/sharecheck ./test/sharecheck
	$(MAKE) --jobs=2 --output-sync --no-print-directory queues-single queues-cluster

queues-single:
	$(SHARECHECK) -kill-every 6s

queues-cluster:
	$(SHARECHECK) -kill-every 3s -store $(STORE) -grow=$(GROW) -partitions 6 $(CLUSTER)

# ottla migrate under load and faults. MIGRATE selects parts of the long run: see test/migrate.
.PHONY: migrate migrate-long
MIGRATE ?= kafka queues running cluster restore-cluster standby-cluster mishaps kafka-2.3 kafka-2.6 kafka-2.8 kafka-3.9

migrate: build
	$(GO) run ./test/migrate ottla restore standby

migrate-long: build
	$(GO) run ./test/migrate $(MIGRATE)

# The schema registry against other people's clients, and under kills. REGISTRY selects parts: see test/registry.
.PHONY: registry
REGISTRY ?= clients failover

registry: build
	$(GO) run ./test/registry $(REGISTRY)

# The same properties files for Kafka's tools and Ottla's, and tokens that expire. LOGINS=-kafka makes Apache Kafka the server.
.PHONY: logins
logins: build
	$(GO) run ./test/logins $(LOGINS)

# Takeovers, the size of the local copy and uploads on a store with the latency of S3; fails if a limit is missed. It needs
# up to 60 GB of disk. REACH="latency" or REACH="-partitions 1000 upload" runs others: see go run ./bench --help.
REACH ?= takeover cache upload

reach: build
	$(GO) run ./bench --sections reach $(REACH)

# Also what is slow to install, whole systems, and test suites of others; writes docs/reference/compatibility.md.
compat-all: build
	bash test/compat/run.sh --all bin/ottla

# The storm, the investigation and the autopsy against Apache Kafka of six versions and against Ottla.
investigate: build
	bash test/investigate/run.sh $(INVESTIGATE) bin/ottla

# Side by side with Apache Kafka: the published rows of one broker, in 25 minutes. BENCH="--sections rest" measures the other rows.
bench:
	$(GO) run ./bench $(BENCH)

# Default clients on three brokers: a bucket alone, the log in PostgreSQL, and Apache Kafka. 10 to 30 minutes.
.PHONY: bench-cluster
bench-cluster:
	$(GO) run ./bench --sections cluster $(BENCH)

# 100 million single-use producers into Ottla alone: about ten minutes, 5 GB of disk.
bench-100m:
	$(GO) run ./bench --sections 100m

microbench:
	$(GO) test -run '^$$' -bench . -benchmem ./internal/...

# Generates configuration.md, metrics.md and commands.md in docs/reference, from the keys, the metrics and the commands.
docs:
	$(GO) generate -tags checks ./internal/node/config ./internal/base/metrics ./internal/cli ./deploy

# Every command in README.md and the manual.
docs-test: build
	$(GO) run ./test/docs

# Static stripped binaries, packages, images, checksums and bills of materials in dist/; built twice and compared.
release:
	bash scripts/release.sh --verify

# Packages and image, installed and started (as root, on Debian); and what a Git URL gives.
release-test:
	bash scripts/package-test.sh
	bash scripts/git-url-test.sh

# The Debian package alone.
package-test:
	bash scripts/package-test.sh deb

# What each released version has stored opens in this one, and the version that ottla check names opens the data.
formats: build
	$(GO) run ./test/formats

# A rolling upgrade of a cluster from the last released version, back, and on to level 3 and six volumes, under transactions.
upgrade-test: build
	$(GO) run ./test/cluster/upgrade

# A walk through the console in Chromium. LONG_TESTS=1 adds the console for Apache Kafka.
console: build
	$(GO) run ./test/console

# Alert rules, dashboard, manifests and the gate that are shipped.
deploy-test: build
	bash deploy/test.sh

# Generates deploy/kubernetes/broker.yml from the chart.
manifest:
	bash deploy/test/run.sh -run TestManifestIsFresh -update

# The images, the Compose files and the chart's pods, started in namespaces. It needs root.
.PHONY: deployed deployed-long
deployed-long: export LONG_TESTS = 1
deployed deployed-long: build
	$(GO) run ./test/deployed/compose
	test/deployed/helm.sh version --short
	$(GO) run ./test/deployed/pods -helm test/deployed/helm.sh
