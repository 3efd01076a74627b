version: "2"
run:
  timeout: 10m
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
      rules:
        config: {files: ["**/internal/config/*.go", "!$test"], list-mode: lax, allow: [github.com/kbroker/kbroker/internal/base/text], deny: [{pkg: github.com/kbroker/kbroker, desc: config is the lowest layer}]}
        clock: {files: ["**/internal/base/clock/*.go", "!$test"], list-mode: lax, allow: [github.com/kbroker/kbroker/internal/base/timeheap], deny: [{pkg: github.com/kbroker/kbroker, desc: clock knows nothing of what it measures}]}
        text: {files: ["**/internal/base/text/*.go", "!$test"], list-mode: lax, deny: [{pkg: github.com/kbroker/kbroker, desc: text knows nothing of what it says}]}
        storage: {files: ["**/storage/**/*.go", "!$test"], list-mode: lax, deny: [
          {pkg: github.com/kbroker/kbroker/cluster, desc: storage is below cluster}, {pkg: github.com/kbroker/kbroker/wire, desc: storage is below wire},
          {pkg: github.com/kbroker/kbroker/handlers, desc: storage is below handlers}, {pkg: github.com/kbroker/kbroker/internal/coord, desc: storage is below coord}]}
        log: {files: ["**/storage/*.go", "**/storage/batch/*.go", "**/storage/vfs/*.go", "!$test"], list-mode: lax, deny: [{pkg: github.com/kbroker/kbroker/storage/dirs, desc: a log is below the data directories}]}
        dirs: {files: ["**/storage/dirs/*.go", "!$test"], list-mode: lax, deny: [{pkg: github.com/kbroker/kbroker, desc: dirs is above storage only}], allow: [
          github.com/kbroker/kbroker/internal/base/held, github.com/kbroker/kbroker/internal/base/text, github.com/kbroker/kbroker/internal/base/wake, github.com/kbroker/kbroker/storage]}
        cluster: {files: ["**/cluster/*.go", "!$test"], list-mode: lax, deny: [{pkg: github.com/kbroker/kbroker, desc: cluster is above its own rooms and storage only}], allow: [
          github.com/kbroker/kbroker/internal/base/clock, github.com/kbroker/kbroker/cluster/fetcher, github.com/kbroker/kbroker/cluster/metadata, github.com/kbroker/kbroker/cluster/quorum, github.com/kbroker/kbroker/cluster/replica, github.com/kbroker/kbroker/cluster/replication, github.com/kbroker/kbroker/internal/config, github.com/kbroker/kbroker/internal/base/text, github.com/kbroker/kbroker/internal/base/timeheap, github.com/kbroker/kbroker/internal/base/wake, github.com/kbroker/kbroker/storage]}
        metadata: {files: ["**/cluster/metadata/*.go", "!$test"], list-mode: lax, deny: [{pkg: github.com/kbroker/kbroker, desc: metadata is above storage only}], allow: [
          github.com/kbroker/kbroker/internal/config, github.com/kbroker/kbroker/internal/base/text, github.com/kbroker/kbroker/storage]}
        quorum: {files: ["**/cluster/quorum/*.go", "!$test"], list-mode: lax, deny: [{pkg: github.com/kbroker/kbroker, desc: "quorum and replica are above metadata and don't know each other"}], allow: [
          github.com/kbroker/kbroker/cluster/metadata, github.com/kbroker/kbroker/internal/config, github.com/kbroker/kbroker/internal/base/text, github.com/kbroker/kbroker/internal/base/wake, github.com/kbroker/kbroker/storage]}
        replica: {files: ["**/cluster/replica/*.go", "!$test"], list-mode: lax, deny: [{pkg: github.com/kbroker/kbroker, desc: "quorum and replica are above metadata and don't know each other"}], allow: [
          github.com/kbroker/kbroker/cluster/metadata, github.com/kbroker/kbroker/internal/config, github.com/kbroker/kbroker/internal/base/held, github.com/kbroker/kbroker/internal/base/text, github.com/kbroker/kbroker/internal/base/wake, github.com/kbroker/kbroker/storage]}
        fetcher: {files: ["**/cluster/fetcher/*.go", "!$test"], list-mode: lax, deny: [{pkg: github.com/kbroker/kbroker, desc: fetcher is above replica only}], allow: [
          github.com/kbroker/kbroker/cluster/metadata, github.com/kbroker/kbroker/cluster/replica, github.com/kbroker/kbroker/internal/config, github.com/kbroker/kbroker/storage]}
        replication: {files: ["**/cluster/replication/*.go", "!$test"], list-mode: lax, deny: [{pkg: github.com/kbroker/kbroker, desc: replication is above fetcher and replica only}], allow: [
          github.com/kbroker/kbroker/cluster/fetcher, github.com/kbroker/kbroker/cluster/metadata, github.com/kbroker/kbroker/cluster/replica, github.com/kbroker/kbroker/cluster/interbroker, github.com/kbroker/kbroker/internal/base/wake, github.com/kbroker/kbroker/storage]}
        gossip: {files: ["**/cluster/gossip/*.go", "!$test"], list-mode: lax, allow: [github.com/kbroker/kbroker/internal/base/wake], deny: [{pkg: github.com/kbroker/kbroker, desc: gossip knows nothing of Kafka or of the cluster's metadata}]}
        peers: {files: ["**/cluster/peers/*.go", "!$test"], list-mode: lax, allow: [github.com/kbroker/kbroker/internal/base/text, github.com/kbroker/kbroker/internal/base/wake], deny: [{pkg: github.com/kbroker/kbroker, desc: peers carries bytes and knows nothing of what they say}]}
        formation: {files: ["**/cluster/formation/*.go", "!$test"], list-mode: lax, deny: [
          {pkg: github.com/kbroker/kbroker/wire, desc: formation is below wire}, {pkg: github.com/kbroker/kbroker/handlers, desc: formation is below handlers}, {pkg: github.com/kbroker/kbroker/internal/broker, desc: formation is below broker},
          {pkg: github.com/kbroker/kbroker/cluster/peers, desc: formation is handed its calls}, {pkg: github.com/kbroker/kbroker/internal/coord, desc: formation is below coord}, {pkg: github.com/kbroker/kbroker/cluster/interbroker, desc: formation is below interbroker}]}
        interbroker: {files: ["**/cluster/interbroker/*.go", "!$test"], list-mode: lax, allow: [github.com/kbroker/kbroker/internal/base/wake], deny: [{pkg: github.com/kbroker/kbroker, desc: interbroker is below all that ask other brokers}]}
        coordinators: {files: ["**/internal/coord/*.go", "**/groupcoord/*.go", "**/internal/txncoord/*.go", "**/internal/share/sharecoord/*.go", "!$test"], list-mode: lax, deny: [
          {pkg: github.com/kbroker/kbroker/wire, desc: coordinators are below wire}, {pkg: github.com/kbroker/kbroker/handlers, desc: coordinators are below handlers}]}
        share: {files: ["**/internal/share/*.go", "**/internal/share/deadletter/*.go", "!$test"], list-mode: lax, deny: [
          {pkg: github.com/kbroker/kbroker/wire, desc: share is below wire}, {pkg: github.com/kbroker/kbroker/handlers, desc: share is below handlers}]}
        follow: {files: ["**/internal/clusterlink/*.go", "!$test"], list-mode: lax, deny: [
          {pkg: github.com/kbroker/kbroker/wire, desc: follow is below wire}, {pkg: github.com/kbroker/kbroker/handlers, desc: follow is below handlers},
          {pkg: github.com/kbroker/kbroker/internal/broker, desc: follow is below broker}]}
        schema: {files: ["**/internal/registry/schema/**/*.go", "**/internal/registry/schema/*.go", "!$test"], list-mode: lax, allow: [github.com/kbroker/kbroker/internal/registry/schema], deny: [
          {pkg: github.com/kbroker/kbroker, desc: schema knows only its languages}, {pkg: net/http, desc: schema does no I/O}]}
        start: {files: ["!$test"], list-mode: lax, deny: [{pkg: github.com/santhosh-tekuri/jsonschema, desc: its init takes 6 ms},
          {pkg: google.golang.org/protobuf/reflect/protodesc, desc: its init takes 0.6 ms}, {pkg: github.com/bufbuild/protocompile/linker, desc: it imports protodesc}]}
        catalog: {files: ["**/internal/registry/catalog/*.go", "!$test"], list-mode: lax, allow: [github.com/kbroker/kbroker/internal/registry/schema], deny: [{pkg: github.com/kbroker/kbroker, desc: the catalog is a core without I/O}]}
        inspect: {files: ["**/internal/offline/inspect/*.go", "!$test"], list-mode: lax, deny: [
          {pkg: github.com/kbroker/kbroker/wire, desc: inspect reads files}, {pkg: github.com/kbroker/kbroker/handlers, desc: inspect reads files},
          {pkg: github.com/kbroker/kbroker/internal/broker, desc: inspect runs nothing}, {pkg: github.com/kbroker/kbroker/internal/coord, desc: inspect runs nothing},
          {pkg: github.com/kbroker/kbroker/groupcoord, desc: inspect runs nothing}]}
        adopt: {files: ["**/internal/offline/adopt/*.go", "!$test"], list-mode: lax, allow: [github.com/kbroker/kbroker/internal/coord/schema], deny: [
          {pkg: github.com/kbroker/kbroker/wire, desc: adopt answers nobody}, {pkg: github.com/kbroker/kbroker/handlers, desc: adopt answers nobody},
          {pkg: github.com/kbroker/kbroker/internal/broker, desc: adopt is beside broker}, {pkg: github.com/kbroker/kbroker/internal/coord, desc: adopt runs no coordinator},
          {pkg: github.com/kbroker/kbroker/groupcoord, desc: adopt runs no coordinator}]}
        auth: {files: ["**/internal/auth/**/*.go", "!$test"], list-mode: lax, allow: [github.com/kbroker/kbroker/internal/auth, github.com/kbroker/kbroker/cluster/metadata, github.com/kbroker/kbroker/internal/config, github.com/kbroker/kbroker/internal], deny: [{pkg: github.com/kbroker/kbroker, desc: auth knows only settings and metadata}]}
        wire: {files: ["**/wire/**/*.go", "!$test"], list-mode: lax, deny: [
          {pkg: github.com/kbroker/kbroker/handlers, desc: wire knows no semantics}, {pkg: github.com/kbroker/kbroker/cluster, desc: wire knows no semantics}]}
  exclusions:
    rules:
      - {linters: [lll], source: '`[^`]{60,}|"[^"]{60,}"|^listener\.'} # a long string stays in one piece
      - {linters: [lll], path: wire/guard/schema_gen}
      - {path: _test\.go, linters: [errcheck, noctx]}
      - {path: wire/guard/gen|bench/kperf|compat-tests/kdiff, linters: [noctx]} # programs that end by themselves
