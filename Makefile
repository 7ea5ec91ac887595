# `make help` lists the targets. `make quick` needs only Go. The others also need git, and download the Go tools that
# they use. test/groups.txt has the commands of test, release-check, long and bench.

GO          ?= go
DATA        ?= data
SEED        ?= 1
SIM         ?= server commands
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.11.0
LINT_VERSION := v2.16.0
LINT        := build/tools/$(LINT_VERSION)/golangci-lint
HELM_VERSION := v3.22.2
HELM        := build/tools/$(HELM_VERSION)/helm
# The nested modules without very large dependencies.
LINT_MODULES := . packaging test/external/browser
# The linter reports only lines that are new since release 0.2.0. Its own diff would take a moved file for a new one.
# A copy of git's index lets ours include untracked files.
LINT_BASE   := 1e57e85
LINT_INDEX  := $(CURDIR)/build/lint.index
LINT_PATCH  := $(CURDIR)/build/lint.patch
LINT_DIFF    = GIT_INDEX_FILE=$(LINT_INDEX) git -c diff.noprefix=false -c diff.mnemonicPrefix=false diff --no-color --no-ext-diff --relative \
	--find-renames=25% -l0 $(LINT_BASE) -- '*.go'
GO_FILES     = git ls-files -z --cached --others --exclude-standard '*.go'

# Programs and images that are slow to build outlast a clone. These folders of build/ are links into CACHE.
CACHE       ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/theseus-tests
CACHED      := $(addprefix build/,peers tools images kubernetes theseus-releases)
# With CI=true, a test fails instead of skipping when a program or a right is missing.
GROUPS       = CI=true THESEUS_REQUIRE_PEERS=true THESEUS_BINARY='$(or $(THESEUS_BINARY),$(CURDIR)/build/theseus)' \
	PATH="$(CURDIR)/build/bin:$$PATH" build/bin/runner groups test/groups.txt
# The compiler spends up to half of its time collecting garbage. Tests must not inherit this.
FAST        := GOGC=400

export GO
# A pattern may contain a dollar sign.
override ONLY := $(value ONLY)
export ONLY
# Everything but the race detector is built as we ship it, and so shares one set of compiled packages.
# With -trimpath, so do other clones and the copies of the tree that tests make.
export CGO_ENABLED = 0
export GOFLAGS := $(strip $(filter-out -trimpath,$(shell $(GO) env GOFLAGS)) -trimpath)
MAKEFLAGS += --no-print-directory

.PHONY: build run demo fmt lint docs quick test release-check long prove bench peers helm vulnerabilities dist publish clean help \
	cache runner

build: ## build the binary, build/theseus
	$(FAST) $(GO) build -o build/theseus ./cmd/theseus

run: build ## run one member on loopback, with data in ./data
	./build/theseus serve --data-dir $(DATA)

demo: RELEASES = 3.4 3.5 3.6 3.7
demo: build peers ## upgrade a real etcd cluster from 3.4 to 3.7, past a release that crashes, and back, migrate it to Theseus, and recover from two lost disks
	$(GO) run ./test/tools/demo

fmt: ## format all Go files
	$(GO_FILES) | xargs -0 gofmt -l -w

lint: $(LINT) ## check formatting, run go vet, and run golangci-lint on the code changed since 0.2.0
	@files=$$($(GO_FILES) | xargs -0 gofmt -l) && [ -z "$$files" ] || { echo "not formatted; run 'make fmt': $$files"; exit 1; }
	@git cat-file -e $(LINT_BASE) || { echo "lint needs the git history; run 'git fetch --unshallow'"; exit 1; }
	$(FAST) $(GO) vet ./...
	@cp "$$(git rev-parse --git-path index)" $(LINT_INDEX) && GIT_INDEX_FILE=$(LINT_INDEX) git add --intent-to-add .
	@status=0; for module in $(LINT_MODULES); do (cd $$module && $(LINT_DIFF) >$(LINT_PATCH) && GOWORK=off $(FAST) \
		$(CURDIR)/$(LINT) run --config $(CURDIR)/.golangci.yml --new-from-patch $(LINT_PATCH) ./...) || status=1; done; exit $$status

docs: ## regenerate the flag, command, metric and finding-code references in docs/reference
	THESEUS_REWRITE=1 $(GO) test -vet off -count 1 -p 1 -run '^TestReference' ./config ./cmd/theseus ./embed ./internal/ops/backup ./internal/ops/judge/finding ./internal/ops/commands/proxy

quick: build runner ## before a commit: the fast package tests, and a smoke test with one real member; needs only Go
	CI= THESEUS_BINARY='$(CURDIR)/build/theseus' build/bin/runner test -short -p 4 \
		$(or $(PACKAGES),$$($(GO) list ./... | grep -v /test/) ./test/server/smoke ./test/tools/tidy)

test: build runner cache ## what CI runs (GROUP=packages selects one group)
	@THESEUS_TIER=ci $(GROUPS) ci $(GROUP)

release-check: build runner cache ## before a release, after a green CI (GROUP="installs upgrade" repeats some groups)
	@THESEUS_TIER=long $(GROUPS) release $(GROUP)

long: build runner cache ## after a large change: the long tests of an AREA; without one, it lists the areas
	@THESEUS_TIER=long $(GROUPS) long $(AREA)

bench: build runner cache ## run the benchmark NAME; without one, it lists them
	@$(GROUPS) bench $(NAME)

prove: ## run both simulators (SEED=7 replays a run, TIME=10m searches, SIM=server or SIM=commands selects one)
	$(if $(filter server,$(SIM)),$(GO) run ./test/sim/prove $(if $(TIME),-time $(TIME),-seed $(SEED)))
	$(if $(filter commands,$(SIM)),$(GO) test -count 1 -timeout 0 -v -run '^TestSearch$$' ./test/sim/opsim -scenario '$(SCENARIO)' \
		$(if $(TIME),-time $(TIME),-seed $(SEED)))

peers: cache ## build real etcd 2.3 to 3.7, six older patch releases and 3.8's alpha (RELEASES="3.5 3.5.9" for some)
	$(FAST) ./test/harness/peers/build.sh $(RELEASES)

helm: $(HELM) ## build Helm, for the tests of the chart
	@ln -sf $(CURDIR)/$(HELM) build/helm

# govulncheck passes if its directory has no entries.
vulnerabilities: ## look for known vulnerabilities in the code that the binary can reach; needs vuln.go.dev, or a copy in VULNDB=DIR
	@$(if $(VULNDB),ls '$(VULNDB)'/GO-*.json >/dev/null 2>&1 || { echo "VULNDB has no GO-*.json; name the directory data/osv of golang.org/x/vulndb"; exit 1; })
	$(GO) run $(GOVULNCHECK) $(if $(VULNDB),-db "file://$$(cd '$(VULNDB)' && pwd)") ./cmd/theseus

dist: ## build packages, images, man pages, a bill of materials and checksums in build/dist (ARCH="amd64 darwin/arm64" selects some)
	rm -rf build/dist
	./packaging/build.sh $(ARCH)

publish: FROM = build/dist
publish: $(if $(REGISTRY),dist) ## push the image and the Helm chart to REGISTRY=HOST[:PORT][/PATH] (REPLACE=1 overwrites a published version)
	$(if $(REGISTRY),,$(error name the registry: make publish REGISTRY=HOST[:PORT][/PATH]))
	cd packaging && GOWORK=off $(GO) run ./publish $(if $(filter 1,$(REPLACE)),-replace) '$(abspath $(FROM))' '$(REGISTRY)'

clean: ## remove build/, but not the programs and images in CACHE
	rm -rf build

help: ## list the targets
	@sed -n 's/^\([a-z][a-z0-9 -]*\):.*## /\1: /p' Makefile

cache:
	@for link in $(CACHED); do [ -e $$link ] || { mkdir -p build '$(CACHE)'/$${link#build/} && ln -sfn '$(CACHE)'/$${link#build/} $$link; } || exit; done

runner:
	@$(GO) build -o build/bin/runner ./test/tools/runner

$(LINT): | cache
	[ -x $@ ] || GOBIN=$(CURDIR)/$(@D) $(FAST) $(GO) install -ldflags='-s -w' github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINT_VERSION)

# Without optimization, the build takes much less time.
$(HELM): | cache
	[ -x $@ ] || GOBIN=$(CURDIR)/$(@D) $(FAST) $(GO) install -gcflags='k8s.io/...=-N -l -dwarf=false' -ldflags='-s -w' helm.sh/helm/v3/cmd/helm@$(HELM_VERSION)
