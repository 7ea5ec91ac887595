# A tag vVERSION publishes that version on this repository's release page and in its container registry.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

concurrency: release-${{ github.ref }}

defaults:
  run:
    shell: bash # with pipefail

jobs:
  version:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: packaging/notes.sh "${GITHUB_REF_NAME#v}"

  # For a tag, ci.yml runs CI and then the release check.
  check:
    needs: version
    uses: ./.github/workflows/ci.yml

  publish:
    needs: check
    runs-on: ubuntu-latest
    timeout-minutes: 60
    permissions:
      contents: write # the release page
      packages: write # the registry
      id-token: write # signs the attestations
      attestations: write
    env:
      # A private repository can attest only on Enterprise Cloud. Set the variable ATTEST to true there.
      ATTEST: ${{ vars.ATTEST || (github.server_url == 'https://github.com' && !github.event.repository.private) }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          cache: false # a release uses nothing that another run has compiled
      - name: Select the Go release that go.mod names
        run: sed -n 's/^toolchain /GOTOOLCHAIN=/p' go.mod >>"$GITHUB_ENV"
      - run: make vulnerabilities # with the Go version that builds the release
      - run: make dist
      - name: Attest the files
        if: env.ATTEST == 'true'
        uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: build/dist/SHA256SUMS
      - name: Push the image and the chart
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          make --silent --old-file dist publish REGISTRY="ghcr.io/${GITHUB_REPOSITORY,,}" | tee build/published
          sed -E 's/(.*):[^:]*@sha256:(.*)/\2  \1/' build/published >build/published.sums
      - name: Attest the image and the chart
        if: env.ATTEST == 'true'
        uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: build/published.sums
      - name: Create the release page
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          version=${GITHUB_REF_NAME#v}
          {
            packaging/notes.sh "$version" | sed "s,](docs/,]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/docs/,g"
            printf '\n### Image and chart\n\n'
            sed 's/^/    /' build/published
          } >build/notes.md
          options=(--verify-tag --title "Theseus $version" --notes-file build/notes.md)
          [[ $version != *-* ]] || options+=(--prerelease)
          gh release create "$GITHUB_REF_NAME" "${options[@]}" build/dist/*
