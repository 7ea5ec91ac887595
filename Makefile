# `make help` lists the targets. `make quick` needs only Go. The others also need git and a C compiler,
# and download the Go tools they use.

GO          ?= go
DATA        ?= data
SEED        ?= 1
SIM         ?= server commands
APISERVERS  ?= v1.37.2 v1.34.4
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.11.0
LINT_VERSION := v2.16.0
LINT        := $(CURDIR)/build/tools/$(LINT_VERSION)/golangci-lint
ACTIONLINT  := github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
HELM_VERSION := v3.22.2
HELM4_VERSION := v4.3.3
HELM4       := $(CURDIR)/build/tools/$(HELM4_VERSION)/helm
HELM        := $(CURDIR)/build/tools/$(HELM_VERSION)/helm
# The nested modules that CI compiles anyway. The others have very large dependencies.
LINT_MODULES := . packaging test/external/browser
# The linter reports only lines that are new since release 0.2.0. Its own diff would take a moved file for a new one.
# A copy of git's index lets ours include untracked files.
LINT_BASE   := 1e57e85
LINT_INDEX  := $(CURDIR)/build/lint.index
LINT_PATCH  := $(CURDIR)/build/lint.patch
LINT_DIFF    = GIT_INDEX_FILE=$(LINT_INDEX) git -c diff.noprefix=false -c diff.mnemonicPrefix=false diff --no-color --no-ext-diff --relative \
	--find-renames=25% -l0 $(LINT_BASE) -- '*.go'
GO_FILES     = git ls-files -z --cached --others --exclude-standard '*.go'

# The runner wraps `go test`, and ends with the skipped tests and their reasons. With CI=true, a test
# fails instead of skipping when a program or a right is missing.
RUNNER      := $(CURDIR)/build/runner
STRICT       = CI=$(CI) THESEUS_REQUIRE_PEERS=$(CI)
GO_TEST      = $(STRICT) $(RUNNER) test
# For targets that depend on `build`. Without it, each of fifty packages runs `go build` again.
BUILT        = THESEUS_BINARY=$(or $(THESEUS_BINARY),$(CURDIR)/build/theseus)
# One summary of several targets, which all run even if one fails. `make -n` runs a line that has
# $(MAKE) in it, so this must work before the runner is built.
STEPS        = $(GO) run ./test/tools/runner steps
UNIT         = $$($(GO) list ./... | grep -v /test/)
QUICK        = -short -vet off -p 4 $(or $(PACKAGES),$(UNIT) ./test/server/smoke ./test/tools/tidy)
# CI tests these with the race detector and the assertions. It leaves out four packages whose tests are slow with both; the gate has them.
SERVER       = $$($(GO) list -deps ./embed ./internal/ops/commands/proxy | grep ^theseus/ | grep -vxE '.*/(mvcc|backend|wal|machine)')
TOOLS        = $$($(GO) list ./... | grep -v /test/ | grep -vxF "$(SERVER)")
OTHER_TESTS  = $$($(GO) list ./test/... | grep -vxF $(LONG:%=-e theseus/test/%))
# The slowest start first, so that none of them runs alone at the end. Those that mostly wait
# alternate with those that keep both cores busy.
INTEGRATION := $(addprefix ./test/,interop clusterops installs upgrade operator recovery faults opsim catalogue sim ...)

# The suites of `make nightly`. test/tools/nightly checks that together they run every test.
LONG   := interop faults clusterops operator opsim procedures recovery upgrade installs emergencies packages release
FULL   := full-unit $(LONG:%=full-%)
# dist-check runs test/hosts/packages, with the packages built.
SUITES := check browser $(filter-out full-packages,$(FULL)) other-tests soak interop-newest etcd-suite robustness \
	k8s-suite k8s-objects k8s-apiserver k8s-cluster ecosystem archives nerdctl dist-check prove fuzz mutants flaky vulnerabilities

# The parts of `make gate`, in the order in which they start. Those that keep both cores busy alternate with those that
# mostly wait. Split one that takes more than an hour on two cores. test/tools/nightly checks that together they run the
# release tier, and all that `make test` runs.
ALL_PARTS  := gate-alone gate-installs-failed gate-packages gate-upgrade-rest gate-tools gate-installs-upgrade gate-clusterops-rest \
	gate-release gate-unit gate-upgrade-apply gate-server gate-installs-migrate gate-recovery gate-clusterops-systemd gate-installs-rest \
	gate-procedures gate-emergencies-systemd gate-clusterops-killed gate-emergencies-rest gate-simulators
GATE_TESTS := $(filter-out gate-alone gate-unit gate-tools gate-simulators gate-packages,$(ALL_PARTS))
JOBS       := 2
PARTS      := $(ALL_PARTS)
$(foreach part,$(filter-out $(ALL_PARTS),$(PARTS)),$(error $(part) is not a part of the gate; `make parts` lists them))

export GO
# Everything but the race detector is built as we ship it, and so shares one set of compiled packages.
# With -trimpath, so do other clones and the copies of the tree that tests make.
export CGO_ENABLED = 0
export GOFLAGS := $(strip $(filter-out -trimpath,$(shell $(GO) env GOFLAGS)) -trimpath)
MAKEFLAGS += --no-print-directory

.PHONY: $(SUITES) $(FULL) $(ALL_PARTS) gate parts quick integration help build runner run demo fmt lint vet staticcheck unit unit-server unit-tools peers test nightly suites prove-server prove-commands interop-full \
	etcd-quick systemd docs bench bench-quick bench-graphs bench-large bench-slow-disks bench-network bench-upgrade \
	bench-commands bench-salvage bench-backup bench-apiserver dist publish portable helm workflows clean

build: ## build the binary, build/theseus
	$(GO) build -o build/theseus ./cmd/theseus

runner:
	@$(GO) build -o $(RUNNER) ./test/tools/runner

run: build ## run one member on loopback, with data in ./data
	./build/theseus serve --data-dir $(DATA)

demo: RELEASES = 3.4 3.5 3.6 3.7
demo: build peers ## upgrade a real etcd cluster from 3.4 to 3.7, past a release that crashes, and back, migrate it to Theseus, and recover from two lost disks
	$(GO) run ./test/tools/demo

fmt: ## format all Go files
	$(GO_FILES) | xargs -0 gofmt -l -w

lint: $(LINT) ## check formatting, and run golangci-lint on the code changed since 0.2.0
	@files=$$($(GO_FILES) | xargs -0 gofmt -l) && [ -z "$$files" ] || { echo "not formatted; run 'make fmt': $$files"; exit 1; }
	@git cat-file -e $(LINT_BASE) || { echo "lint needs the git history; run 'git fetch --unshallow'"; exit 1; }
	@mkdir -p build && cp "$$(git rev-parse --git-path index)" $(LINT_INDEX) && GIT_INDEX_FILE=$(LINT_INDEX) git add --intent-to-add .
	status=0; for module in $(LINT_MODULES); do (cd $$module && $(LINT_DIFF) >$(LINT_PATCH) && \
		GOWORK=off $(LINT) run --config $(CURDIR)/.golangci.yml --new-from-patch $(LINT_PATCH) ./...) || status=1; done; exit $$status

$(LINT):
	GOBIN=$(@D) $(GO) install -ldflags='-s -w' github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINT_VERSION)

vet: ## run go vet
	$(GO) vet ./...

staticcheck: ## run staticcheck, also on the code that lint leaves out
	$(GO) run $(STATICCHECK) ./...

# govulncheck passes if its directory has no entries.
vulnerabilities: ## look for known vulnerabilities in the code that the binary can reach; needs vuln.go.dev, or a copy in VULNDB=DIR
	@$(if $(VULNDB),ls '$(VULNDB)'/GO-*.json >/dev/null 2>&1 || { echo "VULNDB has no GO-*.json; name the directory data/osv of golang.org/x/vulndb"; exit 1; })
	$(GO) run $(GOVULNCHECK) $(if $(VULNDB),-db "file://$$(cd '$(VULNDB)' && pwd)") ./cmd/theseus

quick: build runner ## run the unit tests that are fast and a smoke test with one real member; needs only Go
	CI= $(BUILT) $(RUNNER) test -count 1 $(QUICK)

flaky: build runner ## repeat the quick tests ten times on busy cores, and count each test's failures (COUNT=3, PACKAGES=./internal/serving/server)
	CI= $(BUILT) $(RUNNER) repeat $(or $(COUNT),10) $(QUICK)

unit: PACKAGES = $(UNIT)
unit-server: PACKAGES = ./internal/serving/server $(SERVER) # the slowest first
# By default, the race detector makes each program sleep for a second before it exits.
RACE_TEST = CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(BUILT) $(GO_TEST) -race -vet off -tags invariants
unit unit-server: build runner ## run all package tests, or the server's, with the race detector and the expensive assertions
	$(RACE_TEST) $(if $(CI),-count 1) -timeout 30m $(PACKAGES)

unit-tools: build runner ## run the tests of the other packages, without the race detector
	$(BUILT) $(GO_TEST) -vet off -count 1 -p 3 -timeout 30m ./internal/ops/host/hostdata ./internal/ops/commands/upgradecmd $(TOOLS)

check: build vet staticcheck lint unit ## build, run the static checks and the package tests

peers: ## build real etcd 2.3 to 3.7, nine other patch releases and 3.8's alpha (RELEASES="3.5 3.5.9" for some)
	./test/harness/peers/build.sh $(RELEASES)

# The etcd releases build at a low priority, beside the static checks.
test: ## run what CI runs: vet, lint, the package tests, the short form of the tests under test/, and the browser tests
	$(MAKE) -j 2 peers build vet lint helm RELEASES="3.7 3.5 3.4 3.6 3.3 3.2 3.1 3.0 2.3 3.5.9"
	@$(STEPS) $(MAKE) unit-server unit-tools integration etcd-quick browser

integration: build runner helm ## run the short form of the tests under test/
	$(BUILT) $(GO_TEST) -vet off -count 1 -p 2 -timeout 40m $(INTEGRATION)

# The parts do not inherit the variables that select fewer tests or another binary. The recipe must not name $(MAKE),
# because `make -n` would then run it, and record the parts as passed.
gate: runner build peers ## run what a release needs, in parts; skips those that have passed on this commit (PARTS="gate-unit gate-release" selects some; JOBS=1 runs one at a time)
	@env -u MAKEFLAGS -u THESEUS_BINARY -u ARCH -u SIM -u SCENARIO CI=true $(RUNNER) resume -jobs $(JOBS) -alone gate-alone build/gate $(MAKE_COMMAND) $(PARTS)

parts: ## list the parts of gate
	@echo $(PARTS)

RELEASE_TEST = THESEUS_TIER=release $(BUILT) $(GO_TEST) -vet off -count 1 -timeout 2h
# The packages outside test/ that have tests in the release tier.
RELEASE_UNIT = $$(git grep -lF tier.Release -- '*_test.go' ':!test' | sed 's,\(.*\)/.*,./\1,' | sort -u)

# Some of etcd's tests have tight time limits.
gate-alone: peers etcd-quick browser
gate-unit: peers build runner
	$(RACE_TEST) -count 1 -timeout 30m $$($(GO) list ./... | grep -v /test/ | grep -vxF "$$($(GO) list $(RELEASE_UNIT))")
gate-tools: peers build runner vet lint
	THESEUS_TIER=release $(RACE_TEST) -count 1 -timeout 1h -p 1 $(RELEASE_UNIT)
gate-server: SELECT = -p 2 ./test/server/interop ./test/server/operator ./test/server/faults $(OTHER_TESTS)
gate-server: helm
# The last part of a package skips what the others run, so a new test always belongs to one.
gate-upgrade-apply: SELECT = -parallel 1 -run 'TestApply|TestRollback|TestThere' ./test/commands/upgrade
gate-upgrade-rest: SELECT = -parallel 1 -skip 'TestApply|TestRollback|TestThere' ./test/commands/upgrade
gate-installs-migrate: SELECT = -run TestMatrix ./test/hosts/installs
gate-installs-upgrade: SELECT = -run TestUpgrade ./test/hosts/installs
gate-installs-failed: SELECT = -run TestFailedUpgrade ./test/hosts/installs
gate-installs-rest: SELECT = -skip 'TestMatrix|TestUpgrade|TestFailedUpgrade' ./test/hosts/installs
gate-emergencies-systemd: SELECT = -run TestMatrix/systemd ./test/hosts/emergencies
gate-emergencies-rest: SELECT = -skip TestMatrix/systemd ./test/hosts/emergencies
gate-clusterops-killed: SELECT = -run Killed ./test/commands/clusterops
gate-clusterops-systemd: SELECT = -run OnSystemd ./test/commands/clusterops
gate-clusterops-rest: SELECT = -skip 'Killed|OnSystemd' ./test/commands/clusterops
gate-recovery: SELECT = -parallel 4 ./test/commands/recovery
gate-procedures: SELECT = ./test/server/procedures
gate-release: SELECT = ./test/release
$(GATE_TESTS): peers build runner
	$(RELEASE_TEST) $(SELECT)

# gate-server runs the fixed seeds of test/sim.
gate-simulators: peers build runner
	$(RELEASE_TEST) ./test/sim/opsim
	@$(MAKE) prove TIME=3m

# The second build starts with empty caches. The weekly run repeats it for every target.
gate-packages: TWICE = amd64
gate-packages: dist-check

nightly: ## run every suite, also after one fails; takes hours (SUITES="fuzz soak" selects some)
	@CI=true TIME=$(or $(TIME),10m) $(STEPS) $(MAKE) peers $(SUITES)

suites: ## list the suites of nightly
	@echo $(SUITES)

prove: ## run both simulators (SEED=7 replays a run, TIME=10m searches, SIM=server or SIM=commands selects one)
	@$(MAKE) -k -j 2 $(SIM:%=prove-%)

prove-server:
	$(GO) run ./test/sim/prove $(if $(TIME),-time $(TIME),-seed $(SEED))

prove-commands:
	$(GO) test -count 1 -timeout 0 -v -run '^TestSearch$$' ./test/sim/opsim -scenario '$(SCENARIO)' $(if $(TIME),-time $(TIME),-seed $(SEED))

interop-full: ## run the long form of every matrix; needs root, Docker, postgresql and debootstrap (`make full-upgrade` runs one)
	@$(STEPS) $(MAKE) $(FULL)

full-unit: PACKAGES = -p 1 $(UNIT)
full-recovery: PACKAGES = -parallel 4 ./test/commands/recovery
full-upgrade: PACKAGES = -parallel 1 ./test/commands/upgrade
full-packages: helm
$(FULL): full-%: peers build runner
	THESEUS_TIER=weekly $(BUILT) $(GO_TEST) -vet off -count 1 -timeout 2h $(or $(PACKAGES),./test/$*)

other-tests: peers build runner helm ## run the tests under test/ that have no full-* suite
	THESEUS_TIER=weekly $(BUILT) $(GO_TEST) -vet off -count 1 -p 2 -timeout 40m $(OTHER_TESTS)

soak: runner ## check that ten minutes of full load on busy cores cause no election
	THESEUS_SOAK=10m $(GO_TEST) -vet off -count 1 -timeout 20m -v -run '^TestSoak$$' ./test/server/faults

interop-newest: build runner ## run the differential test against the newest etcd patches that the module proxy has
	releases=$$(./test/harness/peers/newest.sh) && ./test/harness/peers/build.sh $$releases && \
		THESEUS_RELEASES="$$releases" THESEUS_TIER=weekly \
		$(GO_TEST) -count 1 -timeout 30m -parallel 2 -v -run '^TestDifferential$$' ./test/server/interop

etcd-suite: peers build ## run etcd's own tests against Theseus and etcd, and compare (ONLY=common/TestKV selects tests)
	$(GO) run ./test/external/suite $(if $(ONLY),-run '$(ONLY)')

robustness: RELEASES = 3.6
robustness: peers build ## run etcd's robustness scenarios against Theseus; needs an idle machine (ONLY=Regression selects some)
	$(GO) run ./test/external/suite -robustness -j 1 -run '$(value ONLY)'

etcd-quick: build
	$(GO) run ./test/external/suite -quick

k8s-suite: build runner ## run the Kubernetes API server's storage and watch cache tests against Theseus (ONLY=TestList selects tests)
	cd test/external/kubernetes && GOWORK=off THESEUS=$(CURDIR)/build/theseus $(GO_TEST) -vet off -count 1 -timeout 30m $(if $(ONLY),-run '$(ONLY)') \
		. k8s.io/apiserver/pkg/storage/etcd3 k8s.io/apiserver/pkg/storage/cacher k8s.io/apiserver/pkg/storage/storagebackend/factory

ecosystem: build runner ## run the etcd client code of CoreDNS, Traefik and Vault against Theseus
	cd test/external/ecosystem && GOWORK=off THESEUS=$(CURDIR)/build/theseus $(GO_TEST) -vet off -count 1 -timeout 5m ./...

archives: build peers runner ## test backups against a real S3 server and a Google Cloud Storage emulator; builds both first
	cd test/external/s3 && GOWORK=off $(GO) build -o $(CURDIR)/build/s3 .
	GOBIN=$(CURDIR)/build $(GO) install github.com/fsouza/fake-gcs-server@v1.56.1
	S3_SERVER=$(CURDIR)/build/s3 GCS_SERVER=$(CURDIR)/build/fake-gcs-server $(GO_TEST) -vet off -count 1 -timeout 10m ./internal/ops/objectstore ./internal/ops/backup -run 'S3|GCS'

nerdctl: runner ## test upgrades of nerdctl containers; builds nerdctl first, needs root and Debian's containerd
	cd "$$($(GO) mod download -json github.com/containerd/nerdctl/v2@v2.4.2 | sed -n 's/.*"Dir": "\(.*\)".*/\1/p')" && GOWORK=off $(GO) build -o $(CURDIR)/build/nerdctl ./cmd/nerdctl
	HOST_TEST_NERDCTL=$(CURDIR)/build/nerdctl $(GO_TEST) -vet off -count 1 -timeout 10m -v -run TestNerdctl ./internal/ops/host/executor/container

systemd: peers runner ## test the systemd executor with a real systemd in a container; needs root, Docker and debootstrap
	THESEUS_TIER=weekly $(GO_TEST) -vet off -count 1 -timeout 30m -v -run TestSystemd ./internal/ops/host/executor/systemd

browser: build runner ## test the console in Debian's chromium (SHOTS=DIR saves screenshots)
	cd test/external/browser && GOWORK=off THESEUS=$(CURDIR)/build/theseus $(GO_TEST) -vet off -count 1 -timeout 15m ./...

k8s-objects: runner ## compare the decoder of Kubernetes objects with k8s.io/api (THESEUS_REWRITE=1 updates its schema)
	cd test/external/kubernetes/apiserver && GOWORK=off $(GO_TEST) -mod=mod -vet off -count 1 ./objects

k8s-apiserver: build runner ## upgrade and roll back etcd 3.5 under real kube-apiservers; building each takes a quarter of an hour (APISERVERS=v1.34.4 selects one)
	./test/harness/peers/build.sh 3.5
	for version in $(APISERVERS); do ./test/hosts/k8scluster/build.sh build/kubernetes apiserver $$version || exit; done
	cd test/external/kubernetes/apiserver && GOWORK=off THESEUS_BINARY=$(CURDIR)/build/theseus APISERVERS="$(APISERVERS)" $(GO_TEST) -mod=mod -vet off -count 1 -timeout 30m -v

# test/hosts/k8scluster names the same two versions.
k8s-cluster: ARCH = amd64
k8s-cluster: build runner dist $(HELM4) ## test on real Kubernetes nodes, with kubeadm and Helm 3 and 4; needs root and Docker (ONLY=TestCluster selects tests)
	./test/harness/peers/build.sh 3.5 3.5.9 3.6 3.7
	./test/hosts/k8scluster/build.sh build/kubernetes node v1.34.4
	./test/hosts/k8scluster/build.sh build/kubernetes upgrade v1.35.4
	THESEUS_KUBERNETES=$(CURDIR)/build/kubernetes THESEUS_DIST=$(CURDIR)/build/dist THESEUS_BINARY=$(CURDIR)/build/theseus \
		HELM=$(CURDIR)/build/kubernetes/v1.34.4/bin/helm HELM4=$(HELM4) $(GO_TEST) -vet off -count 1 -p 1 -timeout 2h -v $(if $(ONLY),-run '$(ONLY)') ./test/hosts/k8scluster/...

bench-apiserver: build peers ## benchmark Theseus and etcd 3.7 under the first of APISERVERS, with 50,000 pods (PODS=500 ROUNDS=1)
	./test/hosts/k8scluster/build.sh build/kubernetes apiserver $(firstword $(APISERVERS))
	cd test/external/kubernetes/apiserver && GOWORK=off THESEUS_BINARY=$(CURDIR)/build/theseus APISERVERS="$(APISERVERS)" THESEUS_PODS=$(PODS) THESEUS_ROUNDS=$(ROUNDS) \
		$(GO) test -mod=mod -vet off -timeout 2h -run '^$$' -bench . -benchtime 1x

fuzz: runner ## run every fuzz test for 30 seconds
	@$(STRICT) $(RUNNER) steps ./test/tools/fuzz.sh 30s

mutants: peers ## reintroduce known bugs one at a time and check that a test catches each (ONLY=07 selects some)
	$(GO) run ./test/tools/mutants $(if $(ONLY),-run '$(ONLY)')

docs: ## regenerate the flag, command, metric and finding-code references in docs/reference
	THESEUS_REWRITE=1 $(GO) test -vet off -count 1 -p 1 -run '^TestReference' ./config ./cmd/theseus ./embed ./internal/ops/backup ./internal/ops/judge/finding ./internal/ops/commands/proxy

# bench runs every workload and takes hours; BENCH= leaves out the large ones.
# bench-quick runs ten workloads in two minutes. bench-graphs writes build/graphs.
# bench-large runs 20 GB of data (GB=30 changes that) with a 4 GB memory budget.
bench bench-quick bench-graphs bench-large: RELEASES = 3.7 3.5
bench: BENCH = --only .
bench-quick: BENCH = --quick --rounds 1 --length 1s --scale 0.1 --against 3.5
bench-graphs: BENCH = --graphs build/graphs
bench-large: export ETCD_MEMORY_BUDGET = 4GB
bench-large: BENCH = --rounds 1 --against '' --only 'hot and cold' --scale $(or $(GB),20)
bench bench-quick bench-graphs bench-large: build peers ## benchmark against etcd 3.5 and 3.7
	@command -v h2load >/dev/null || { echo "bench: installing h2load (Debian's nghttp2-client)"; \
		as=$$([ "$$(id -u)" = 0 ] || echo sudo); $$as apt-get update -qq && $$as apt-get install -y -q nghttp2-client; }
	$(GO) run ./test/bench $(BENCH)

bench-commands: RELEASES = 3.5 3.6 3.7
bench-commands: build peers ## time each operator command beside the same job by hand; needs runit and sshd (ONLY='^300MB/ssh/cluster' selects rows, V=1 shows their output)
	THESEUS_ONLY='$(value ONLY)' $(BUILT) $(GO) test -vet off -timeout 0 $(if $(V),-v) -run '^$$' -bench . -benchtime 1x ./test/bench/commandbench

bench-upgrade: build peers ## measure each member's downtime in a migration, with a warm or a cold page cache; needs root (ONLY=warm, GB=0.2)
	THESEUS_GB=$(GB) THESEUS_BINARY=$(CURDIR)/build/theseus $(GO) test -vet off -timeout 2h -run '^$$' -bench 'LargeUpgrade/$(ONLY)' -benchtime 1x ./test/commands/upgrade

bench-salvage: build peers ## time and memory of a best-effort salvage, and a comparison with bbolt surgery (GB=1, VALUE=1100)
	$(GO) build -o build/bbolt go.etcd.io/bbolt/cmd/bbolt
	THESEUS_GB=$(GB) THESEUS_VALUE_BYTES=$(VALUE) THESEUS_BBOLT=$(CURDIR)/build/bbolt THESEUS_BINARY=$(CURDIR)/build/theseus $(GO) test -vet off -timeout 2h -run '^$$' -bench . -benchtime 1x ./internal/ops/data/salvage

bench-backup: build ## back up a control plane at 1,000 writes/s, then restore, compare and verify (TIME=30m)
	THESEUS_LENGTH=$(TIME) THESEUS_BINARY=$(CURDIR)/build/theseus $(GO) test -vet off -timeout 0 -v -run '^$$' -bench Backup -benchtime 1x ./test/bench

bench-slow-disks bench-network: RELEASES = 3.7
bench-slow-disks: build peers ## count failed requests on slow disks beside etcd 3.7; needs strace (ONLY='^1 member' selects cells)
	$(GO) run ./test/bench --rounds 1 --against 3.7 --slow-disks --only '$(value ONLY)'

bench-network: build peers ## count failed requests under network faults beside etcd 3.7; needs root, iproute2 and nftables (ONLY=DNS selects cells)
	$(GO) run ./test/bench --rounds 1 --against 3.7 --network --parallel 7 --only '$(value ONLY)'

dist: ## build packages, images, man pages, a bill of materials and checksums in build/dist (ARCH="amd64 darwin/arm64" selects some)
	rm -rf build/dist
	./packaging/build.sh $(ARCH)

publish: FROM = build/dist
publish: $(if $(REGISTRY),dist) ## push the image and the Helm chart to REGISTRY=HOST[:PORT][/PATH] (REPLACE=1 overwrites a published version)
	$(if $(REGISTRY),,$(error name the registry: make publish REGISTRY=HOST[:PORT][/PATH]))
	cd packaging && GOWORK=off $(GO) run ./publish $(if $(filter 1,$(REPLACE)),-replace) '$(abspath $(FROM))' '$(REGISTRY)'

workflows: ## check the GitHub workflows with actionlint
	$(GO) run $(ACTIONLINT)

portable: build runner ## test on Linux the fallbacks that the macOS build uses; needs root, Docker and debootstrap
	./test/harness/peers/build.sh 3.5
	$(GO) build -tags portable -o build/portable/theseus ./cmd/theseus
	THESEUS_BINARY=$(CURDIR)/build/portable/theseus $(GO_TEST) -tags portable -vet off -count 1 -timeout 20m \
		./internal/base/platform ./internal/storage/vfs/... ./internal/ops/backup/scratch ./test/server/smoke ./test/hosts/portable

helm: $(HELM) ## build Helm, for the tests of the chart
	@ln -sf $(HELM) build/helm

# Without optimization, the build takes much less time.
$(HELM):
	GOBIN=$(@D) $(GO) install -gcflags='k8s.io/...=-N -l -dwarf=false' -ldflags='-s -w' helm.sh/helm/v3/cmd/helm@$(HELM_VERSION)

$(HELM4):
	GOBIN=$(@D) $(GO) install -gcflags='all=-l -dwarf=false' -ldflags='-s -w' helm.sh/helm/v4/cmd/helm@$(HELM4_VERSION)

dist-check: RELEASES = 3.5
dist-check: dist peers build runner workflows portable helm ## check that the packages build reproducibly, install them, and publish them to a registry on loopback
	./packaging/twice.sh $(or $(TWICE),$(ARCH))
	THESEUS_TIER=release THESEUS_DIST=$(CURDIR)/build/dist $(BUILT) $(GO_TEST) -count 1 -v -timeout 2h ./test/hosts/packages

help: ## list the targets
	@sed -n 's/^\([a-z][a-z0-9 -]*\):.*## /\1: /p' Makefile

clean: ## remove build/
	rm -rf build
