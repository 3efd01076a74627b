package tier

import (
	"context"
	"encoding/binary"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// bucket is a store with the cluster directory "s", which has one partition of the topic "t". It counts what is read.
type bucket struct {
	objectstore.Memory
	t          testing.TB
	valueBytes int
	nonces     uint64
	readBytes  atomic.Int64
}

func newBucket(t testing.TB) *bucket {
	b := &bucket{t: t, valueBytes: 1000}
	testkit.Check(t, WriteMarker(t.Context(), b, "s"))
	return b
}

func (b *bucket) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	b.readBytes.Add(int64(len(buf)))
	return b.Memory.ReadAt(ctx, name, buf, offset)
}

func sampleKey(s segment) string { return s.Key("s", metadatatest.ID(1), 0) }

func sampleKeys(segments []segment) (keys []string) {
	for _, s := range segments {
		keys = append(keys, sampleKey(s))
	}
	return keys
}

// put stores an object with one record at its last offset. Only the last object of an upload has a state.
func (b *bucket) put(s segment, state []byte) segment {
	w := object.NewWriter(nil)
	record := batch.NewBuilder().SetBaseOffset(s.End-1).Append(s.End, nil, make([]byte, b.valueBytes))
	testkit.Check(b.t, w.Append(record.Build()))
	data, _ := w.Finish(nil, state)
	testkit.Check(b.t, b.Put(b.t.Context(), sampleKey(s), data))
	return s
}

// sampleState returns a state whose snapshot, of version 1, has no producers.
func sampleState(epochs ...storage.EpochStart) []byte {
	count := make([]byte, 4)
	header := binary.BigEndian.AppendUint32([]byte{0, 1}, checksum(count))
	return storage.ResumeState{Epochs: epochs, Producers: append(header, count...)}.Encode()
}

// upload stores a complete upload of ten offsets that follows previous, which may be nil.
func (b *bucket) upload(previous *segment, epoch int32) segment {
	b.nonces++
	s := segment{End: 10, LeaderEpoch: epoch, Nonce: nextNonce(previous, b.nonces)}
	if previous != nil {
		s.Base, s.End, s.Version = previous.End, previous.End+10, previous.Version+1
	}
	return b.put(s, sampleState(storage.EpochStart{Epoch: epoch}))
}

func (b *bucket) uploads(previous *segment, n int) (chain []segment) {
	for range n {
		chain = append(chain, b.upload(previous, 1))
		previous = &chain[len(chain)-1]
	}
	return chain
}

func sampleDescription(start int64, listed []segment) *description {
	remote := &metadata.RemoteLog{Enabled: true, Start: start, Segments: listed}
	if n := len(listed); n > 0 {
		remote.End, remote.Version = listed[n-1].End, listed[n-1].Version+1
	}
	return &description{ClusterID: "c", Index: 7, Claim: "k-1", WrittenMillis: 1800000000000, topicState: topicState{
		Tiered: true, Name: "t", ReplicationFactor: 3, Configs: map[string]string{metadata.RemoteStorageEnable: "true"},
		Retention:  map[string]string{"retention.ms": "-1"},
		Partitions: []logState{describeLog(&metadata.PartitionInfo{LeaderEpoch: 1, Remote: remote})}}}
}

func (b *bucket) describe(start int64, listed []segment) {
	name := "s/topics/" + descriptionName(metadatatest.ID(1), 7)
	testkit.Check(b.t, b.Put(b.t.Context(), name, sampleDescription(start, listed).encode()))
}

func (b *bucket) recover() *Recovered { return testkit.Must(Recover(b.t.Context(), b, "s", nil)) }

func TestRecover_finds_the_remote_log_among_the_objects(t *testing.T) {
	for name, c := range map[string]struct {
		// arrange gets five objects, of which the first three are described. It returns those to be recovered.
		arrange func(b *bucket, log []segment) []segment
		loss    string
	}{
		"uploads after the description": {func(_ *bucket, log []segment) []segment { return log }, ""},
		"no described uploads": {func(b *bucket, log []segment) []segment {
			b.describe(0, nil)
			return log
		}, ""},
		"expired objects that aren't deleted yet": {func(b *bucket, log []segment) []segment {
			b.describe(25, log[2:3])
			return log[2:]
		}, ""},
		"uploads that were never committed": {func(b *bucket, log []segment) []segment {
			for i := range 3 {
				b.upload(&log[i], 1)
			}
			b.upload(&log[3], 0)
			return log
		}, ""},
		"an incomplete upload": {func(b *bucket, log []segment) []segment {
			b.put(segment{Base: 50, End: 60, LeaderEpoch: 1, Version: 5}, nil)
			return log
		}, ""},
		"objects from before tiering was disabled": {func(b *bucket, _ []segment) []segment {
			again := b.put(segment{Base: 20, End: 30, LeaderEpoch: 1, Version: 6}, sampleState())
			b.describe(20, []segment{again})
			return []segment{again}
		}, ""},
		"objects of an older version": {func(b *bucket, _ []segment) (log []segment) {
			for n := range int64(3) { // with random nonces, and gaps where compaction had emptied segments
				log = append(log, b.put(segment{Base: 100 + 20*n, End: 110 + 20*n, LeaderEpoch: 1, Version: 10 + n,
					Nonce: 1<<63 + uint64(n)}, sampleState()))
			}
			b.describe(100, log[:2])
			return log
		}, ""},
		"a longer history of a copy": {func(b *bucket, log []segment) []segment {
			b.uploads(&log[1], 6)
			return log
		}, "later objects don't continue its log"},
		"a missing described object": {func(b *bucket, log []segment) []segment {
			testkit.Check(b.t, b.Delete(b.t.Context(), sampleKey(log[1])))
			return slices.Delete(log, 1, 2)
		}, "1 of its objects are missing, among offsets 10 to 19"},
		"a missing later object": {func(b *bucket, log []segment) []segment {
			testkit.Check(b.t, b.Delete(b.t.Context(), sampleKey(log[3])))
			return slices.Delete(log, 3, 4)
		}, "no object has offsets 30 to 39"},
		"a last object that was replaced without its producers": {arrange: func(b *bucket, log []segment) []segment {
			state, _ := fitState(storage.ResumeState{}, 50)
			b.put(log[4], state)
			return log
		}, loss: "the producer state at offset 50 is missing"},
		"a corrupt last object": {func(b *bucket, log []segment) []segment {
			testkit.Check(b.t, b.Put(b.t.Context(), sampleKey(log[4]), make([]byte, 100)))
			return log[:4]
		}, "offsets 40 to 49 is corrupt"},
		"a corrupt object": {func(b *bucket, log []segment) []segment {
			testkit.Check(b.t, b.Put(b.t.Context(), sampleKey(log[1]), make([]byte, 100)))
			return slices.Delete(log, 1, 2)
		}, "offsets 10 to 19 is corrupt"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBucket(t)
			b.valueBytes = 2000
			log := b.uploads(nil, 5)
			b.describe(0, log[:3])
			want := c.arrange(b, log)

			got := b.recover().Topics[0].Logs[0]
			expect.Equal(t, "recovered objects", sampleKeys(got.Segments), sampleKeys(want))
			expect.Equal(t, "end offset", got.End, want[len(want)-1].End)
			for _, s := range got.Segments {
				expect.Equal(t, "origin of "+sampleKey(s), s.Origin, "s")
				expect.Equal(t, "largest timestamp of "+sampleKey(s), s.MaxTimestamp, s.End)
				if s.Bytes <= 1000 {
					t.Errorf("size of %s: got %d, want more than 1000", sampleKey(s), s.Bytes)
				}
			}
			losses := strings.Join(got.Losses, "; ")
			if c.loss == "" {
				expect.Equal(t, "losses", losses, "")
			} else if !strings.Contains(losses, c.loss) {
				t.Errorf("losses: got %q, want one that contains %q", losses, c.loss)
			}
			if read := b.readBytes.Load(); read > int64(b.valueBytes) {
				t.Errorf("bytes read: got %d, want at most those of one record, %d", read, b.valueBytes)
			}
		})
	}
}

func TestRecover_reports_objects_without_a_description(t *testing.T) {
	b := newBucket(t)
	b.uploads(nil, 2)
	want := func(when string, got *Recovered, losses int) {
		t.Helper()
		expect.Equal(t, "topics "+when, got.Topics, nil, cmpopts.EquateEmpty())
		if len(got.Losses) != losses {
			t.Errorf("losses %s: got %q, want %d", when, got.Losses, losses)
		}
	}
	want("without a description", b.recover(), 1)
	want("without the description of a wanted topic", testkit.Must(Recover(t.Context(), b, "s", []string{"t"})), 1)

	name := "s/topics/" + descriptionName(metadatatest.ID(1), 8)
	for content, losses := range map[string]int{string((&description{}).encode()): 0, "<html>": 1} {
		b.describe(0, nil)
		testkit.Check(t, b.Put(t.Context(), name, []byte(content)))
		want(fmt.Sprintf("with the later description %q", content), b.recover(), losses)
	}
}

func TestDescription_keeps_the_retention_of_the_former_brokers(t *testing.T) {
	d := sampleDescription(0, nil)
	for hours, want := range map[string]string{"168": "-1", "-1": ""} {
		defaults := config.Layers{Static: metadatatest.Static(t, "log.retention.hours", hours)}
		expect.Equal(t, "retention.ms with a default of "+hours+" hours", d.configsFor(defaults)["retention.ms"], want)
	}
}

func TestDescription_pins_and_names_only_a_default_that_retains_more(t *testing.T) {
	for _, c := range []struct {
		name, former, current string
		want                  bool
	}{
		{"retention.ms", "1000", "-1", false},
		{"retention.ms", "1000", "2000", false},
		{"retention.ms", "2000", "1000", true},
		{"retention.bytes", "1000", "-1", false},
		{"retention.bytes", "-1", "1000", true},
		{"cleanup.policy", "delete", "compact", false},
		{"cleanup.policy", "", "delete", true},
	} {
		d := sampleDescription(0, nil)
		d.Retention = map[string]string{c.name: c.former}
		defaults := config.Layers{Static: metadatatest.Static(t, "log."+c.name, c.current)}
		configs := d.configsFor(defaults)
		messages := d.describePinned(defaults, configs)
		change := fmt.Sprintf("default of %s from %q to %q: ", c.name, c.former, c.current)
		_, pinned := configs[c.name]
		expect.Equal(t, change+"whether the former one is pinned", pinned, c.want)
		expect.Equal(t, change+"whether one message names it", len(messages) == 1, c.want)
	}
}

func TestReleased_descriptions_and_nonces_are_as_in_other_versions(t *testing.T) {
	d := sampleDescription(15, []segment{{Base: 10, End: 20, Version: 1, Nonce: 5, Origin: "k3xq"}, afterGap})
	form := released.Form(t, "description.json", d.encode())
	released.Same(t, "the description", testkit.Must(decodeDescription(form)), d)

	nonce := nextNonce(&listedSegment, 0xabcdef)
	expect.Equal(t, "nonce", fmt.Sprintf("%x", nonce), "6b62433189abcdef")
	expect.Equal(t, "whether the nonce links to the previous segment", linked(segment{Nonce: nonce}, &listedSegment), true)
}

func FuzzDecodeDescription(f *testing.F) {
	f.Add(sampleDescription(0, []segment{listedSegment}).encode())
	f.Fuzz(func(_ *testing.T, b []byte) { _, _ = decodeDescription(b) })
}

func TestCompareStarts_protects_records_that_are_not_uploaded_and_that_only_some_replicas_have(t *testing.T) {
	type follower = replica.FollowerStart
	for name, c := range map[string]struct {
		remoteEnd, localStart int64
		follower              follower
		hold, uploads         bool
		successor             int32
	}{
		"all have the uncopied records":        {20, 10, follower{ID: 2, Offset: 20, InSync: true}, false, true, -1},
		"a follower lacks some":                {20, 10, follower{ID: 2, Offset: 21, InSync: true}, true, true, -1},
		"a follower has what the leader lacks": {20, 30, follower{ID: 2, Offset: 0, InSync: true}, true, false, 2},
		"that follower is out of sync":         {20, 30, follower{ID: 2, Offset: 0}, true, false, -1},
		"no replica has them":                  {20, 30, follower{ID: 2, Offset: 30, InSync: true}, false, false, -1},
		"the first upload":                     {0, 30, follower{ID: 2, Offset: 30, InSync: true}, false, true, -1},
		"the first upload, with a silent one":  {0, 30, follower{ID: 2, Offset: -1}, false, false, -1},
		"a new topic, with a silent one":       {0, 0, follower{ID: 2, Offset: -1}, false, true, -1},
	} {
		s := compareStarts(&metadata.RemoteLog{End: c.remoteEnd}, c.localStart, []follower{c.follower})
		expect.Equal(t, name+": whether reassignments are held", s.hold(false), c.hold)
		expect.Equal(t, name+": whether uploads are allowed", s.check() == nil, c.uploads)
		expect.Equal(t, name+": successor", s.successor, c.successor)
	}
}

func TestUncomparedFollowers(t *testing.T) {
	followers := []replica.FollowerStart{{ID: 2, Offset: 19}, {ID: 3, Offset: 20}, {ID: 4, Offset: -1}}
	offsets := storage.OffsetRange{Start: 10, End: 20}
	expect.Equal(t, "if the leader has none of the offsets", uncomparedFollowers(offsets, 20, followers), []int32{2, 4})
	expect.Equal(t, "if it has the last one", uncomparedFollowers(offsets, 19, followers), nil)
	expect.Equal(t, "without offsets", uncomparedFollowers(storage.OffsetRange{Start: 20, End: 20}, 20, followers), nil)
}

// BenchmarkRecover reports how the cost of a recovery depends on the number and on the size of the objects.
func BenchmarkRecover(b *testing.B) {
	type cost struct{ seconds, allocated float64 }
	fill := func(objects, valueBytes int) *bucket {
		store := newBucket(b)
		store.valueBytes = valueBytes
		store.describe(0, store.uploads(nil, objects))
		return store
	}
	stores := []*bucket{fill(5000, 100), fill(10_000, 100), fill(5000, 20_000)}
	costs := make([]cost, len(stores))
	for b.Loop() {
		for i, store := range stores {
			var before, after runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&before)
			started := time.Now()
			if n := len(store.recover().Topics[0].Logs[0].Segments); n%5000 != 0 || n == 0 {
				b.Fatalf("recovered objects: got %d, want 5,000 or 10,000", n)
			}
			costs[i].seconds += time.Since(started).Seconds()
			runtime.ReadMemStats(&after)
			costs[i].allocated += float64(after.TotalAlloc - before.TotalAlloc)
		}
	}
	b.ReportMetric(costs[1].seconds/costs[0].seconds, "time-10000/5000-objects")
	b.ReportMetric(costs[1].allocated/costs[0].allocated, "memory-10000/5000-objects")
	b.ReportMetric(costs[2].allocated/costs[0].allocated, "memory-large/small-objects")
}
