package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
)

// securityFlag is the only flag that for-tests adds to the broker's.
const securityFlag = "security-protocol"

// testBrokerInfo is the one line that "kbroker for-tests" prints. The packages in sdk/ read it, so its field names must
// not change.
type testBrokerInfo struct {
	Bootstrap string `json:"bootstrap,omitempty"`
	// URL is the base URL of the HTTP listener. It includes the first user's credentials, if there are users.
	URL      string            `json:"url,omitempty"`
	Security *control.Security `json:"security,omitempty"`
	Error    string            `json:"error,omitempty"`
}

// forTestsCommand returns the command that runs a broker as a child process of a test run. The broker exits at EOF on
// the reader, which is normally a pipe on standard input. Every operating system closes a pipe when its writer dies, so
// the broker can't outlive its parent process.
func (p program) forTestsCommand(in io.Reader) *cobra.Command {
	cmd := &cobra.Command{
		Use: "for-tests", Short: "Run a temporary broker for tests until standard input closes",
		Long: "Run an in-memory broker on free ports until standard input closes. If a program starts the broker with a " +
			"pipe as standard input, the broker exits together with that program, even if the program is killed.\n\nThe " +
			`command prints one line of JSON: {"bootstrap": ..., "url": ...} when it is ready, or {"error": ...}. With TLS ` +
			`or SASL, the "security" field contains the CA certificate, the path of its file, and the SASL credentials.` +
			"\n\nAll broker flags are accepted. Five defaults differ from those shown below: --listen and --http use free " +
			"ports on 127.0.0.1, data is kept in memory, --control is on, and --log-level is warn. KAFKA_ and KBROKER_ " +
			"environment variables other than KBROKER_KAFKA_VERSION are ignored, because they are usually intended for the " +
			"application under test or for a broker with real data.",
		Example: "  kbroker for-tests --topic orders:3 --security-protocol SASL_SSL",
	}
	cmd.Flags().String(securityFlag, "", "Security `PROTOCOL`: SSL, SASL_PLAINTEXT or SASL_SSL. The command generates "+
		"the TLS certificate and the SASL user that the protocol needs.")
	reject := func(err error) error {
		if err != nil {
			// The error is also returned, so it is printed to standard error too.
			_ = json.NewEncoder(p.out).Encode(testBrokerInfo{Error: oneLine(err)})
		}
		return err
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error { return reject(noArguments(cmd, args)) }
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return reject(flagError(cmd, err)) })
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := testConfig(cmd.Flags())
		if err != nil {
			return reject(err)
		}
		cfg, security, err := secureTestConfig(cfg, cmd.Flags())
		if err != nil {
			return reject(err)
		}
		// Close only removes temporary files, so its error is ignored.
		defer func() { _ = security.Close() }()
		cfg.Version = p.version
		limitMemory()
		ctx, stop := cancelAtEOF(cmd.Context(), in)
		defer stop()
		log := newLogger(cfg, p.errOut)
		if !cmd.Flags().Changed("log-level") {
			log = slog.New(quietHandler{log.Handler()})
		}
		clusters := &localcluster.Host{Address: hostOf(cfg),
			Logger: logger.New(log.Handler(), cfg.LogLevel).Logger(logger.Root)}
		bucket, err := openTieredBucket(ctx, cfg)
		if err != nil {
			return reject(err)
		}
		b, err := broker.StartWith(ctx, cfg, log,
			broker.Options{Deps: broker.Deps{Clusters: clusters, TieredStore: bucket}})
		if err != nil {
			return reject(err)
		}
		defer clusters.CloseAll() //nolint:errcheck // only to remove their CA certificates
		if err := security.ServeRegistry(hostOf(cfg), b.RegistryHandler()); err != nil {
			return reject(errors.Join(err, b.Stop()))
		}
		greeting := newTestBrokerInfo(cfg, b.Addrs()[0], b.HTTPAddr().String())
		greeting.Security = security.ForClients(cfg)
		if err := json.NewEncoder(p.out).Encode(greeting); err != nil {
			return errors.Join(err, b.Stop())
		}
		select {
		case <-ctx.Done():
			if cfg.InMemory() {
				// Exit without stopping the broker: there is no data to save, and a graceful shutdown would wait for clients.
				return nil
			}
		case <-b.Failed():
		}
		return b.Stop()
	}
	return cmd
}

// testConfig returns the configuration of a test broker. It removes the broker's variables from the environment, and
// sets the test defaults as environment variables instead, so that flags override them.
func testConfig(flags *pflag.FlagSet) (*config.Config, error) {
	var errs []error
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if name == config.Environment("kafka-version") { // this variable lets CI run a suite against several releases
			continue
		}
		if strings.HasPrefix(name, "KAFKA_") || strings.HasPrefix(name, "KBROKER_") || name == "CLUSTER_ID" {
			errs = append(errs, os.Unsetenv(name))
		}
	}
	for flag, value := range map[string]string{"listen": "127.0.0.1:0", "http": "127.0.0.1:0", "control": "on",
		"data-dir": config.MemoryDataDir, "log-level": "warn"} {
		errs = append(errs, os.Setenv(config.Environment(flag), value))
	}
	// When a test resets the broker, group members notice only at their next heartbeat, so shorten the default interval of
	// 5 seconds.
	for _, group := range []string{"CONSUMER", "SHARE", "STREAMS"} {
		errs = append(errs, os.Setenv("KAFKA_GROUP_"+group+"_HEARTBEAT_INTERVAL_MS", "100"),
			os.Setenv("KAFKA_GROUP_"+group+"_MIN_HEARTBEAT_INTERVAL_MS", "1"))
	}
	errs = append(errs, os.Setenv("KAFKA_GROUP_STREAMS_INITIAL_REBALANCE_DELAY_MS", "0"))
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	cfg, err := sources.Load(flags)
	switch {
	case err != nil:
		return nil, err
	case cfg.HTTP == "" || !cfg.Control || cfg.TLS().HTTP:
		return nil, errors.New("a test broker needs the control API over plain HTTP. Remove --http off, --control off or --http-tls")
	case cfg.Cluster != nil || len(cfg.Listeners) == 0:
		return nil, errors.New("a test broker can't join a cluster. To get a test cluster, start a test broker and " +
			"send it POST /v1/clusters")
	}
	return cfg, nil
}

// secureTestConfig adds the certificate and the user that --security-protocol or --tls need.
func secureTestConfig(cfg *config.Config, flags *pflag.FlagSet) (*config.Config, *localcluster.Security, error) {
	// This can't fail, because the command defines the flag.
	protocol, _ := flags.GetString(securityFlag)
	security, err := localcluster.NewSecurity(protocol, cfg)
	if err != nil || len(security.Flags) == 0 {
		return cfg, security, err
	}
	for flag, value := range security.Flags {
		err = errors.Join(err, os.Setenv(config.Environment(flag), value))
	}
	for name, value := range security.Settings {
		err = errors.Join(err, os.Setenv("KAFKA_"+strings.ToUpper(strings.ReplaceAll(name, ".", "_")), value))
	}
	if err == nil {
		cfg, err = sources.Load(flags)
	}
	if err != nil {
		return nil, nil, errors.Join(err, security.Close())
	}
	return cfg, security, nil
}

// quietHandler drops warnings, because most of them report events that tests cause on purpose, such as killed brokers.
// It keeps the warnings about connections that the broker closed, because the client sees only EOF and not the reason.
type quietHandler struct{ slog.Handler }

func (h quietHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level == slog.LevelWarn && r.Message != "closing connection" {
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

// cancelAtEOF returns a context that is canceled when the reader reaches EOF.
//
// Ctrl-C is delivered to a terminal's whole process group. If the reader is a pipe, the broker ignores the signal and
// runs until the parent process exits. The parent's tests still need the broker while they clean up or pause in a
// debugger.
func cancelAtEOF(ctx context.Context, in io.Reader) (context.Context, context.CancelFunc) {
	if file, ok := in.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode()&os.ModeCharDevice == 0 {
			ignoreInterrupts()
		}
	}
	ctx, stop := context.WithCancel(ctx)
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, in) // a read error counts as EOF
	}()
	return ctx, stop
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
