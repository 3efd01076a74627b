// Package kbroker gives tests a Kafka-compatible broker. The package depends only on the standard library.
//
// It starts the kbroker binary that KBROKER_BIN names, or the one in PATH. If KBROKER_URL is set, it uses the running
// broker at that HTTP URL instead. If the broker rejects a call or a wait times out, the test fails with the broker's
// error message. When a test fails, the broker's state is added to its log (see Kafka.Report).
//
// Package github.com/kbroker/kbroker/kbrokertest runs the broker in the test's process instead.
package kbroker

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Kafka is a broker or a cluster. It is safe for concurrent use.
type Kafka struct {
	server    *server
	root      string // the path of its control API
	bootstrap string
	topics    []NewTopic    // to create again after each reset
	timeout   time.Duration // timeout of waits; 0 for the broker's default
	stop      func()
	options   options // the start options; Cluster reuses some of them
	security  Security
	baselines *baselines
	holders   *holders
}

// Option configures a broker.
type Option func(*options)

type options struct {
	topics, flags          []string
	security, kafkaVersion string
	setup                  string
	keepOffsets            bool
	// hostSetup makes a cluster start with the setup file of the broker at KBROKER_URL, which it stands in for.
	hostSetup bool
}

// Topics creates topics, given as "orders" or "orders:3", at startup and again after each Clean.
func Topics(topics ...string) Option {
	return func(o *options) { o.topics = append(o.topics, topics...) }
}

// Setup names a file that declares topics, records, schemas and ACLs. Each Clean returns to them. If KBROKER_URL is
// set, start that broker with --setup instead.
func Setup(file string) Option { return func(o *options) { o.setup = file } }

// Flags passes flags such as "--set=num.partitions=3" to kbroker. They are ignored if KBROKER_URL is set.
func Flags(flags ...string) Option { return func(o *options) { o.flags = append(o.flags, flags...) } }

// SecurityProtocol enables TLS, SASL or both, with a generated certificate and user: "SSL", "SASL_PLAINTEXT" or
// "SASL_SSL". See Kafka.Security.
func SecurityProtocol(protocol string) Option { return func(o *options) { o.security = protocol } }

// KafkaVersion makes the broker behave as a Kafka release, such as "3.6".
func KafkaVersion(version string) Option { return func(o *options) { o.kafkaVersion = version } }

// KeepOffsets makes each partition that Clean empties continue at its old end offset instead of 0. Readers without a
// group need that if they keep running from test to test. Declare their topics with Topics or in a Baseline.
func KeepOffsets() Option { return func(o *options) { o.keepOffsets = true } }

// Start gives a test an empty broker, which stops when the test ends.
func Start(t testing.TB, with ...Option) *Kafka {
	t.Helper()
	k, err := Open(with...)
	check(t, err)
	t.Cleanup(k.Close)
	k.Clean(t)
	return k
}

// Main is for TestMain. It starts a broker that all tests of a package share, and runs the tests.
//
//	var kafka *kbroker.Kafka
//
//	func TestMain(m *testing.M) { kbroker.Main(m, &kafka, kbroker.Topics("orders:3")) }
func Main(m *testing.M, kafka **Kafka, with ...Option) {
	k, err := Open(with...)
	if err != nil {
		fmt.Fprintln(os.Stderr, "kbroker:", err)
		os.Exit(1)
	}
	defer k.Close()
	*kafka = k
	m.Run() // the test binary exits with its result
	printSummary()
}

// urlBrokerInUse is set from when Open returns the broker at KBROKER_URL until the caller closes it.
var urlBrokerInUse atomic.Bool

// Open starts an in-memory broker on free ports. The broker stops when Close is called or this process exits.
//
// If KBROKER_URL is set, Open returns the running broker at that URL instead. Only one caller can use that broker at a
// time. Until that caller calls Close, each further call of Open gets a separate single-broker cluster, which runs in
// the same kbroker process.
//
// Under "kbroker exec", one caller at a time gets the broker of that run, unless it needs other flags. The other
// callers get their own brokers.
func Open(with ...Option) (*Kafka, error) {
	var o options
	for _, option := range with {
		option(&o)
	}
	named := os.Getenv("KBROKER_URL")
	isOfExec := named == os.Getenv("KBROKER_EXEC_URL")
	if named != "" && !isOfExec {
		return connect(named, o)
	}

	var flags []string
	if named != "" {
		flags = append(flags, "--join-exec")
	}
	for _, topic := range o.topics {
		flags = append(flags, "--topic="+topic)
	}
	if o.security != "" {
		flags = append(flags, "--security-protocol="+o.security)
	}
	if o.kafkaVersion != "" {
		flags = append(flags, "--kafka-version="+o.kafkaVersion)
	}
	if o.setup != "" {
		flags = append(flags, "--setup="+o.setup)
	}
	hello, stop, err := startProgram(append(flags, o.flags...))
	if err != nil {
		return nil, err
	}
	s, err := newServer(hello.URL)
	if err != nil {
		stop()
		return nil, err
	}
	return &Kafka{server: s, root: "/v1", bootstrap: hello.Bootstrap, stop: stop, options: o, security: hello.Security,
		topics: hello.Topics, baselines: new(baselines), holders: new(holders)}, nil
}

func connect(address string, o options) (*Kafka, error) {
	s, err := newServer(address)
	if err != nil {
		return nil, err
	}
	specs, err := newTopics(o.topics)
	if err != nil {
		return nil, err
	}
	listening, err := s.bootstrap("/v1")
	if err != nil {
		return nil, err
	}
	if o.setup != "" {
		fmt.Fprintln(os.Stderr, "kbroker: KBROKER_URL is set, so start that broker with --setup", o.setup)
	}
	// Start a separate cluster if the running broker is in use, or if the options set a security protocol or Kafka
	// version, which a running broker can't change.
	if o.security != "" || o.kafkaVersion != "" || urlBrokerInUse.Swap(true) {
		o.hostSetup = true
		return s.startCluster(1, specs, o)
	}
	k := &Kafka{server: s, root: "/v1", bootstrap: cmp.Or(os.Getenv("KBROKER_BOOTSTRAP"), listening), topics: specs,
		options: o, baselines: new(baselines), holders: new(holders),
		stop: sync.OnceFunc(func() { urlBrokerInUse.Store(false) })}
	if len(specs) > 0 {
		if err := s.call("POST", "/v1/topics", specs, nil); err != nil {
			k.Close()
			return nil, err
		}
	}
	return k, nil
}

// newTopics parses NAME:PARTITIONS:REPLICAS:POLICY, as the flag --topic does.
func newTopics(texts []string) (topics []NewTopic, err error) {
	for _, text := range texts {
		parts := strings.Split(text+":::", ":")
		topic := NewTopic{Name: parts[0]}
		for i, to := range []*int{&topic.Partitions, &topic.Replicas} {
			if *to, err = strconv.Atoi("0" + parts[i+1]); err != nil {
				return nil, fmt.Errorf("invalid topic %q: it must be NAME or NAME:PARTITIONS", text)
			}
		}
		if parts[3] != "" {
			topic.Config = map[string]string{"cleanup.policy": parts[3]}
		}
		topics = append(topics, topic)
	}
	return topics, nil
}

// Close stops what Open has started.
func (k *Kafka) Close() { k.stop() }

// Bootstrap returns the value for bootstrap.servers.
func (k *Kafka) Bootstrap() string {
	k.declareInputs()
	return k.bootstrap
}

// Addrs returns the bootstrap servers as a list.
func (k *Kafka) Addrs() []string { return strings.Split(k.Bootstrap(), ",") }

// URL returns the base URL of the broker's HTTP API.
func (k *Kafka) URL() string {
	k.declareInputs()
	return k.server.url
}

// RegistryURL returns the URL of the schema registry. With SecurityProtocol, it includes the credentials. If that
// protocol uses TLS, the URL uses HTTPS, and clients need TLSConfig.
func (k *Kafka) RegistryURL() string {
	if s := k.security; s.RegistryPort != 0 {
		host, _, _ := net.SplitHostPort(k.Addrs()[0]) // the broker reported this address, so it is valid
		u := url.URL{Scheme: "https", Host: net.JoinHostPort(host, strconv.Itoa(s.RegistryPort))}
		if s.Username != "" {
			u.User = url.UserPassword(s.Username, s.Password)
		}
		return u.String()
	}
	plain := k.URL() + k.registryPath()
	if k.options.security != "" && k.server.login != nil {
		return strings.Replace(plain, "//", "//"+k.server.login.String()+"@", 1)
	}
	return plain
}

func (k *Kafka) registryPath() string {
	if k.root == "/v1" {
		return "/registry"
	}
	return k.root + "/registry"
}

// Within returns a view of the broker whose waits use this timeout instead of 10 seconds.
func (k *Kafka) Within(timeout time.Duration) *Kafka {
	view := *k
	view.timeout = max(timeout, time.Nanosecond)
	return &view
}

// Cluster starts a separate cluster with k's security protocol, Kafka version and KeepOffsets. It stops when the test
// ends.
func (k *Kafka) Cluster(t testing.TB, brokers int, topics ...string) *Kafka {
	t.Helper()
	specs, err := newTopics(topics)
	check(t, err)
	cluster, err := k.server.startCluster(brokers, specs,
		options{security: k.options.security, kafkaVersion: k.options.kafkaVersion, keepOffsets: k.options.keepOffsets})
	check(t, err)
	t.Cleanup(cluster.Close)
	cluster.reportOnFailure(t)
	return cluster
}

// Report describes topics, consumer lag, closed connections, faults and the last requests.
func (k *Kafka) Report() string {
	var report struct{ Text string }
	if err := k.server.call("GET", k.root+"/report", nil, &report); err != nil {
		return "failed to get the broker's report: " + err.Error()
	}
	return report.Text
}

func (k *Kafka) reportOnFailure(t testing.TB) {
	t.Helper()
	t.Cleanup(func() {
		t.Helper()
		if t.Failed() {
			t.Logf("kbroker at %s:\n%s", k.bootstrap, k.Report())
		}
	})
}

// Call calls any route of the control API. It sends body as JSON and decodes the response into result. Both may be nil.
func (k *Kafka) Call(t testing.TB, method, path string, body, result any) {
	t.Helper()
	k.declareInputs()
	check(t, k.server.call(method, k.root+path, body, result))
}

// object is a JSON object.
type object = map[string]any

// timed adds the timeout that was set with Within to a request.
func (k *Kafka) timed(fields object) object {
	if k.timeout > 0 {
		fields["timeout"] = k.timeout.String()
	}
	return fields
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("kbroker: %v", err)
	}
}
