version: "2"
run:
  timeout: 30m # CI runs it at a low priority, beside other work
formatters:
  enable: [gofmt]
linters:
  default: none
  enable: [bodyclose, depguard, errcheck, errorlint, govet, ineffassign, lll, noctx, sloglint, staticcheck, unconvert, unused]
  settings:
    errcheck:
      exclude-functions: ["(io.Closer).Close", "(net.Conn).Close", "(net.Listener).Close", "(*os.File).Close", "golang.org/x/sys/unix.Close", "fmt.Fprint", "fmt.Fprintf", "fmt.Fprintln", "(*flag.FlagSet).Parse"]
    staticcheck: {checks: ["all", "-ST*", "-QF*"]}
    lll: {line-length: 120}
    sloglint: {no-global: all, static-msg: true}
    depguard:
      rules: # the layers of this module's packages are in internal/testutil/layers
        schema: {files: ["**/registry/schema/**/*.go", "**/registry/schema/*.go", "!$test"], list-mode: lax, deny: [{pkg: net/http, desc: schema does no I/O}]}
        start: {files: ["!$test"], list-mode: lax, deny: [{pkg: github.com/santhosh-tekuri/jsonschema, desc: its init adds 6 ms to each start}]}
  exclusions:
    rules:
      - {linters: [lll], source: '`[^`]{60,}|"[^"]{60,}"|^listener\.'} # a long string stays in one piece
      - {linters: [lll], path: wire/guard/schema_gen}
      - {path: _test\.go, linters: [errcheck, noctx]}
      - {path: wire/guard/gen|bench/kperf|compat-tests/kdiff, linters: [noctx]} # programs that end by themselves
