package compare

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/comparison"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// patience limits each step of the preparation.
const patience = 2 * time.Minute

// settings shorten the preparation, and let share locks outlast a slow response. Every baseline must know them.
var settings = []string{
	"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
	"share.coordinator.state.topic.num.partitions=3",
	"group.share.min.heartbeat.interval.ms=1000", "group.share.heartbeat.interval.ms=1000",
	"group.share.record.lock.duration.ms=60000",
	"remote.log.manager.task.interval.ms=200", "log.retention.check.interval.ms=200", "log.segment.delete.delay.ms=0",
}

// brokers are the processes of one run.
type brokers struct {
	*proc.Cluster
	tls *tls.Config // for their clients; nil for plaintext
}

func startBrokers(t *testing.T, w comparison.Workload, bin string) (b brokers) {
	args := flagsOf(t, w)
	if w.TLS {
		ca := testkit.NewCA("ca")
		certificate := testkit.Certify(ca, "broker", x509.Certificate{IPAddresses: []net.IP{{127, 0, 0, 1}}})
		certFile, keyFile := certificate.Save(t, t.TempDir())
		args = append(args, "--tls-cert", certFile, "--tls-key", keyFile)
		b.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
		b.tls.RootCAs.AddCert(ca.Certificate)
	}

	if w.Brokers == 1 {
		b.Cluster = &proc.Cluster{Nodes: []*proc.Broker{proc.New(t, args...)}}
	} else {
		b.Cluster = proc.NewCluster(t, proc.ClusterConfig{Nodes: w.Brokers, Args: args})
	}

	var descriptors unix.Rlimit
	testkit.Check(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &descriptors))
	for _, node := range b.Nodes {
		node.Use(bin)
		node.LimitDescriptors(int(min(uint64(w.Budgets.Descriptors), descriptors.Max)))
		if w.Storage == comparison.Memory {
			node.Dir = "memory:"
		}
	}

	proc.StartTogether(t, b.Nodes...)
	if w.Brokers > 1 {
		testkit.Check(t, b.AwaitWell(t.Context(), patience))
	}

	for _, node := range b.Nodes {
		if err := node.LimitSendBuffers(sendBufferBytes); err != nil {
			fmt.Printf("Send buffers keep their size, which may hide faults with slow consumers: %v\n", err)
		}
	}
	return b
}

func flagsOf(t *testing.T, w comparison.Workload) (args []string) {
	for _, setting := range settings {
		args = append(args, "--set", setting)
	}
	if w.Budgets.MemoryMiB > 0 {
		args = append(args, "--memory-budget", fmt.Sprintf("%dMiB", w.Budgets.MemoryMiB))
	}
	if w.Fsync {
		args = append(args, "--durability", "fsync")
	}
	if w.TLS && w.Brokers > 1 {
		args = append(args, "--cluster-key", "only-for-this-comparison")
	}
	if w.Storage == comparison.Tiered {
		args = append(args, "--tiered-storage", t.TempDir())
	}
	return args
}

// usage returns what all brokers have used since they started.
func (b brokers) usage(t *testing.T) (cpu time.Duration, readBytes int64) {
	for _, node := range b.Nodes {
		cpu += node.CPUTime(t)
		readBytes += node.ReadBytes(t)
	}
	return cpu, readBytes
}

// most returns the largest value of any broker.
func (b brokers) most(t *testing.T, of func(*proc.Broker) int64) (most int64) {
	for i, node := range b.Nodes {
		if !node.Running() {
			t.Fatalf("broker %d has exited", i+1)
		}
		most = max(most, of(node))
	}
	return most
}
