package kbrokertest_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// The special timestamps of ListOffsets.
const (
	latestOffset = -1 - iota
	earliestOffset
	maxTimestampOffset
	earliestLocalOffset
	latestTieredOffset
	pendingUploadOffset
)

// tieredConfig returns the settings of a tiered topic in which each batch of segmentBatch has a segment of its own.
func tieredConfig(more ...string) map[string]string {
	settings := map[string]string{"remote.storage.enable": "true", "internal.segment.bytes": "200"}
	for _, pair := range more {
		name, value, _ := strings.Cut(pair, "=")
		settings[name] = value
	}
	return settings
}

func segmentValue(n int) string { return fmt.Sprintf("%090d", n) }

func segmentBatch(at time.Time, n int) []byte {
	return batch.NewBuilder().Append(at.UnixMilli(), nil, []byte(segmentValue(n))).Build()
}

// gatedStore is a store in memory whose reads can be held back.
type gatedStore struct {
	objectstore.Memory
	gate atomic.Pointer[chan struct{}]
	// held counts the downloads that have arrived at a closed gate. A read of one byte isn't a download: with those, the
	// broker checks at any time that the store still has its latest objects.
	held atomic.Int32
	// names has the objects that were written.
	names sync.Map
}

func (s *gatedStore) Put(ctx context.Context, name string, data []byte) error {
	s.names.Store(name, true)
	return s.Memory.Put(ctx, name, data)
}

func (s *gatedStore) hold() (release func()) {
	gate := make(chan struct{})
	s.gate.Store(&gate)
	return func() { s.gate.Store(nil); close(gate) }
}

func (s *gatedStore) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	if gate := s.gate.Load(); gate != nil {
		if len(buf) > 1 {
			s.held.Add(1)
		}
		select {
		case <-*gate:
		case <-ctx.Done():
		}
	}
	return s.Memory.ReadAt(ctx, name, buf, offset)
}

// tieredBroker is a broker whose store the test controls. Its settingsBroker has only a client.
type tieredBroker struct {
	settingsBroker
	addr, httpAddr string
	store          *gatedStore
	// base is the timestamp of a topic's first record. Each further one is a second later.
	base time.Time
}

func newTieredBroker(t *testing.T, release string, properties map[string]string) *tieredBroker {
	t.Helper()
	all := map[string]string{"log.retention.check.interval.ms": "5", "remote.log.manager.task.interval.ms": "5",
		"remote.fetch.max.wait.ms": fmt.Sprint(patience.Milliseconds())}
	maps.Copy(all, properties)
	cfg := testkit.Must(config.New(config.Given{Kafka: all, Own: map[string][]string{"listen": {"127.0.0.1:0"},
		"http":     {"127.0.0.1:0"},
		"data-dir": {"memory:"}, "tiered-storage": {"memory:"}, "kafka-version": {release}}}))
	k := &tieredBroker{store: &gatedStore{}, base: time.Now().Add(-time.Hour).Truncate(time.Second)}
	b := testkit.Must(broker.StartWith(t.Context(), cfg, slog.New(slog.DiscardHandler),
		broker.Options{Deps: broker.Deps{TieredStore: k.store}}))
	t.Cleanup(func() { testkit.Check(t, b.Stop()) })
	k.addr, k.httpAddr = b.Addrs()[0], b.HTTPAddr().String()
	k.cl = testkit.ClientOf(t, k.addr, kgo.MaxVersions(namedTopicVersions()))
	return k
}

// exchange sends a request in its own version, on a new connection.
func exchange[R kmsg.Response](t *testing.T, addr string, req kmsg.Request) R {
	t.Helper()
	conn := testkit.Dial(t, addr)
	defer conn.Close()
	testkit.Check(t, conn.SetDeadline(time.Now().Add(2*patience)))
	return testkit.Must(testkit.Exchange(conn, req)).(R)
}

func listOffset(t *testing.T, addr, topic string, timestamp int64) kmsg.ListOffsetsResponseTopicPartition {
	t.Helper()
	req := testkit.ListOffsetsRequest(topic, 0, timestamp)
	req.Version = 11
	if timestamp == earliestLocalOffset {
		req.Version = 8 // Kafka 3.9 has it, too
	}
	return exchange[*kmsg.ListOffsetsResponse](t, addr, req).Topics[0].Partitions[0]
}

func (k *tieredBroker) at(n int) time.Time { return k.base.Add(time.Duration(n) * time.Second) }

// coldTopic returns a topic with six records, of which the first five are only in the tier.
func (k *tieredBroker) coldTopic(t *testing.T) string {
	t.Helper()
	topic := k.topic(t, tieredConfig("local.retention.bytes=1"))
	for n := range 6 {
		k.mustSend(t, topic, segmentBatch(k.at(n), n))
	}
	k.awaitLocalStart(t, topic, 5)
	return topic
}

func (k *tieredBroker) awaitLocalStart(t *testing.T, topic string, offset int64) {
	t.Helper()
	until(t, fmt.Sprint("the local log starts at ", offset), func() bool {
		return listOffset(t, k.addr, topic, earliestLocalOffset).Offset == offset
	})
}

func (k *tieredBroker) fetch(t *testing.T, topic string, offset int64) kmsg.FetchResponseTopicPartition {
	t.Helper()
	return exchange[*kmsg.FetchResponse](t, k.addr, testkit.FetchRequest(topic, offset)).Topics[0].Partitions[0]
}
