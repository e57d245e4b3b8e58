# Run as `scripts/check.sh lint`, which pins the version and selects the files added since release 0.1.0.
version: "2"
run:
  build-tags: [integration, memory]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
linters:
  default: none
  enable: [errcheck, govet, staticcheck, unused, ineffassign, misspell, unconvert, errorlint]
  settings:
    errcheck:
      exclude-functions: # a connection or descriptor that fails here fails at its next use
        - (net.Conn).SetDeadline
        - (net.Conn).SetReadDeadline
        - (net.Conn).SetWriteDeadline
        - (*crypto/tls.Conn).SetWriteDeadline
        - golang.org/x/sys/unix.Close
        - golang.org/x/sys/unix.SetsockoptInt
        - golang.org/x/sys/unix.RawSyscall
        - golang.org/x/sys/unix.TimerfdSettime
        - fmt.Sscanf
    errorlint: # an error of ours is compared next to where it is made
      comparison: false
      asserts: false
    staticcheck:
      # Client-facing errors keep Redis' capital letters (ST1005). Comments say what something is in their own words
      # (ST1020-1022), and conditions are written as they are thought (QF).
      checks: [all, -ST1005, -ST1020, -ST1021, -ST1022, -QF1001, -QF1002, -QF1008]
  exclusions:
    presets: [std-error-handling]
    rules:
      - text: field _struct is unused # it tells the codec how to write the struct
        linters: [unused]
      - text: age\.(ParseRecipients|GenerateX25519Identity) is deprecated # backups must keep accepting X25519 keys
        linters: [staticcheck]
