# For `make golangci`, which looks at new code only. What internal/lint checks (comments, lengths, imports) is left to it.
version: "2"

run:
  relative-path-mode: gomod
  build-tags: [e2e]

linters:
  default: none
  enable:
    - bodyclose
    - errcheck
    - errorlint
    - govet
    - ineffassign
    - misspell
    - revive
    - staticcheck
    - unconvert
    - unused
  settings:
    staticcheck:
      checks: ["all", "-QF*", "-ST1000", "-ST1003", "-ST1016", "-ST1020", "-ST1021", "-ST1022"] # the defaults without proposals of another style
    revive:
      rules:
        - name: context-as-argument
        - name: error-return
        - name: error-strings
        - name: indent-error-flow
        - name: range
        - name: superfluous-else
        - name: unreachable-code
  exclusions:
    paths: # make golangci adds the files of internal/lint/testdata/older-files.txt here.
    presets:
      - std-error-handling # Close after reading, prints for people
    rules:
      # What a deferred Close of a test returns says nothing about the product.
      - path: _test\.go
        linters: [errcheck]
        source: '^\s*defer '
      # Tests mistype on purpose what users mistype.
      - path: _test\.go
        linters: [misspell]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
