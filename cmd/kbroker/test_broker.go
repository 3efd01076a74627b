package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/control/setup"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/objectstore"
)

const (
	securityFlag = "security-protocol"
	freeAddress  = "127.0.0.1:0"
)

func addSecurityFlag(flags *pflag.FlagSet) {
	flags.String(securityFlag, "", "Security `PROTOCOL`: SSL, SASL_PLAINTEXT or SASL_SSL. The command generates "+
		"the TLS certificate and the SASL user that the protocol needs.")
}

// testSetup is what a test broker, or the brokers of a test cluster, start with.
type testSetup struct {
	// configs has the configuration of each broker. cfg is the first, which also has the settings that they share.
	configs  []*config.Config
	cfg      *config.Config
	security *localcluster.Security
	log      *slog.Logger
	// fallbackHTTP replaces the address of --http if that is in use. It is empty if the user has chosen the address.
	fallbackHTTP string
	// bucket is nil unless --tiered-storage names a bucket.
	bucket   objectstore.Store
	clusters *localcluster.Host
	usage    apiUsage
}

// testBroker is the temporary broker of the commands exec and for-tests.
type testBroker struct {
	*broker.Broker
	*testSetup
}

// testAddresses holds a test broker's defaults for --listen and --http. An empty address means the usual default.
type testAddresses struct {
	kafka, http string
	// registryPort gives the schema registry a free port, if it has none.
	registryPort bool
}

// newTestSetup prepares the start of n brokers. If they don't start, the caller must close the setup's security.
func (p program) newTestSetup(ctx context.Context, flags *pflag.FlagSet, at testAddresses, n int) (*testSetup, error) {
	configs, security, err := testConfigs(flags, at, n)
	if err != nil {
		return nil, err
	}
	for _, cfg := range configs {
		cfg.Version = p.version
		if at.registryPort {
			addRegistryPort(cfg)
		}
	}
	limitMemory()

	cfg := configs[0]
	s := &testSetup{configs: configs, cfg: cfg, security: security, log: newLogger(cfg, p.errOut)}
	if !flags.Changed("log-level") {
		s.log = slog.New(quietHandler{s.log.Handler()})
	}
	if !flags.Changed("http") {
		s.fallbackHTTP = freeAddress
	}
	s.clusters = &localcluster.Host{Address: hostOf(cfg), Setup: cfg.Setup,
		Logger: logger.New(s.log.Handler(), cfg.LogLevel).Logger(logger.Root)}
	if s.bucket, err = openTieredBucket(ctx, cfg); err != nil {
		return nil, errors.Join(err, security.Close())
	}
	return s, nil
}

// removeFiles removes the temporary files, including those of the clusters that tests have started.
func (s *testSetup) removeFiles() { _, _ = s.clusters.CloseAll(), s.security.Close() }

// startTestBroker starts a test broker, and returns when it is ready.
func (p program) startTestBroker(ctx context.Context, flags *pflag.FlagSet, at testAddresses) (*testBroker, error) {
	s, err := p.newTestSetup(ctx, flags, at, 1)
	if err != nil {
		return nil, err
	}

	b := &testBroker{testSetup: s}
	options := broker.Options{FallbackHTTP: s.fallbackHTTP,
		Deps: broker.Deps{Clusters: s.clusters, WrapAPI: s.usage.observe, TieredStore: s.bucket}}
	if b.Broker, err = broker.StartWith(ctx, s.cfg, s.log, options); err != nil {
		return nil, errors.Join(err, s.security.Close())
	}
	if err := s.security.ServeRegistry(hostOf(s.cfg), b.RegistryHandler()); err != nil {
		return nil, errors.Join(err, b.close())
	}
	return b, nil
}

// addRegistryPort serves an enabled registry on a free port of the host of --http too, because some clients can't use a
// URL with a path. If --http names one address that other machines reach, the registry's URL stays there.
func addRegistryPort(cfg *config.Config) {
	hasPort := cfg.Registry.Address != "" || len(cfg.Registry.IfFree) > 0
	if !cfg.Registry.On || hasPort {
		return
	}
	host, _, _ := net.SplitHostPort(cfg.HTTP)
	isWildcard := host == "" || net.ParseIP(host).IsUnspecified()
	if isWildcard || config.IsLoopback(host) {
		cfg.Registry.Address = net.JoinHostPort(host, "0")
	}
}

// info returns what clients need to connect.
func (b *testBroker) info() testBrokerInfo {
	info := newTestBrokerInfo(b.cfg, b.Addrs()[0], b.HTTPAddr().String())
	info.Security = b.security.ForClients(b.cfg)
	return info
}

// close prepares for the exit of the process. If the broker has failed, it returns the reason.
func (b *testBroker) close() error {
	b.removeFiles()
	select {
	case <-b.Failed():
	default:
		if b.cfg.InMemory() {
			return nil // there is no data to save, and a graceful shutdown would wait for clients
		}
	}
	return b.Stop()
}

// testConfigs returns the configurations of n test brokers, with the certificate and the user that --security-protocol
// or --tls need. The defaults are passed as environment variables, so that flags override them.
func testConfigs(flags *pflag.FlagSet, at testAddresses, n int) ([]*config.Config, *localcluster.Security, error) {
	variables := slices.Concat(slices.DeleteFunc(os.Environ(), isForOtherProgram), testDefaults(at))
	configs, err := loadTestConfigs(flags, variables, n)
	if err != nil {
		return nil, nil, err
	}
	cfg := configs[0]
	joinsCluster := n == 1 && cfg.Cluster != nil
	switch {
	case cfg.HTTP == "" || !cfg.Control || cfg.TLS().HTTP:
		return nil, nil, errors.New("a test broker needs the control API over plain HTTP. Remove --http off, " +
			"--control off or --http-tls")
	case joinsCluster || len(cfg.Listeners) == 0:
		return nil, nil, errors.New("a test broker can't join a cluster. To get a test cluster, use kbroker exec " +
			"--brokers, or start a test broker and send it POST /v1/clusters")
	}

	protocol, _ := flags.GetString(securityFlag)
	security, err := localcluster.NewSecurity(protocol, cfg)
	if err != nil || len(security.Flags) == 0 {
		return configs, security, err
	}
	variables = append(variables, asVariables(security.Flags, security.Settings)...)
	if configs, err = loadTestConfigs(flags, variables, n); err != nil {
		return nil, nil, errors.Join(err, security.Close())
	}
	return configs, security, nil
}

func loadTestConfigs(flags *pflag.FlagSet, variables []string, n int) ([]*config.Config, error) {
	if n > 1 {
		return config.LoadTestCluster(sources.NewMerger(), flags, variables, n)
	}
	cfg, err := sources.LoadForTests(flags, variables)
	return []*config.Config{cfg}, err
}

// isForOtherProgram reports whether an entry of the environment looks like a setting. Such an entry is usually meant
// for the application under test, or for a broker with real data.
func isForOtherProgram(entry string) bool {
	name, _, _ := strings.Cut(entry, "=")
	if name == config.Environment("kafka-version") { // this variable lets CI run a suite against several releases
		return false
	}
	return strings.HasPrefix(name, "KAFKA_") || strings.HasPrefix(name, "KBROKER_") || name == "CLUSTER_ID"
}

// testDefaults returns the default flags of a test broker as environment variables.
func testDefaults(at testAddresses) []string {
	return asVariables(map[string]string{"listen": at.kafka, "http": at.http, "control": "on",
		"data-dir": config.MemoryDataDir, "log-level": "warn"}, nil)
}

// asVariables converts flags and Kafka properties to entries of the environment.
func asVariables(flags, properties map[string]string) (variables []string) {
	for flag, value := range flags {
		variables = append(variables, config.Environment(flag)+"="+value)
	}
	for name, value := range properties {
		variables = append(variables, "KAFKA_"+strings.ToUpper(strings.ReplaceAll(name, ".", "_"))+"="+value)
	}
	return variables
}

// keptWarnings lists the log messages that quietHandler keeps, because a test has no other way to learn of the problem.
var keptWarnings = []string{"closing connection", "setting may not have the intended effect", setup.DifferenceMessage,
	setup.ExpiredMessage}

// quietHandler drops warnings, because most of them report events that tests cause on purpose, such as killed brokers.
type quietHandler struct{ slog.Handler }

func (h quietHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level == slog.LevelWarn && !slices.Contains(keptWarnings, r.Message) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h quietHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return quietHandler{h.Handler.WithAttrs(attrs)}
}
func (h quietHandler) WithGroup(name string) slog.Handler {
	return quietHandler{h.Handler.WithGroup(name)}
}

// newTestBrokerInfo returns the connection details of a broker that listens on these addresses.
func newTestBrokerInfo(cfg *config.Config, kafka, http string) testBrokerInfo {
	u := url.URL{Scheme: "http", Host: dialable(http)}
	if user, password := cfg.FirstUser(); user != "" {
		u.User = url.UserPassword(user, string(password))
	}
	return testBrokerInfo{Bootstrap: dialable(kafka), URL: u.String()}
}

// dialable replaces a wildcard host with the loopback address.
func dialable(address string) string {
	if at, err := netip.ParseAddrPort(address); err == nil && at.Addr().IsUnspecified() {
		return net.JoinHostPort("127.0.0.1", strconv.Itoa(int(at.Port())))
	}
	return address
}
