name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
    inputs:
      area:
        description: An area of `make long`; without one, the release check runs
        type: string
  workflow_call: # by release.yml

permissions:
  contents: read

defaults:
  run:
    shell: bash # with pipefail

jobs:
  # A push or pull request gets CI, and a tag the release check after it.
  test:
    strategy:
      matrix:
        command:
          - >-
            ${{ inputs.area && '.ci/run long' ||
            (github.ref_type == 'tag' || github.event_name == 'workflow_dispatch') && '.ci/run test release-check' || '.ci/run' }}
    name: ${{ matrix.command }}
    env:
      AREA: ${{ inputs.area }}
    runs-on: ubuntu-latest
    timeout-minutes: ${{ matrix.command == '.ci/run' && 60 || 180 }} # enough for two cores and empty caches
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
      - id: go
        run: go env GOCACHE GOMODCACHE | { echo 'caches<<END'; cat; echo "$HOME"/.cache/theseus-tests/{peers,tools} | tr ' ' '\n'; echo END; } >>"$GITHUB_OUTPUT"
      - name: Restore the modules, compiled packages, etcd releases and tools
        id: builds
        uses: actions/cache/restore@v4
        with:
          path: ${{ steps.go.outputs.caches }}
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
      - name: Save the modules, compiled packages, etcd releases and tools
        if: matrix.command == '.ci/run' && github.ref == 'refs/heads/main'
        uses: actions/cache/save@v4
        with:
          path: ${{ steps.go.outputs.caches }}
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
