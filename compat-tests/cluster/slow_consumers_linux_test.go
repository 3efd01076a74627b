package cluster

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// For each consumer whose response waits, a broker may grow by maxBytesPerConsumer, and by maxBytesPerPartition for
// each partition of the response.
const maxBytesPerConsumer, maxBytesPerPartition = 90_000, 1000

// slowConsumers describes consumers that each fetch all partitions of a topic from one broker, and read slowly.
type slowConsumers struct {
	descriptors, consumers     int
	partitions, partitionBytes int
	tls                        bool
}

func TestSlowConsumers_cost_little_memory_and_disturb_nobody(t *testing.T) {
	for name, s := range map[string]slowConsumers{
		"many descriptors":            {descriptors: 20_000, consumers: 1000, partitions: 6, partitionBytes: 1_000_000},
		"few descriptors":             {descriptors: 1024, consumers: 400, partitions: 6, partitionBytes: 1_000_000},
		"more files than descriptors": {descriptors: 512, consumers: 150, partitions: 400, partitionBytes: 10_000},

		"TLS": {descriptors: 20_000, consumers: 400, partitions: 6, partitionBytes: 1_000_000, tls: true},
	} {
		t.Run(name, s.run)
	}
}

func (s slowConsumers) run(t *testing.T) {
	c, secure := s.startCluster(t)
	leader := c.Nodes[0]
	cl := client(t, c, kgo.DialTLSConfig(secure), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(int32(2*s.partitionBytes)))
	testkit.CreateAssignedTopic(t, cl, "t", slices.Repeat([][]int32{{1, 2, 3}}, s.partitions))
	testkit.Produce(t, cl, s.records()...)

	before := leader.PeakMemory(t)
	for range s.consumers {
		s.startConsumer(t, leader.Addr, secure)
	}
	growth := leader.PeakMemory(t) - before
	t.Logf("the broker has grown by %d kB", growth/1000)
	if limit := int64(s.consumers * (maxBytesPerConsumer + s.partitions*maxBytesPerPartition)); growth > limit {
		t.Fatalf("growth of the broker's peak memory: got %d MB, want at most %d", growth/1e6, limit/1e6)
	}

	testkit.Produce(t, cl, s.records()...)
	quick := client(t, c, kgo.DialTLSConfig(secure), kgo.ConsumeTopics("t"))
	expect.Equal(t, "records that a quick consumer reads", len(testkit.Poll(t, quick, 2*s.partitions)), 2*s.partitions)
	for line := range strings.Lines(leader.Output()) {
		if strings.Contains(line, "from the ISR") || strings.Contains(line, "closing connection") || alarm.MatchString(line) {
			t.Errorf("the leader has logged: %s", line)
		}
	}
}

// startCluster also returns the configuration for its clients, which is nil without TLS.
func (s slowConsumers) startCluster(t *testing.T) (c *proc.Cluster, secure *tls.Config) {
	var limit unix.Rlimit
	testkit.Check(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &limit))
	if limit.Max < uint64(s.descriptors) {
		testkit.MissingPrivilege(t, "a process may have only %d descriptors", limit.Max)
	}

	cfg := proc.ClusterConfig{Nodes: 3, Key: key}
	if s.tls {
		ca := testkit.NewCA("ca")
		certFile, keyFile := testkit.Certify(ca, "broker", x509.Certificate{IPAddresses: []net.IP{{127, 0, 0, 1}}}).
			Save(t, t.TempDir())
		cfg.Args = []string{"--tls-cert", certFile, "--tls-key", keyFile}
		secure = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
		secure.RootCAs.AddCert(ca.Certificate)
	}
	c = proc.NewCluster(t, cfg)

	limited := filepath.Join(t.TempDir(), "kbroker")
	script := fmt.Sprintf("#!/bin/sh\nulimit -n %d && exec '%s' \"$@\"\n", s.descriptors, proc.Binary(t))
	testkit.Check(t, os.WriteFile(limited, []byte(script), 0o700))
	c.Nodes[0].Use(limited)
	proc.StartTogether(t, c.Nodes...)
	awaitWell(t, c)
	return c, secure
}

// records returns one incompressible record for each partition.
func (s slowConsumers) records() (records []*kgo.Record) {
	value := make([]byte, s.partitionBytes)
	_, _ = rand.Read(value)
	for p := range int32(s.partitions) {
		records = append(records, &kgo.Record{Topic: "t", Partition: p, Value: value})
	}
	return records
}

// startConsumer returns once the response has begun to arrive. The rest is read at 10 KB a second.
func (s slowConsumers) startConsumer(t *testing.T, addr string, secure *tls.Config) {
	// With loopback's large packets, the kernel would buffer megabytes for each consumer.
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, 1400) })
	}}
	conn := testkit.Must(dialer.DialContext(t.Context(), "tcp", addr))
	socket := conn
	t.Cleanup(func() { _ = socket.Close() })
	if secure != nil {
		conn = tls.Client(conn, secure)
	}

	fetch := testkit.FetchRequest("t", 0)
	first := fetch.Topics[0].Partitions[0]
	for first.Partition = 1; int(first.Partition) < s.partitions; first.Partition++ {
		fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, first)
	}
	testkit.Check(t, conn.SetDeadline(time.Now().Add(10*patience)))
	testkit.Must(conn.Write(testkit.Frame("slow", fetch, 1)))
	testkit.Must(io.CopyN(io.Discard, conn, int64(min(s.partitionBytes, 10_000))))

	go func(ctx context.Context) {
		for err := error(nil); err == nil && ctx.Err() == nil; {
			time.Sleep(time.Second)
			_, err = io.CopyN(io.Discard, conn, 10_000)
		}
	}(t.Context())
}
