# Further linters for the code that is new since the last release, tests included.
# go vet and staticcheck check all code: see make lint.
version: "2"
run:
  build-tags: [pebblegozstd, integration, e2e]
linters:
  default: none
  enable: [errcheck, exhaustive, ineffassign]
  settings:
    errcheck:
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln]
    exhaustive:
      default-signifies-exhaustive: true
  exclusions:
    rules:
      # A deferred Close releases a resource. Code that writes checks Sync or Close before that.
      - linters: [errcheck]
        source: 'defer [\w.]+\.Close\(\)'
issues:
  new-from-rev: 0925cbc1
  max-issues-per-linter: 0
  max-same-issues: 0
