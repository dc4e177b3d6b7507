version: "2"
linters:
  default: none
  enable:
    - bodyclose
    - containedctx
    - copyloopvar
    - dupword
    - errcheck
    - errname
    - errorlint
    - exhaustive
    - forbidigo
    - funlen
    - gocritic
    - govet
    - ineffassign
    - misspell
    - noctx
    - nolintlint
    - revive
    - sloglint
    - staticcheck
    - unconvert
    - unparam
    - unused
    - usestdlibvars
    - wastedassign
  settings:
    funlen:
      lines: 100
      statements: 60
    exhaustive:
      default-signifies-exhaustive: true
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # Closing what is given up already, or what was read only, can tell
        # nothing new; where a write hangs on it, the error is joined.
        - (io.Closer).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*os.File).Close
        - (*net.UnixListener).Close
        - (*go.etcd.io/bbolt.DB).Close
        - (*io.PipeReader).Close
        - (*io.PipeWriter).Close
        - os.Remove
        - os.RemoveAll
    forbidigo:
      forbid:
        - pattern: ^time\.Sleep$
          msg: wait on a condition
        - pattern: ^panic$
          msg: return an error
    govet:
      # With these it finds all that go vet does.
      enable: [hostport, waitgroup]
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
          arguments: [disableStutteringCheck]
        - name: package-comments
        - name: context-as-argument
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: increment-decrement
        - name: indent-error-flow
        - name: receiver-naming
        - name: unexported-return
        - name: unreachable-code
    sloglint:
      static-msg: true
      no-global: all
  exclusions:
    generated: strict
    rules:
      # A switch that gives a colour or a word to some values leaves the rest to
      # what follows it.
      - path: ^cmd/jaco/show/render\.go$
        linters: [exhaustive]
      # age deprecates X25519 and SSH keys, but released secrets, backups and nodes use them.
      - linters: [staticcheck]
        text: "^SA1019: filippo.io/age.*not post-quantum"
      - path: _test\.go
        linters: [funlen, errcheck, noctx, unparam, containedctx, bodyclose, errorlint, dupword]
formatters:
  enable: [gofmt]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
