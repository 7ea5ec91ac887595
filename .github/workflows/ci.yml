name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * 1-6" # the gate
    - cron: "17 2 * * 0" # every suite
  workflow_dispatch:
    inputs:
      everything:
        description: Run every suite instead of the gate
        type: boolean
  workflow_call: # by release.yml

permissions:
  contents: read

defaults:
  run:
    shell: bash # with pipefail

jobs:
  # A push or pull request gets one job. A tag gets one for each part of `make gate`.
  # `make nightly` takes longer than a job may run, so each of its suites gets a job too.
  plan:
    runs-on: ubuntu-latest
    outputs:
      commands: ${{ steps.list.outputs.commands }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        env:
          EVERYTHING: ${{ inputs.everything || github.event.schedule == '17 2 * * 0' }}
        run: |
          case $GITHUB_EVENT_NAME/$GITHUB_REF_TYPE/$EVERYTHING in
          push/branch/* | pull_request/*) commands='[".ci/run"]' ;;
          */true) commands=$(make suites | jq -Rc 'split(" ") | map(".ci/run nightly SUITES=" + .)') ;;
          *) commands=$(make parts | jq -Rc 'split(" ") | map(".ci/run gate PARTS=" + .)') ;;
          esac
          echo "commands=$commands" >>"$GITHUB_OUTPUT"

  test:
    needs: plan
    name: ${{ matrix.command }}
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.plan.outputs.commands) }}
    runs-on: ubuntu-latest
    timeout-minutes: ${{ matrix.command == '.ci/run' && 120 || 350 }} # enough for two cores and empty caches
    container:
      # .ci/run installs Debian 12 packages and starts a Docker engine inside this container, so that the tests'
      # containers share its loopback network and its files. Some tests create network namespaces.
      image: golang:1.27-bookworm
      options: --privileged --init
      volumes:
        - /var/lib/docker # the engine's overlay file system cannot be stacked on the container's
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # `make lint` compares the code with release 0.2.0
      - run: git config --global --add safe.directory '*'
      - name: Select the Go release that go.mod names
        # The image sets GOTOOLCHAIN=local, which would test and scan another Go than the one that builds releases.
        run: sed -n 's/^toolchain /GOTOOLCHAIN=/p' go.mod >>"$GITHUB_ENV"
      - name: Keep the etcd binaries
        uses: actions/cache@v4
        with:
          path: build/peers
          key: peers-${{ matrix.command == '.ci/run' }}-${{ hashFiles('test/harness/peers/**') }}
      - id: go
        run: go env GOCACHE GOMODCACHE | { echo 'caches<<END'; cat; echo END; } >>"$GITHUB_OUTPUT"
      - name: Restore the modules, compiled packages and tools
        id: builds
        uses: actions/cache/restore@v4
        with:
          path: |
            ${{ steps.go.outputs.caches }}
            build/tools
          key: builds-${{ github.sha }}
          restore-keys: builds-
      - name: Unmount the runner's Docker socket
        # The runner's engine sees neither this container's ports nor its files.
        run: if mountpoint -q /var/run/docker.sock; then umount /var/run/docker.sock && rm /var/run/docker.sock; fi
      - name: Hand the cgroup controllers to the Docker engine
        # With cgroup v2, only a group without processes of its own can delegate controllers.
        run: |
          mkdir /sys/fs/cgroup/job
          xargs -n1 </sys/fs/cgroup/cgroup.procs >/sys/fs/cgroup/job/cgroup.procs || true
          sed -E 's/[^ ]+/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
      - run: mkdir -p build && ${{ matrix.command }} 2>&1 | tee build/ci.log
      - name: Save the modules, compiled packages and tools
        # All jobs share this copy. One for each job would exceed the repository's quota for caches.
        if: matrix.command == '.ci/run' && github.ref == 'refs/heads/main'
        uses: actions/cache/save@v4
        with:
          path: |
            ${{ steps.go.outputs.caches }}
            build/tools
          key: ${{ steps.builds.outputs.cache-primary-key }}
      - name: Keep the logs of a failure
        if: failure() || cancelled() # a job that reaches its time limit is cancelled
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}-attempt-${{ github.run_attempt }}
          path: |
            build/*.log
            build/suite/log
            **/testdata/fuzz
