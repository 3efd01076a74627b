package oldlogs

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// history is what happens to a log before the consumers read it.
type history struct {
	name    string
	configs []string
	// mode applies to the writer that run gets, and to the clients' producers.
	mode  mode
	codec kgo.CompressionCodec
	run   func(*topicLog, *writer)
}

var (
	deleting   = []string{fmt.Sprint("internal.segment.bytes=", segmentBytes)}
	compacting = append([]string{"cleanup.policy=compact", "min.cleanable.dirty.ratio=0", pauseCompaction}, deleting...)
)

func allHistories() []history {
	all := []history{
		{name: "twenty-keys", mode: plain, run: writeTwentyKeys,
			configs: []string{"cleanup.policy=compact", "segment.bytes=1048576", pauseCompaction}},
		{name: "partial-batches", configs: compacting, mode: plain, run: compactEndsOfBatches},
		{name: "many-producers", configs: compacting, mode: idempotent, run: compactManyProducers},
		{name: "expired-markers", configs: compacting, mode: transactional, run: expireMarkers},
		{name: "empty-tail", configs: compacting, mode: transactional, run: leaveEmptyTail},
		{name: "quiet", configs: compacting, mode: idempotent, run: compactQuietTopic},
		{name: "formerly-compacted", configs: compacting, mode: idempotent, run: stopCompacting},
		{name: "compacted-and-trimmed", configs: compacting, mode: idempotent, run: trimWithinGap},
		{name: "aborted-records", configs: deleting, mode: transactional, run: abortManyRecords},
		{name: "markers", configs: compacting, mode: transactional, run: leaveManyMarkers},
	}
	codecs := []struct {
		name  string
		codec kgo.CompressionCodec
	}{{"none", kgo.NoCompression()}, {"gzip", kgo.GzipCompression()}, {"snappy", kgo.SnappyCompression()},
		{"lz4", kgo.Lz4Compression()}, {"zstd", kgo.ZstdCompression()}}
	for _, m := range []mode{plain, idempotent, transactional} {
		all = append(all,
			history{name: "retention-" + string(m), configs: deleting, mode: m, run: trimByRetention},
			history{name: "delete-records-" + string(m), configs: deleting, mode: m, run: trimWithinBatch})
		for _, c := range codecs {
			all = append(all, history{name: fmt.Sprintf("compacted-%s-%s", m, c.name), configs: compacting, mode: m,
				codec: c.codec, run: compactManySegments})
		}
	}
	return all
}

func histories(names ...string) (selected []history) {
	all := allHistories()
	for _, name := range names {
		selected = append(selected, all[slices.IndexFunc(all, func(h history) bool { return h.name == name })])
	}
	return selected
}

func forEach(t *testing.T, histories []history, test func(*testing.T, history)) {
	for _, h := range histories {
		t.Run(h.name, func(t *testing.T) { test(t, h) })
	}
}

// writeTwentyKeys is an ordinary compacted topic: 3,500 records of 1 KB, of which 460 remain.
func writeTwentyKeys(l *topicLog, w *writer) {
	startWithClients(l)
	for range 3500 / 20 {
		var records []*kgo.Record
		for key := range 20 {
			records = append(records, kgo.KeyStringRecord(fmt.Sprint("k", key), strings.Repeat("v", 1000)))
		}
		w.commit(records)
	}
	l.compact(slices.Max(l.segments()))
	expect.Equal(l.t, "records after compaction", len(l.records), 460)
}

// startWithClients lets each client write a record that the history later overwrites or deletes. The segments after
// them are the same with any set of clients. A test may stop the broker only after this, because aiokafka doesn't
// retry its bootstrap.
func startWithClients(l *topicLog) {
	l.produceWithClients("k0")
	l.roll("k0")
}

// compactManySegments leaves a few old keys, with several segments without records before and after each.
func compactManySegments(l *topicLog, w *writer) {
	startWithClients(l)
	for i := range 3 {
		w.commit(updates(30)...)
		w.abort(updates(3)...)
		w.commit(batch("k0", oldKey(2*i), "k1", oldKey(2*i+1)))
	}
	w.commit(updates(30)...)
	w.commit([]*kgo.Record{tombstone("k3")})
	l.compact(l.roll("active"))
}

// compactEndsOfBatches leaves batches whose last offset is beyond their last record.
func compactEndsOfBatches(l *topicLog, w *writer) {
	startWithClients(l)
	for i := range 3 {
		w.commit(batch("k0", oldKey(i), "k1", "k2"))
		w.commit(updates(20)...)
	}
	l.compact(l.roll("active"))
}

// compactManyProducers leaves runs of one to five empty batches between the records of a segment, because compaction
// keeps each producer's last batch.
func compactManyProducers(l *topicLog, w *writer) {
	startWithClients(l)
	for run := range 5 {
		w.commit(batch(oldKey(run)))
		for range run + 1 {
			l.newWriter(idempotent, kgo.GzipCompression()).commit(batch("k0", "k1"))
		}
	}
	w.commit(updates(1)...)
	l.compact(l.roll("active"))
}

// expireMarkers compacts until the tombstone is gone, and with it the markers of transactions without records.
func expireMarkers(l *topicLog, w *writer) {
	startWithClients(l)
	for i := range 3 {
		for range 5 {
			w.commit(updates(2)...)
			w.abort(updates(1)...)
		}
		w.commit(batch(oldKey(i)))
	}
	l.plain.write(tombstone("k3"))
	l.configure("delete.retention.ms=0")
	l.compact(l.roll("active"))

	l.records = slices.DeleteFunc(l.records, func(r record) bool { return r.key == "k3" })
	for i := range 3 {
		l.compact(l.roll(fmt.Sprint("round", i)))
	}
}

// leaveEmptyTail leaves nothing but empty batches between the last record and an open transaction.
func leaveEmptyTail(l *topicLog, w *writer) {
	l.plain.commit(batch(oldKey(0), oldKey(1), oldKey(2)))
	testkit.Check(l.t, w.client.BeginTransaction())
	w.write(fullSegment("aborted"))
	w.write(fullSegment("aborted"))
	l.markAborted(3)

	l.open = l.newWriter(transactional, kgo.NoCompression())
	testkit.Check(l.t, l.open.client.BeginTransaction())
	l.open.write(batch("open")...)
	w.end(kgo.TryAbort)
	l.compact(l.lastOffset())
}

// compactQuietTopic lets max.compaction.lag.ms roll the last segment, whose last batch is an expired tombstone.
func compactQuietTopic(l *topicLog, w *writer) {
	skipOnKafka(l.t)
	startWithClients(l)
	w.commit(updates(20)...)
	w.commit([]*kgo.Record{tombstone("k0")})
	l.configure("min.compaction.lag.ms=0", "max.compaction.lag.ms=200", "delete.retention.ms=0")
	l.compact(l.lastOffset() + 1)
	l.configure("max.compaction.lag.ms=3600000")
}

func stopCompacting(l *topicLog, w *writer) {
	compactManySegments(l, w)
	l.configure("cleanup.policy=delete")
	w.commit(updates(10)...)
}

func trimWithinGap(l *topicLog, w *writer) {
	compactManySegments(l, w)
	l.configure("cleanup.policy=compact,delete")
	l.deleteRecords(l.records[1].offset + 10)
}

// abortManyRecords has one aborted transaction of many segments, and many small ones. The log ends with a marker.
func abortManyRecords(l *topicLog, w *writer) {
	startWithClients(l)
	w.abort(updates(40)...)
	w.commit(updates(2)...)
	for range 20 {
		w.abort(batch("k0"))
	}
	w.commit(updates(2)...)
	w.abort(updates(10)...)
}

// leaveManyMarkers compacts small transactions, of which only the markers remain.
func leaveManyMarkers(l *topicLog, w *writer) {
	startWithClients(l)
	w.commit(batch(oldKey(0)))
	for range 25 {
		w.commit(batch("k0"))
		w.abort(batch("k0"))
	}
	l.compact(l.roll("active"))
}

// trimByRetention deletes segments. With transactions, the log then starts within an aborted one.
func trimByRetention(l *topicLog, w *writer) {
	startWithClients(l)
	w.commit(updates(20)...)
	w.abort(updates(20)...)
	w.commit(updates(10)...)

	kept := l.segments()
	kept = kept[len(kept)-3:]
	size := 0
	for _, base := range kept {
		size += len(testkit.ReadFile(l.t, l.files(fmt.Sprintf("%020d.log", base))[0]))
	}
	l.configure(fmt.Sprint("retention.bytes=", size))
	l.expectStart(kept[0])
	l.configure("retention.bytes=-1")
}

// trimWithinBatch moves the log start offset into a batch. With transactions, that batch is aborted.
func trimWithinBatch(l *topicLog, w *writer) {
	startWithClients(l)
	w.commit(updates(10)...)
	w.abort(updates(2)...)
	start := l.lastOffset() - 1
	w.commit(updates(20)...)
	l.deleteRecords(start)
}
