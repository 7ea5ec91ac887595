# Configuration of `make lint`. The Makefile pins the version of golangci-lint, and limits it to the lines that are new
# since release 0.2.0. go vet covers the older code.
version: "2"

run:
  tests: true

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - errorlint
    - nolintlint
  settings:
    errcheck:
      # Output to a terminal or an HTTP response has nowhere to report its own failure.
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln]
    nolintlint:
      require-specific: true
      require-explanation: true
    staticcheck:
      # Without the optional refactorings (QF), and the rules of style that the project does not follow.
      checks: [all, -QF*, -ST1000, -ST1003, -ST1005, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
  exclusions:
    rules:
      # Tests may ignore the error of Close. Product code must handle or discard it explicitly.
      - path: (^|/)test/|_test\.go$
        linters: [errcheck]
        text: \.Close` is not checked

formatters:
  enable:
    - gofmt
