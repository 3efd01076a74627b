package oldlogs

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// segmentBytes is small, so that a few hundred records fill many segments.
const segmentBytes = 2048

// pauseCompaction is a topic config that keeps the cleaner away, so that it later finds all segments at once.
const pauseCompaction = "min.compaction.lag.ms=3600000"

type record struct {
	offset     int64
	key, value string // a tombstone has no value
	aborted    bool
}

func (r record) String() string { return fmt.Sprint(r.offset, " ", r.key, " ", r.value) }

// topicLog is a topic of one partition, with a model of the records that it should have. Each method that changes the
// log also changes the model.
type topicLog struct {
	t       *testing.T
	history history
	topic   string
	admin   *kadm.Client
	plain   *writer

	// site and leader, an index of its brokers, are where the log is read.
	site   *site
	leader int

	clients   []*client
	producers []*session

	records []record
	start   int64 // the log start offset
	// open has a transaction that ends only after the consumers have caught up. It is nil in most logs.
	open *writer
}

// newLog creates a topic on the first broker, connects the clients' producers, and runs the history.
func newLog(t *testing.T, s *site, clients []*client, h history) *topicLog {
	l := &topicLog{t: t, history: h, topic: uniqueName(h.name), site: s, clients: clients}
	l.plain = l.newWriter(plain, kgo.NoCompression())
	l.admin = kadm.NewClient(l.plain.client)
	testkit.CreateTopic(t, l.plain.client, l.topic, 1, 1, h.configs...)
	l.moveTo(0)
	testkit.Eventually(t, timeout, func() error { // KafkaJS reports a crash while the group coordinator loads
		_, err := l.admin.FetchOffsets(t.Context(), "any")
		if errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		return err
	})

	w := l.newWriter(h.mode, h.codec)
	l.startProducers()
	h.run(l, w)
	return l
}

func (l *topicLog) startProducers() {
	l.producers = nil
	for _, c := range l.clients {
		if !c.consumesOnly {
			l.producers = append(l.producers, c.start(l.t, "produce", l.site.addrs[0], l.topic, l.history.mode))
		}
	}
}

// moveTo makes a broker the only replica.
func (l *topicLog) moveTo(broker int) {
	if len(l.site.addrs) > 1 {
		assignment := kadm.AlterPartitionAssignmentsReq{l.topic: {0: {int32(broker + 1)}}}
		testkit.Check(l.t, testkit.Must(l.admin.AlterPartitionAssignments(l.t.Context(), assignment)).Error())
	}
	l.leader = broker

	request := &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: &l.topic}}}
	for _, addr := range l.site.addrs {
		conn := testkit.Dial(l.t, addr)
		testkit.Await(l.t, timeout, "the new leader in each broker's metadata", func() bool {
			partitions := testkit.Must(testkit.Exchange(conn, request)).(*kmsg.MetadataResponse).Topics[0].Partitions
			return len(partitions) == 1 && len(partitions[0].Replicas) == 1 && partitions[0].Leader == int32(broker+1)
		})
	}
	l.awaitModel()
}

func (l *topicLog) configure(configs ...string) {
	var changes []kadm.AlterConfig
	for _, config := range configs {
		name, value, _ := strings.Cut(config, "=")
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	result := testkit.Must(l.admin.AlterTopicConfigs(l.t.Context(), changes, l.topic))[0]
	if result.Err != nil {
		l.t.Fatalf("setting %v: %v: %s", configs, result.Err, result.ErrMessage)
	}
}

// roll writes a record that needs a segment of its own, and returns its offset.
func (l *topicLog) roll(key string) int64 {
	l.plain.write(fullSegment(key))
	return l.lastOffset()
}

func (l *topicLog) lastOffset() int64 { return l.records[len(l.records)-1].offset }

// markAborted marks the records of the model from an index on.
func (l *topicLog) markAborted(first int) {
	for i := first; i < len(l.records); i++ {
		l.records[i].aborted = true
	}
}

// compact lets the cleaner run. end is the base offset of the active segment.
func (l *topicLog) compact(end int64) {
	latest := map[string]int64{}
	for _, r := range l.records {
		if r.offset < end && !r.aborted {
			latest[r.key] = r.offset
		}
	}
	l.configure("min.compaction.lag.ms=0")
	l.expectRemoval(func(r record) bool { return r.offset < end && (r.aborted || r.offset != latest[r.key]) })
}

func (l *topicLog) deleteRecords(before int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(l.topic, 0, before, -1)
	testkit.Eventually(l.t, timeout, func() error { // the leader may not have a new cleanup.policy yet
		return testkit.Must(l.admin.DeleteRecords(l.t.Context(), offsets)).Error()
	})
	l.expectStart(before)
}

func (l *topicLog) expectStart(offset int64) {
	l.start = offset
	l.expectRemoval(func(r record) bool { return r.offset < offset })
}

func (l *topicLog) expectRemoval(removed func(record) bool) {
	l.records = slices.DeleteFunc(l.records, removed)
	l.awaitModel()
}

// awaitModel waits until the log has the records of the model.
func (l *topicLog) awaitModel() (s scanned) {
	testkit.Eventually(l.t, timeout, func() (err error) {
		if s, err = l.scan(l.start); err != nil {
			return err
		}
		if s.start != l.start {
			return fmt.Errorf("the log starts at offset %d, want %d", s.start, l.start)
		}
		if err := checkPrefix(texts(s.records), texts(l.records)); err != nil {
			return fmt.Errorf("the log differs from its model: %w", err)
		}
		if len(s.records) < len(l.records) {
			return fmt.Errorf("the log has %d of %d records", len(s.records), len(l.records))
		}
		return nil
	})
	return s
}

// scanned is what the leader has.
type scanned struct {
	records                []record
	start, lastStable, end int64
}

// scan reads the log from an offset, including its aborted records. It fails while a marker is still to come.
func (l *topicLog) scan(offset int64) (s scanned, err error) {
	conn, err := net.Dial("tcp", l.site.addrs[l.leader])
	if err != nil {
		return s, err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(timeout))

	for {
		response, err := testkit.Exchange(conn, testkit.FetchRequest(l.topic, offset))
		if err != nil {
			return s, err
		}
		partition, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset},
			&response.(*kmsg.FetchResponse).Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		for _, r := range partition.Records {
			s.records = append(s.records, record{offset: r.Offset, key: string(r.Key), value: string(r.Value)})
		}
		s.start, s.lastStable, s.end = partition.LogStartOffset, partition.LastStableOffset, partition.HighWatermark

		if partition.Err == nil && l.open == nil && s.lastStable < s.end {
			return s, fmt.Errorf("a transaction is open at offset %d", s.lastStable)
		}
		if partition.Err != nil || next >= s.end {
			return s, partition.Err
		}
		offset = next
	}
}

// files returns the files of the leader that match a pattern.
func (l *topicLog) files(pattern string) []string {
	return testkit.Must(filepath.Glob(filepath.Join(l.site.dirs[l.leader], l.topic+"-0", pattern)))
}

// segments returns the base offsets of the leader's local segments.
func (l *topicLog) segments() (bases []int64) {
	for _, file := range l.files("*.log") {
		bases = append(bases, testkit.Must(strconv.ParseInt(strings.TrimSuffix(filepath.Base(file), ".log"), 10, 64)))
	}
	return bases
}

func texts(records []record) (all []string) {
	for _, r := range records {
		all = append(all, r.String())
	}
	return all
}

// checkPrefix returns an error unless want starts with got.
func checkPrefix(got, want []string) error {
	for i, r := range got {
		if i == len(want) {
			return fmt.Errorf("got %.30q after all %d records", r, len(want))
		}
		if r != want[i] {
			return fmt.Errorf("got %.30q after %d records, want %.30q", r, i, want[i])
		}
	}
	return nil
}
