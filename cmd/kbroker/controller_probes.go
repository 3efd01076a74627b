package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// acceptBackoff is the backoff after a failed accept, for example when the process is out of file descriptors.
const acceptBackoff = time.Second

// acceptControllerProbes accepts connections at the addresses of Kafka's controller listeners until ctx is done.
// kbroker serves nothing there, but health checks written for Kafka test whether the port is open. The broker works
// without these ports, so it neither waits for them nor fails because of them.
func acceptControllerProbes(ctx context.Context, cfg *config.Config, log *slog.Logger) {
	for _, address := range cfg.ControllerListeners {
		go func() {
			if err := closeConnections(ctx, address); err != nil && ctx.Err() == nil {
				logger.New(log.Handler(), cfg.LogLevel).Logger(logger.Root).Warn(
					"cannot listen on the controller port, so probes of that port will fail", "error", err)
			}
		}()
	}
}

// closeConnections listens at address, and closes every connection that it accepts.
func closeConnections(ctx context.Context, address string) error {
	l, err := listen.TCP(ctx, address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	for {
		conn, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil
		case err != nil:
			time.Sleep(acceptBackoff)
		default:
			_ = conn.Close()
		}
	}
}

// controllerProbeTimeout limits describeController.
const controllerProbeTimeout = 10 * time.Second

// describeController serves "kafka-metadata-quorum --bootstrap-controller". A controller port doesn't serve Kafka's
// protocol, so it queries that host's HTTP listener, as the KBROKER_ variables describe it.
func describeController(ctx context.Context, address string) (q kafka.Quorum, err error) {
	ctx, cancel := context.WithTimeout(ctx, controllerProbeTimeout)
	defer cancel()
	own := slices.DeleteFunc(os.Environ(), func(entry string) bool { return !strings.HasPrefix(entry, "KBROKER_") })
	cfg, err := sources.LoadFrom(brokerFlags(), own)
	if err != nil {
		return q, err
	}
	host, _, _ := net.SplitHostPort(address)
	_, port, err := net.SplitHostPort(cfg.HTTP)
	if err != nil {
		return q, errors.New("--bootstrap-controller needs the HTTP listener, which is off. Use --bootstrap-server")
	}
	t := configuredTarget(cfg)
	t.flags.HTTP = net.JoinHostPort(host, port)
	httpPort, err := t.httpPort()
	if err != nil {
		return q, err
	}
	status, _, err := fetchClusterStatus(ctx, httpPort)
	switch {
	case err != nil:
		return q, fmt.Errorf("%w. Set KBROKER_HTTP to the node's --http, or use --bootstrap-server", withoutAdvice(err))
	case status.Controller < 0:
		return q, errors.New("the metadata quorum has no leader")
	}
	if err := checkControllerPort(ctx, address); err != nil {
		return q, err
	}
	s, now := status.Quorum, time.Now()
	q.ClusterID, q.LeaderID = status.ClusterID, status.Controller
	q.LeaderEpoch, q.HighWatermark = s.LeaderEpoch, s.HighWatermark
	q.CurrentVoters = replicaStates(s.Voters, s.LogEndOffset, now)
	q.Observers = replicaStates(s.Observers, s.LogEndOffset, now)
	return q, nil
}

// checkControllerPort checks that a port is open. 9093 needn't be: Kafka's images listen there by default, whereas a
// standalone kbroker does so only if it is configured.
func checkControllerPort(ctx context.Context, address string) error {
	if strings.HasSuffix(address, ":9093") {
		return nil
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// replicaStates converts quorum replicas to Kafka's form, in which -1 means unknown.
func replicaStates(replicas []httpapi.QuorumReplica, leaderEnd int64, now time.Time) (
	states []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) {
	for _, r := range replicas {
		s := kmsg.DescribeQuorumResponseTopicPartitionReplicaState{ReplicaID: r.ID, LogEndOffset: -1,
			LastFetchTimestamp: -1, LastCaughtUpTimestamp: -1}
		if r.Lag != nil {
			s.LogEndOffset = leaderEnd - *r.Lag
		}
		if r.SilentMillis != nil {
			s.LastFetchTimestamp = now.UnixMilli() - *r.SilentMillis
		}
		if s.LogEndOffset == leaderEnd {
			s.LastCaughtUpTimestamp = s.LastFetchTimestamp
		}
		states = append(states, s)
	}
	return states
}
