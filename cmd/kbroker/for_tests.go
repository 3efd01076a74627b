package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/netip"
	"net/url"
	"os"
	"os/signal"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/localcluster"
)

// testGreeting is the one line that "kbroker for-tests" prints. The packages in sdk/ read it, so its names stay.
type testGreeting struct {
	Bootstrap string `json:"bootstrap,omitempty"`
	// URL is that of the HTTP port, with the login of the first user if there are users.
	URL   string `json:"url,omitempty"`
	Error string `json:"error,omitempty"`
}

// forTestsCommand runs a broker as the child of a test run. The system closes a pipe when its writer dies, however it
// dies, so the end of in works as the parent's end on every system.
func (p program) forTestsCommand(in io.Reader) *cobra.Command {
	cmd := &cobra.Command{
		Use: "for-tests", Short: "Run a broker for a test run, until standard input closes",
		Long: "Runs a broker in memory and on free ports, until standard input closes. A program that starts it with a " +
			"pipe there leaves no broker behind, even if it is killed.\n\n" +
			"It prints one line of JSON: {\"bootstrap\": ..., \"url\": ...} when it is ready, or {\"error\": ...}.\n\n" +
			"The broker's flags apply. Variables that begin with KAFKA_ or KBROKER_ don't: they are meant for the " +
			"service that is tested, or for a broker with real data.",
	}
	refuse := func(err error) error {
		if err != nil {
			_ = json.NewEncoder(p.out).Encode(testGreeting{Error: oneLine(err)}) // standard error has it, too
		}
		return err
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error { return refuse(noArguments(cmd, args)) }
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return refuse(flagError(cmd, err)) })
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := testConfig(cmd.Flags())
		if err != nil {
			return refuse(err)
		}
		cfg.Version = p.version
		limitMemory()
		ctx, stop := whileOpen(cmd.Context(), in)
		defer stop()
		log := newLogger(cfg, p.errOut)
		// By themselves, clusters would warn of each broker that a test kills.
		clusters := &localcluster.Host{Address: hostOf(cfg), Logger: logger.New(log.Handler(), cfg.LogLevel).Logger(logger.Root)}
		b, err := broker.StartWith(ctx, cfg, log, broker.Options{Surroundings: broker.Surroundings{Clusters: clusters}})
		if err != nil {
			return refuse(err)
		}
		if err := json.NewEncoder(p.out).Encode(greetingOf(cfg, b.Addrs()[0], b.HTTPAddr().String())); err != nil {
			return errors.Join(err, b.Stop())
		}
		select {
		case <-ctx.Done():
			if cfg.InMemory() {
				return nil // nothing is to be saved, and an orderly stop would wait for clients
			}
		case <-b.Failed():
		}
		return b.Stop()
	}
	return cmd
}

// testConfig returns the settings of a broker for tests. Its defaults take the place of the environment's variables,
// so flags win over them.
func testConfig(flags *pflag.FlagSet) (*config.Config, error) {
	var errs []error
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, "KAFKA_") || strings.HasPrefix(name, "KBROKER_") || name == "CLUSTER_ID" {
			errs = append(errs, os.Unsetenv(name))
		}
	}
	for flag, value := range map[string]string{"listen": "127.0.0.1:0", "http": "127.0.0.1:0", "control": "on",
		"data-dir": config.MemoryDataDir, "log-level": "error"} {
		errs = append(errs, os.Setenv(config.Environment(flag), value))
	}
	// Members learn of a reset with their next heartbeat, which these groups send every 5 seconds otherwise.
	for _, group := range []string{"CONSUMER", "SHARE", "STREAMS"} {
		errs = append(errs, os.Setenv("KAFKA_GROUP_"+group+"_HEARTBEAT_INTERVAL_MS", "100"),
			os.Setenv("KAFKA_GROUP_"+group+"_MIN_HEARTBEAT_INTERVAL_MS", "1"))
	}
	errs = append(errs, os.Setenv("KAFKA_GROUP_STREAMS_INITIAL_REBALANCE_DELAY_MS", "0"))
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	cfg, err := config.Load(flags)
	switch {
	case err != nil:
		return nil, err
	case cfg.HTTP == "" || !cfg.Control || cfg.TLS().HTTP:
		return nil, errors.New("tests steer this broker by plain HTTP (not allowed: --http off, --control off, --http-tls)")
	case cfg.Cluster != nil || len(cfg.Listeners) == 0:
		return nil, errors.New("this broker can't be part of a cluster (allowed: POST /v1/clusters starts a whole one)")
	}
	return cfg, nil
}

// whileOpen returns a context that ends when in does. Ctrl-C goes to a terminal's whole process group. If in is a pipe,
// it is left to the parent, whose tests still need the broker while they clean up, or stand in a debugger.
func whileOpen(ctx context.Context, in io.Reader) (context.Context, context.CancelFunc) {
	if file, ok := in.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode()&os.ModeCharDevice == 0 {
			signal.Ignore(os.Interrupt)
		}
	}
	ctx, stop := context.WithCancel(ctx)
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, in) // an error is an end, too
	}()
	return ctx, stop
}

// greetingOf says where a broker that listens at these addresses is reached.
func greetingOf(cfg *config.Config, kafka, http string) testGreeting {
	u := url.URL{Scheme: "http", Host: dialable(http)}
	if user, password := cfg.FirstUser(); user != "" {
		u.User = url.UserPassword(user, string(password))
	}
	return testGreeting{Bootstrap: dialable(kafka), URL: u.String()}
}

// dialable replaces a host that stands for all interfaces.
func dialable(address string) string {
	if at, err := netip.ParseAddrPort(address); err == nil && at.Addr().IsUnspecified() {
		return net.JoinHostPort("127.0.0.1", strconv.Itoa(int(at.Port())))
	}
	return address
}
