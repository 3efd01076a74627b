package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/kbroker/kbroker/cmd/kbroker/version"
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/cli/rpk"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/localcluster"
)

// programVersion returns the version to show.
func programVersion() string {
	if version.Linked != "" {
		return version.Linked
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return "dev"
}

func main() {
	runtime.MemProfileRate = 0 // linking runtime/pprof turns the sampling of allocations on; only --pprof needs it
	ctx := signalContext()
	useBoundHTTP()
	if streamsRecords(os.Args) {
		streamBallast = newBallast(streamBallastBytes)
	}
	if tool, args := kafkaTool(os.Args); tool != "" {
		os.Exit(kafka.Call(ctx, tool, args, kafka.IO{In: os.Stdin, Out: os.Stdout, Err: os.Stderr,
			Version: programVersion(), DescribeController: describeController, ZooKeeper: zooKeeperBrokers{}}))
	}
	if len(os.Args) > 1 && os.Args[1] == "rpk" {
		os.Exit(rpk.Call(ctx, os.Args[2:], os.Stdin, os.Stdout, os.Stderr))
	}

	p := program{out: os.Stdout, errOut: os.Stderr, version: programVersion(), runBroker: outliveTerminal(runBroker)}
	os.Exit(p.main(ctx, os.Args[1:]))
}

// runBroker runs a broker that has this process to itself, until ctx ends.
func runBroker(ctx context.Context, cfg *config.Config, log *slog.Logger) error {
	defer runtime.KeepAlive(newBallast(ballastBytes))
	if cfg.Cluster != nil || cfg.ZooKeeper != nil {
		defer notifySystemdAfter(log, clusterStartTimeout)()
		// Heartbeats allocate memory even without clients, so an idle broker periodically returns memory to the OS.
		go whenIdle(ctx, debug.FreeOSMemory)
	}
	acceptControllerProbes(ctx, cfg, log)

	bucket, err := openTieredBucket(ctx, cfg)
	if err != nil {
		return err
	}
	clusters := &localcluster.Host{Address: hostOf(cfg), Logger: log, Setup: cfg.Setup}
	// The error is ignored, because the process is about to exit.
	defer func() { _ = clusters.CloseAll() }()

	options := broker.Options{
		Ready: func(b *broker.Broker) { announceReady(cfg, b, log, os.Stdout, os.Stderr) },
		Deps:  broker.Deps{Clusters: clusters, TieredStore: bucket},
	}
	allowHTTPFallback(cfg, log, &options)
	allowImageHTTPFallback(cfg, log, &options)
	if cfg.ZooKeeper != nil {
		return broker.RunWithZooKeeper(ctx, cfg, log, options, newZooKeeperClient(ctx, cfg))
	}
	return broker.Run(ctx, cfg, log, options)
}

// allowHTTPFallback applies cfg.FallbackHTTP, with a warning if the broker needs it.
func allowHTTPFallback(cfg *config.Config, log *slog.Logger, options *broker.Options) {
	if cfg.FallbackHTTP == "" {
		return
	}
	log = logger.New(log.Handler(), cfg.LogLevel).Logger(logger.Root)
	options.FallbackHTTP = cfg.FallbackHTTP
	options.HTTPBound = func(address net.Addr) {
		if address.String() != cfg.HTTP {
			log.Warn("the default HTTP port is in use, so a free port is used; pass it to kbroker status, healthcheck, "+
				"backup and other commands with --http, or they query the other program",
				"default", cfg.HTTP, "http", address.String())
		}
	}
}

// kafkaTool returns the name of the Kafka tool to run, such as kafka-topics, or "" if there is none. The name is either
// the program's own name, through a symbolic link, or its first argument.
func kafkaTool(args []string) (tool string, rest []string) {
	if tool = kafka.Named(args[0]); tool == "" && len(args) > 1 {
		args = args[1:]
		tool = kafka.Named(args[0])
	}
	return tool, args[1:]
}

// hostOf returns the host that the broker listens on. Test clusters that the broker starts use the same host. A
// dedicated controller has no client listener and starts no test clusters.
func hostOf(cfg *config.Config) string {
	if len(cfg.Listeners) == 0 {
		return ""
	}
	host, _, _ := net.SplitHostPort(cfg.Listeners[0].Addresses[0])
	return cmp.Or(host, "0.0.0.0")
}

// main runs the command line and returns the exit code.
func (p program) main(ctx context.Context, args []string) int {
	root := p.commandFor(args)
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return 0
	}
	if code, ok := errors.AsType[exitCode](err); ok {
		return int(code)
	}
	if usage := (usageError{}); errors.As(err, &usage) {
		fmt.Fprintf(p.errOut, "kbroker: %s (see '%s --help')\n", text.Printable(oneLine(err)), cmd.CommandPath())
		return 2
	}
	fmt.Fprintf(p.errOut, "kbroker: %s\n", text.Printable(oneLine(withServiceError(cmd, err))))
	return 1
}

// program holds the dependencies of the commands, so that tests can replace them.
type program struct {
	out, errOut io.Writer
	runBroker   brokerFunc
	version     string
}
