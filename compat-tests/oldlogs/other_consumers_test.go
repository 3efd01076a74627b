package oldlogs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// These consumers can't run all cases: they have no position, or can't read some logs on Kafka either.

// emptiedSegments has more segments without a record than a legacy fetch may read, and more offsets in them than a
// share group may have in flight.
var emptiedSegments = history{name: "emptied-segments", configs: compacting, mode: plain,
	run: func(l *topicLog, w *writer) {
		for range 120 {
			w.commit(batch(slices.Repeat([]string{"k0"}, 30)...))
		}
		l.compact(l.roll("active"))
	}}

func TestShareConsumer_of_librdkafka(t *testing.T) {
	nightly(t)
	c := &client{name: "librdkafka", command: librdkafkaDriver(t)}
	s := startSite(t, 1, "share.coordinator.state.topic.num.partitions=1")
	selected := append(histories("twenty-keys", "partial-batches", "many-producers", "markers", "expired-markers",
		"compacted-and-trimmed"), emptiedSegments)
	forEach(t, selected, func(t *testing.T, h history) {
		l := newLog(t, s, nil, h)
		group := l.newShareGroup()
		l.awaitCommitted(c.start(t, "share", s.addrs[0], l.topic, group))
		testkit.Eventually(t, timeout, func() error { return l.checkNoShareLag(group) })
	})
}

// Version 1.35 extends an aborted transaction to its producer's last abort marker in the response.
func TestPlatformatic_reads_the_records_between_two_compacted_aborts(t *testing.T) {
	nightly(t)
	path := proc.NodePath(t, "@platformatic/kafka@1.35.0")
	c := &client{name: "platformatic", command: []string{"env", path, "node", "platformatic.mjs"}}
	s := startSite(t, 1)
	l := newLog(t, s, nil, history{name: "abort-across-segments", mode: transactional, run: abortAcrossSegments,
		configs: []string{"cleanup.policy=compact", "min.cleanable.dirty.ratio=0", "segment.bytes=1048576", pauseCompaction}})
	l.awaitCommitted(c.start(t, "consume", s.addrs[0], l.topic))
}

// abortAcrossSegments leaves an aborted transaction whose only batch is the empty one at the end of a segment. The next
// segment has its marker, committed records, and the marker of an aborted transaction without any batch.
func abortAcrossSegments(l *topicLog, w *writer) {
	kilobytes := func(prefix string, n int) (records []*kgo.Record) {
		for i := range n / 10 {
			records = append(records, kgo.KeyStringRecord(fmt.Sprint(prefix, i), strings.Repeat("v", 10_000)))
		}
		return records
	}
	w.commit(kilobytes("first", 900))
	w.abort(kilobytes("aborted", 100), kilobytes("aborted", 100))
	w.commit(batch("a", "b", "c"))
	w.abort(batch("aborted"))
	w.commit(kilobytes("second", 500)) // keeps the two segments from being merged

	for range 2 {
		l.plain.commit(kilobytes("roll", 900), kilobytes("roll", 900), kilobytes("roll", 900))
		l.compact(slices.Max(l.segments()))
	}
}

func TestLegacyFetch_of_Sarama(t *testing.T) {
	skipOnKafka(t)
	nightly(t)
	sarama := goDriver("sarama")(t)[0]
	s := newSite()
	s.add(t, proc.New(t, "--kafka-version", "3.9")).Restart(t)
	selected := append(histories("partial-batches", "many-producers", "markers"), emptiedSegments)
	forEach(t, selected, func(t *testing.T, h history) {
		h.configs = slices.Clone(h.configs)
		for i, config := range h.configs { // this release allows small values of segment.bytes itself
			h.configs[i] = strings.TrimPrefix(config, "internal.")
		}
		l := newLog(t, s, nil, h)
		for version, release := range []string{"0.8.2.0", "0.9.0.0", "0.10.0.0", "0.10.1.0"} {
			c := &client{name: fmt.Sprint("Fetch-v", version), command: []string{sarama, release}}
			l.awaitCommitted(c.start(t, "consume", s.addrs[0], l.topic, earliest, 0, "default"))
		}
	})
}

// awaitCommitted waits until a consumer has delivered exactly the committed records.
func (l *topicLog) awaitCommitted(s *session) {
	want := texts(slices.DeleteFunc(slices.Clone(l.records), func(r record) bool { return r.aborted }))
	err := testkit.Retry(l.t.Context(), timeout, func() error {
		events := s.events()
		if err := cmp.Or(checkPrefix(events.records, want), events.err, l.site.tap.state(s.id).err); err != nil {
			return testkit.Permanent(err)
		}
		if len(events.records) < len(want) {
			return fmt.Errorf("has %d of %d records", len(events.records), len(want))
		}
		return nil
	})
	l.judge(s.client.name, err)
}

// newShareGroup returns a share group that reads committed records from the start. Its locks are so long that
// unacknowledged offsets don't reach the delivery count limit within the timeout.
func (l *topicLog) newShareGroup() string {
	group := uniqueName("share")
	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")},
			{Name: "share.isolation.level", Value: new("read_committed")},
			{Name: "share.record.lock.duration.ms", Value: new("60000")},
		}}}}
	response := testkit.Must(request.RequestWith(l.t.Context(), l.plain.client))
	testkit.Check(l.t, kerr.ErrorForCode(response.Resources[0].ErrorCode))
	return group
}

// checkNoShareLag returns an error unless a share group has completed all offsets.
func (l *topicLog) checkNoShareLag(group string) error {
	request := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group,
		Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: l.topic, Partitions: []int32{0}}}}}}
	described := testkit.Must(request.RequestWith(l.t.Context(), l.plain.client)).Groups[0]
	if err := kerr.ErrorForCode(described.ErrorCode); err != nil {
		return err
	}
	if p := described.Topics[0].Partitions[0]; p.Lag != 0 {
		return fmt.Errorf("the group has a lag of %d at offset %d", p.Lag, p.StartOffset)
	}
	return nil
}
