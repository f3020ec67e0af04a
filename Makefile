# `make` alone lists the targets. CI (.ci/run) runs the same ones.

# The changelog's newest heading is the version of a release. An untagged build adds its commit.
HASH     := \#
RELEASE  := $(shell sed -n 's/^$(HASH)$(HASH) \([0-9][0-9.]*\).*/\1/p' CHANGELOG.md | head -n 1)
GIT_TAG  := $(shell git describe --tags --exact-match --match 'v[0-9]*' 2>/dev/null)
COMMIT   := $(shell git log -1 --abbrev=8 --format=+git%cd.%h --date=format:%Y%m%d 2>/dev/null)
DIRTY    := $(if $(shell git status --porcelain --untracked-files=no 2>/dev/null),.dirty)
VERSION  ?= $(or $(GIT_TAG:v%=%),$(RELEASE)$(COMMIT))$(DIRTY)
LDFLAGS  := $(if $(DEBUG),,-w) -X main.version=$(VERSION)
FUZZTIME ?= 30s
RACE     ?= ./...
SEEDS    ?= 2000
FROM     ?= 1
MUTANTS  ?=

# Three settings shorten the build and cost nothing at run time. pebblegozstd leaves out Pebble's C
# zstd, which the state does not use. DWARF is only for debuggers, not for stack traces or profiles:
# DEBUG=1 includes it. The compiler and the linker collect garbage only near their memory limit.
TAGS      := pebblegozstd
ALL_TIERS := -tags $(TAGS),integration,e2e
NO_DWARF  := $(if $(DEBUG),,-gcflags=all=-dwarf=false -ldflags=-w)
RARE_GC   := '-toolexec=env GOGC=off GOMEMLIMIT=1GiB'
BUILD     := go build
# Static binaries, as in the packages. cgo makes them no faster.
export CGO_ENABLED ?= 0
export GOFLAGS := -trimpath -buildvcs=false -tags=$(TAGS) $(NO_DWARF) $(RARE_GC)

.PHONY: help build demo torture test race sim mutants lint fuzz bench faults-report clean

help: ## list the targets
	@awk -f tools/help.awk $(MAKEFILE_LIST) tools/bench/Makefile

build: ## bin/repld, bin/replctl, bin/repld-address and bin/repld-torture
	$(BUILD) -ldflags '$(LDFLAGS)' -o bin/ ./cmd/repld ./cmd/replctl ./cmd/repld-address ./cmd/repld-torture

.PHONY: cross
cross: ## cross-compile into bin/OS-ARCH/: everything for Linux arm64, repld and replctl for macOS, replctl for Windows
	GOOS=linux   GOARCH=arm64 $(CROSS) -o bin/linux-arm64/ ./client ./cmd/...
	GOOS=darwin  GOARCH=arm64 $(CROSS) -o bin/darwin-arm64/ ./client ./server ./cmd/replctl ./cmd/repld
	GOOS=windows GOARCH=amd64 $(CROSS) -o bin/windows-amd64/ ./client ./cmd/replctl

CROSS = CGO_ENABLED=0 $(BUILD) $(CROSSFLAGS) -ldflags '$(LDFLAGS)'

# The default on macOS takes half of the 103 bytes that the path of a test's socket may have.
ifeq ($(shell uname),Darwin)
export TMPDIR := /tmp
endif

.PHONY: vet-macos test-portable
vet-macos: ## go vet for macOS of what make build, make demo and make test compile
	GOOS=darwin GOARCH=arm64 go vet $(CROSSFLAGS) ./...
	GOOS=darwin GOARCH=arm64 go vet $(CROSSFLAGS) $(ALL_TIERS) ./test/demo

# The tag portable selects the code for other systems. Any target takes it in TAGS.
PORTABLE := -tags $(TAGS),integration,e2e,portable

test-portable: ## run the code for macOS on Linux: clients that block and close, repld dev and the demo
	$(BUILD) $(PORTABLE) -o bin/portable/ ./cmd/repld ./cmd/replctl
	DEMO=1 REPLD_BIN=$(CURDIR)/bin/portable go test $(PORTABLE) -vet=off -count 1 \
	  -run 'FailoverDemo|QuickStart|ClosedWorker|CloseNotify|WithItsClient|AfterLeaving|Presence|PipelineIsSent' \
	  ./test/demo ./test/e2e ./internal/redis/server ./internal/redis/conn

.PHONY: test-arm64
test-arm64: ## tier 1, the demo and the golden data on an emulated arm64 machine (needs root and QEMU; PKG=./wal for some)
	TAGS=$(TAGS) test/arm64/run.sh bin/tools/arm64 $(PKG)

PREFIX ?= /usr/local

.PHONY: install
install: build ## binaries, manual pages, completion and the systemd units (PREFIX=/usr/local, DESTDIR=)
	install -D -t $(DESTDIR)$(PREFIX)/bin bin/repld bin/replctl bin/repld-address bin/repld-torture
	install -d $(addprefix $(DESTDIR)$(PREFIX)/, lib/systemd/system share/man/man8 share/bash-completion/completions share/zsh/site-functions share/fish/vendor_completions.d)
	@for unit in repld repld-restart repld-address repld-agent@; do sed 's,/usr/local/bin,$(PREFIX)/bin,g' deploy/$$unit.service > $(DESTDIR)$(PREFIX)/lib/systemd/system/$$unit.service; done
	@cd $(DESTDIR)$(PREFIX)/lib/systemd/system; for unit in repld repld-restart; do sed -f $(CURDIR)/deploy/instance.sed $$unit.service > $$unit@.service; done
	@set -e; cd $(DESTDIR)$(PREFIX)/share; for b in repld replctl; do \
	  $(CURDIR)/bin/$$b man > man/man8/$$b.8; \
	  $(CURDIR)/bin/$$b completion bash > bash-completion/completions/$$b; \
	  $(CURDIR)/bin/$$b completion zsh > zsh/site-functions/_$$b; \
	  $(CURDIR)/bin/$$b completion fish > fish/vendor_completions.d/$$b.fish; \
	done

# A build tool, not a dependency of the product.
NFPM := go run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
PACKAGE_VERSION ?= $(VERSION)
# The time of all files in a package: that of the commit, which git archive also gives its files.
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || date -r CHANGELOG.md +%s)

.PHONY: packages
packages: licenses ## bin/*.deb and bin/*.rpm: static binaries, user, directories, units, manual pages, completion, licenses
	@rm -rf bin/root bin/*.deb bin/*.rpm
	CGO_ENABLED=0 $(MAKE) install DESTDIR=$(CURDIR)/bin/root PREFIX=/usr LDFLAGS='-s -w -X main.version=$(PACKAGE_VERSION)'
	@mkdir -p bin/root/usr/share/licenses && cp -R bin/licenses bin/root/usr/share/licenses/repld
	ARCH=$$(go env GOARCH) PACKAGE_VERSION=$(PACKAGE_VERSION) SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) deploy/package/build.sh $(NFPM)

# A demonstration is a test that prints its steps. Its summary stays the last line of the output.
define run_demo
@go test $(ALL_TIERS) -vet=off -c -o bin/demo.test ./test/demo
@DEMO=1 REPLD_BIN=bin bash -o pipefail -c 'bin/demo.test -test.run $(1) -test.timeout 5m | grep --line-buffered -vx PASS'
endef

demo: build ## kill and freeze the active of three real nodes without data loss (under a minute)
	$(call run_demo,TestFailoverDemo)

# Minimum fault counts for a two-minute CI run; NIGHTLY=1 requires five times as many.
TORTURE_BUDGET := $(if $(NIGHTLY),12m,2m)
TORTURE_LEAST  := $(if $(NIGHTLY),-min-kills 300 -min-cuts 150,-min-kills 60 -min-cuts 30)

torture: build ## check that kills, freezes, power cuts, partitions and overload lose no acknowledged write (TORTURE='-scenarios kill')
	@$(BUILD) -tags $(TAGS),failpoints -ldflags '$(LDFLAGS)' -o bin/repld-failpoints ./cmd/repld && $(BUILD) -o bin/ ./tools/s3store
	@bin/repld-torture -bin bin -failpoints bin/repld-failpoints $(or $(TORTURE),-budget $(TORTURE_BUDGET) $(TORTURE_LEAST))

.PHONY: torture-jobs
torture-jobs: ## asynq, BullMQ, Celery, Laravel and Sidekiq across kill -9 and switchovers, also beside the last release: no acknowledged job is lost (ROUNDS=5); through agents, each runs once (FAULTS=100, needs root)
	CI=true go test $(ALL_TIERS) -count $(or $(ROUNDS),5) -timeout 1h -v ./test/clients -run '$(or $(value RUN),TestJobQueues)'
	$(if $(value RUN),,CI=true AGENT_FAULTS=$(or $(FAULTS),100) go test $(ALL_TIERS) -count 1 -timeout 2h -v ./test/clients -run TestAgentsRunEachJobOnce)

.PHONY: demo-timetravel
demo-timetravel: build ## undo an accidental DEL of 10,000 out of 1 M keys under load (under 90 s)
	$(call run_demo,TestTimeTravelDemo)

.PHONY: demo-groups
demo-groups: ## two groups active on two machines; one is killed, returns, and takes its group back
	@mkdir -p bin && go test $(ALL_TIERS) -c -o bin/whole.test ./test/e2e
	@cd test/e2e && ../../bin/whole.test -test.run 'TestActiveActive$$' -test.v >../../bin/demo-groups.txt || { cat ../../bin/demo-groups.txt; exit 1; }
	@sed -E '/^(=== |--- |PASS)/d; s/[a-z_]+\.go:[0-9]+: //' bin/demo-groups.txt

.PHONY: demo-scale
demo-scale: ## spread four shards from three nodes to four while 16 clients write, and kill an active
	@mkdir -p bin && go test $(ALL_TIERS) -c -o bin/whole.test ./test/e2e
	@cd test/e2e && DEMO_SCALE=1 bash -o pipefail -c '../../bin/whole.test -test.run TestScaleDemo | grep --line-buffered -vx PASS'

.PHONY: demo-reshard
demo-reshard: build ## turn one shard into four while 16 clients write, and kill an active of each cluster
	$(call run_demo,TestReshardDemo)

.PHONY: demo-disaster
demo-disaster: build ## destroy all machines and restore them for an unchanged application, with one shard and with three
	$(call run_demo,TestDisasterDemo)

.PHONY: demo-move
demo-move: ## migrate 1 M keys from Redis and back while 16 clients write (needs redis-server)
	@mkdir -p bin && go test $(ALL_TIERS) -c -o bin/moving.test ./test/migration
	@CI=true KEYS=$(or $(KEYS),1000000) bin/moving.test -test.run 'TestMove$$' -test.v -test.timeout 30m

# SHORT=1 selects the form of tiers 2 and 3 that every change must pass.
# The three tiers of tests: see CONTRIBUTING.md. tools/bench is a module of its own, so that the
# systems that it measures are not dependencies of the product.
TESTRUN   := go run ./tools/testrun -tags $(TAGS)
LIST_TESTED := go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./...
RACE_CORE := ./internal/kv ./internal/redis/server ./wal ./replicate ./snapshot ./failover ./client \
  ./internal/base/discovery ./internal/operate/events $(addprefix ./internal/redis/,resp conn pubsub sentinel)

# PKG and RUN select tests of a tier, and leave out its other steps. Only the command line sets them.
# RUN is a regular expression, so make must not expand it.
PKG :=
RUN :=
unexport PKG RUN
SELECTED = tools/test-selected.sh '$(subst ','\'',$(value RUN))' '$(PKG)'

INTEGRATION_FLAGS := -timeout $(if $(NIGHTLY),4h,20m) $(if $(SHORT),-short)
E2E_FLAGS         := -p 3 -timeout $(if $(NIGHTLY),4h,$(if $(SHORT),45m,90m)) $(if $(SHORT),-short)
RACE_FLAGS        := -race -short -timeout 1h

.PHONY: test-integration test-e2e
ifneq ($(PKG)$(value RUN),)

test:
	@GOGC=400 $(SELECTED) -short -timeout 30m $(TESTFLAGS)

test-integration:
	@$(SELECTED) -tags $(TAGS),integration $(INTEGRATION_FLAGS) $(TESTFLAGS)

test-e2e: build
	@REPLD_BIN=$(or $(REPLD_BIN),$(CURDIR)/bin) $(SELECTED) -tags $(TAGS),e2e $(E2E_FLAGS) $(TESTFLAGS)

race:
	@CGO_ENABLED=1 $(SELECTED) -tags $(TAGS),integration $(RACE_FLAGS) $(TESTFLAGS)

else

test: ## tier 1: pure tests and whole clusters in simulated time; needs only Go (in each tier: PKG=./wal RUN=TestX)
	GOGC=400 go test -short -vet=off -timeout 30m $(TESTFLAGS) ./internal/node $$($(LIST_TESTED))

# Each tier names its longest package first, so that it does not end with one processor idle.
test-integration: ## tier 2: real sockets and clocks, simulators, crashes, race detector, comparison with Redis
	$(TESTRUN) -tier integration $(if $(SHORT),,-long) -times bin/times-integration.tsv -alone repld/internal/node ./test/sim ./... -- $(INTEGRATION_FLAGS)
	$(TESTRUN),integration -C tools/bench ./...
	$(if $(SHORT),,$(MAKE) race RACE='$(RACE_CORE)')
	$(MAKE) fuzz-seeded

# The tests run the binaries that the packages contain.
test-e2e: packages ## tier 3: processes, real clients, packages, Redis' own suite, short torture
	REPLD_BIN=$(CURDIR)/bin/root/usr/bin $(TESTRUN) -tier e2e -times bin/times-e2e.tsv -alone repld/test/torture ./test/e2e ./... -- $(E2E_FLAGS)
	$(MAKE) -j1 demo redis-suite $(if $(SHORT),,demo-reshard demo-disaster torture)

race: ## tiers 1 and 2 with the race detector, long tests shortened (RACE='./wal ./replicate' for some)
	CGO_ENABLED=1 $(TESTRUN),integration $(RACE) -- $(RACE_FLAGS)

endif

OTHER_SERVERS := $(addprefix $(CURDIR)/bin/others/,redis-server@6.2 redis-server@7.4 redis-server@8.8 valkey-server@9.1)

$(OTHER_SERVERS):
	micromamba create -q -y -p $@ -c conda-forge $(subst @,=,$(@F))

.PHONY: test-others
test-others: $(OTHER_SERVERS) ## Redis 6.2 to 8.8, Valkey 9.1 and redis-commander, which micromamba and npm install below bin/
	npm install --prefix bin/others --ignore-scripts --no-audit --no-fund redis-commander@1.0.2
	COMMANDER=1 PATH="$(CURDIR)/bin/others/node_modules/.bin:$$PATH" go test $(ALL_TIERS) -count 1 ./test/migration -run TestCommander
	OTHERS='$(addsuffix /bin,$^)' go test $(ALL_TIERS) -count 1 -timeout 20m ./test/migration -run TestOtherServers
	NEWER=$(CURDIR)/bin/others/redis-server@7.4/bin/redis-server go test $(ALL_TIERS) -count 1 ./internal/redis/server -run TestNewer/7.4
	NEWER=$(CURDIR)/bin/others/redis-server@7.4/bin/redis-server go test $(ALL_TIERS) -count 1 ./test/introspection
	NEWER=$(CURDIR)/bin/others/redis-server@8.8/bin/redis-server go test $(ALL_TIERS) -count 1 ./internal/redis/server -run TestNewer
	REDIS8=$(CURDIR)/bin/others/redis-server@8.8/bin/redis-server VALKEY9=$(CURDIR)/bin/others/valkey-server@9.1/bin/valkey-server \
		go test $(ALL_TIERS) -count 1 ./internal/redis/server -run TestCurrentServers

AZURITE := bin/tools/azurite@3.38.0/node_modules/.bin/azurite-blob

$(AZURITE): bin/tools/%/node_modules/.bin/azurite-blob:
	npm install --prefix bin/tools/$* --ignore-scripts --no-audit --no-fund $*

.PHONY: test-azure
test-azure: build $(AZURITE) ## the archive, a restore and log shipping on Azure's emulator, which npm installs below bin/
	AZURITE=$(CURDIR)/$(AZURITE) REPLD_BIN=$(CURDIR)/bin go test $(ALL_TIERS) -vet=off -count 1 \
		./internal/archive ./test/e2e -run 'TestAzure|TestStoreContract|TestStores|TestForeignNames'

.PHONY: redis-suite
redis-suite: build ## run Redis' own test suite against a node (UNITS='unit/type/list')
	@go run ./test/redissuite -bin bin $(if $(SHORT),-short) $(UNITS)

sim: ## run SEEDS (2000) cluster simulations, starting at seed FROM (1), in two processes
	@mkdir -p bin && go test $(ALL_TIERS) -c -o bin/sim.test ./test/sim
	@cd test/sim && export GODEBUG=adaptivestackstart=1; half=$$(( ($(SEEDS) + 1) / 2 )); \
	  REPLD_SEEDS=$$half REPLD_FROM=$(FROM) $(CURDIR)/bin/sim.test -test.run 'TestSeeds$$' -test.v -test.timeout 3h & first=$$!; \
	  REPLD_SEEDS=$$half REPLD_FROM=$$(($(FROM) + half)) $(CURDIR)/bin/sim.test -test.run 'TestSeeds$$' -test.v -test.timeout 3h; second=$$?; \
	  wait $$first && exit $$second

mutants: ## run the mutation tests in test/mutants (MUTANTS='-run commit' for some); a full run updates test/mutants/RESULTS.md
	go run ./tools/mutants $(or $(MUTANTS),-o test/mutants/RESULTS.md)

# Pinned tools that are not dependencies of the module.
GOLANGCI_LINT := bin/tools/golangci-lint@2.16.0/bin/golangci-lint
ACTIONLINT    := bin/tools/actionlint@1.7.12/bin/actionlint
APIDIFF       := bin/tools/apidiff@0.0.0-20261211212107-2c960c75c82f/bin/apidiff
tool_version   = $(lastword $(subst @, ,$(@D:/bin=)))
go_install     = GOBIN=$(CURDIR)/$(@D) go install $(1)@v$(tool_version)

# Compiling a tool takes minutes, so conda-forge's builds are used where micromamba is present.
conda_install = command -v micromamba && micromamba create -q -y -p $(CURDIR)/$(@D:/bin=) -c conda-forge $(1) $(@F)=$(tool_version)

# conda-forge builds golangci-lint with an older Go, so that build refuses this module.
$(GOLANGCI_LINT):
	$(call go_install,github.com/golangci/golangci-lint/v2/cmd/golangci-lint)
$(ACTIONLINT):
	$(conda_install) || $(call go_install,github.com/rhysd/actionlint/cmd/actionlint)
$(APIDIFF):
	$(call go_install,golang.org/x/exp/cmd/apidiff)

# With -trimpath, checkouts share the cached output of cgo, which names the directory that built it
# first. The cgocall analyzer opens that path, and fails once it is gone. No Go code here calls C.
VET := go vet -cgocall=false $(ALL_TIERS)

# Cached findings name the checkout that was analyzed first, and cannot be filtered once it is gone.
lint: export GOLANGCI_LINT_CACHE := $(CURDIR)/bin/golangci-cache
lint: $(GOLANGCI_LINT) $(ACTIONLINT) ## gofmt, go vet, staticcheck, golangci-lint on new code, actionlint, go mod verify
	@files=$$(gofmt -l $(filter-out bin/,$(wildcard */))); if [ -n "$$files" ]; then echo "not formatted by gofmt:"; echo "$$files"; exit 1; fi
	$(VET) ./... && cd tools/bench && $(VET) ./...
	go tool staticcheck $(ALL_TIERS) ./... && cd tools/bench && $$(cd ../.. && go tool -n staticcheck) $(ALL_TIERS) ./...
	$(GOLANGCI_LINT) run && cd tools/bench && $(CURDIR)/$(GOLANGCI_LINT) run
	$(ACTIONLINT) .github/workflows/*.yml
	@! GOOS=windows go list -deps ./client ./cmd/replctl | grep -x golang.org/x/sys/unix || { echo 'Windows lacks this package: see make cross'; exit 1; }
	@! go list -deps ./cmd/replctl | grep go-redis || { echo 'go-redis adds 12 MB to replctl: use psyncclient.Conn'; exit 1; }
	go mod verify

# The commit of the last release, the only one that must work beside this checkout.
LAST_RELEASE := 0925cbc1

include deploy/targets.mk

.PHONY: api-check
api-check: $(APIDIFF) ## compare the Go packages client and server with the last release
	tools/api-check.sh $(CURDIR)/$(APIDIFF) $(LAST_RELEASE)

FUZZED = $(shell git ls-files '*_test.go' | xargs grep -l '^func Fuzz' | xargs -n 1 dirname | sort -u)

.PHONY: fuzz-seeded
fuzz-seeded: ## every fuzz target with VARIANTS (300) damaged copies of each example, the same ones for the same REPLD_SEED (1)
	@! git grep -nw 'f\.Add' -- '*_test.go' || { echo 'give examples by seed.Add, or they get no variants'; exit 1; }
	REPLD_SEED=$(or $(REPLD_SEED),1) REPLD_VARIANTS=$(or $(VARIANTS),300) go test $(ALL_TIERS) -vet=off -run '^Fuzz' $(FUZZED:%=./%)

# Go reports "context deadline exceeded" if an input is still running when time is up. That is not a
# real failure.
fuzz: ## every fuzz target for FUZZTIME (30s), guided by coverage: new inputs each time
	@set -e; mkdir -p bin; for dir in $(FUZZED); do \
	  go test $(ALL_TIERS) -c -fuzz=Fuzz -o bin/fuzz.test ./$$dir; \
	  for f in $$(grep -ho '^func Fuzz[A-Za-z0-9_]*' $$dir/*_test.go | sed 's/func //'); do \
	    echo "== $$dir $$f"; (cd $$dir && $(CURDIR)/bin/fuzz.test -test.run '^$$' -test.fuzz "^$$f\$$" -test.fuzztime $(FUZZTIME) -test.fuzzcachedir $(CURDIR)/bin/fuzzcache) >bin/fuzz.log 2>&1 || \
	      grep -qx ' *context deadline exceeded' bin/fuzz.log || { sed "s|go test -run=|make test-integration PKG=./$$dir RUN=|" bin/fuzz.log; exit 1; }; \
	    grep execs: bin/fuzz.log | tail -1; \
	  done; \
	done

# The benchmarks are defined in tools/bench/Makefile.
BENCHMAKE = --no-print-directory -f tools/bench/Makefile BUILD='$(BUILD)' ALL_TIERS='$(ALL_TIERS)'

bench:
	@$(MAKE) $(BENCHMAKE) $@
bench-%:
	@$(MAKE) $(BENCHMAKE) $@

.PHONY: torture-restore
# Each round takes some 15 s, most of it waiting.
torture-restore: build ## 30 rounds: all nodes wiped and restored to an LSN, a time, the end, with kill -9 of backups, the object store and restores
	@$(BUILD) -o bin/ ./tools/s3store
	@bin/repld-torture -bin bin -scenarios restore $(or $(TORTURE),-budget 10m -min-kills 300)

.PHONY: references
references: ## regenerate the pages in docs/reference that come from the code
	go test ./cmd/replctl ./internal/base/datadir ./internal/operate/config ./internal/operate/doctor ./internal/redis/server ./test/lint -vet=off -run 'Reference$$|TestCommandsDocument' -update

faults-report: ## run every test that asserts a row of the fault catalog; writes bin/faults.md
	go run ./tools/faultsreport

clean: ## remove build output and temporary files
	rm -rf bin .bench .torture
