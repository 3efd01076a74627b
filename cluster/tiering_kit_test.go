package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// tierRound is remote.log.manager.task.interval.ms in these tests.
const tierRound = time.Second

// testStore is an object store in memory whose faults a test can change.
type testStore struct {
	objectstore.Memory
	fault atomic.Pointer[func(storetest.Call) storetest.Fault]
}

// failSegments makes every call of a method on a segment have a fault.
func (s *testStore) failSegments(method string, fault storetest.Fault) {
	s.fault.Store(new(func(c storetest.Call) storetest.Fault {
		if c.Method == method && strings.HasSuffix(c.Name, ".segment") {
			return fault
		}
		return storetest.None
	}))
}

func (s *testStore) faulty() objectstore.Store {
	return storetest.Faulty{Store: &s.Memory, Before: func(c storetest.Call) storetest.Fault {
		if f := s.fault.Load(); f != nil {
			return (*f)(c)
		}
		return storetest.None
	}}
}

// segments returns the names of all segments in the store.
func (s *testStore) segments(img *metadata.Image) (keys []string) {
	if img.RemoteStoreID() == "" {
		return nil
	}
	for _, o := range testkit.Must(s.List(context.Background(), img.RemoteStoreID())) {
		if strings.HasSuffix(o.Name, ".segment") {
			keys = append(keys, img.RemoteStoreID()+"/"+o.Name)
		}
	}
	return keys
}

// tieredNode is a standalone node with the tiered topic "t" of one partition.
type tieredNode struct {
	*testNode
	store *testStore
	// written has the value of each offset.
	written []string
}

func withStore(t testing.TB, store objectstore.Store, settings ...string) func(*Config) {
	return func(c *Config) {
		c.TieredStore = store
		c.Static = metadatatest.Static(t, append(settings, "remote.log.storage.system.enable", "true",
			"remote.log.manager.task.interval.ms", fmt.Sprint(tierRound.Milliseconds()))...)
	}
}

// withTieredNode runs a test in virtual time. settings are the topic's, as names and values in turn.
func withTieredNode(t *testing.T, settings []string, test func(n *tieredNode), change ...func(*Config)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := &tieredNode{store: &testStore{}}
		n.testNode = runNode(t, vfs.NewMem(vfs.MemOptions{TrackSync: true}),
			append([]func(*Config){withStore(t, n.store.faulty())}, change...)...)
		n.create("t", 1)
		n.set(append([]string{"file.delete.delay.ms", "0", metadata.RemoteStorageEnable, "true"}, settings...)...)
		test(n)
	})
}

// evictAtOnce are the settings of a topic that keeps only its active segment on disk.
var evictAtOnce = []string{"local.retention.bytes", "1", "retention.ms", "-1"}

func (n *tieredNode) set(settings ...string) {
	n.t.Helper()
	for pair := range slices.Chunk(settings, 2) {
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"}, pair[0], pair[1])
	}
}

func (n *tieredNode) restart(fs vfs.FS, store objectstore.Store) {
	n.t.Helper()
	n.testNode = runNode(n.t, fs, withStore(n.t, store))
	n.p().Offsets() // opens the log
}

// kill first lets the background tasks finish. The node runs for a moment after its disk was copied, and what it then
// wrote to the store would look like the work of a clone.
func (n *tieredNode) kill() vfs.FS {
	synctest.Wait()
	return n.testNode.kill()
}

func (n *tieredNode) p() *replica.Partition { return n.partition("t", 0) }

func (n *tieredNode) remote() *metadata.RemoteLog { return n.Image().Partition("t", 0).Remote }

func (n *tieredNode) status() tier.Status {
	s, _ := n.TierStatus()
	return s
}

// write closes the active segment and appends two records of 100 bytes to the new one, so many times.
func (n *tieredNode) write(segments int) {
	n.t.Helper()
	for range segments {
		testkit.Check(n.t, n.RollTopic("t"))
		for range 2 {
			n.written = append(n.written, fmt.Sprintf("%0100d", len(n.written)))
			mustAppend(n.t, n.p(), n.written[len(n.written)-1])
		}
	}
}

func rounds(n int) {
	time.Sleep(time.Duration(n) * tierRound)
	synctest.Wait()
}

// want checks the log start offset, the local one and the end of the remote log, and that all records can be read.
func (n *tieredNode) want(start, localStart, remoteEnd int64) {
	n.t.Helper()
	logStart, _, _ := n.p().Offsets()
	type offsets struct{ LogStart, LocalLogStart, RemoteEnd int64 }
	got := offsets{logStart, n.p().LocalLogStartOffset(), n.remote().End}
	if want := (offsets{start, localStart, remoteEnd}); got != want {
		n.t.Fatalf("offsets of the tiered log: got %+v, want %+v", got, want)
	}
	expect.RequireEqual(n.t, fmt.Sprint("records from offset ", start), readBothTiers(n.t, n.p(), start),
		n.written[start:], cmpopts.EquateEmpty())
}

// wantNoGarbage checks that the store has exactly the segments that the metadata list.
func (n *tieredNode) wantNoGarbage() {
	n.t.Helper()
	img := n.Image()
	var listed []string
	for t := range img.Topics() {
		for _, s := range t.Partitions[0].Remote.From(0) {
			listed = append(listed, s.Key(img.RemoteStoreID(), t.ID, 0))
		}
	}
	expect.RequireEqual(n.t, "segments in the store, against those in the metadata", n.store.segments(img), listed)
}

func readBothTiers(t testing.TB, p *replica.Partition, from int64) (values []string) {
	t.Helper()
	for offset := from; ; {
		r, err := p.ReadWait(t.Context(), replica.ReadRequest{Offset: offset, MaxBytes: 1 << 20, AtLeastOne: true,
			CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
		if err != nil {
			t.Fatalf("read of %v at offset %d: %v", p.Name(), offset, err)
		}
		b := testkit.Must(metadata.AppendRecords(nil, r.Records))
		if len(b) == 0 {
			return values
		}
		for offset = r.Records.Next; len(b) > 0; {
			h := testkit.Must(batch.ParseHeader(b))
			testkit.Check(t, batch.EachRecord(b[:h.Size()], 8<<20, func(_ int, r batch.Record) error {
				if !h.IsControl() {
					values = append(values, string(r.Value))
				}
				return nil
			}))
			b = b[h.Size():]
		}
	}
}

// twoListings is longer than two listings of the store and the default file.delete.delay.ms.
const twoListings = 320

func (n *tieredNode) snapshot() *vfs.Mem { return n.fs.(*vfs.Mem).Clone() }

func (n *tieredNode) wantStatus(want error) {
	n.t.Helper()
	expect.RequireErrorIs(n.t, "status of tiered storage", n.status().Err, want)
}

// resolve applies an operator's decision, and checks that the remaining problems contain the given texts.
func (n *tieredNode) resolve(action tier.Action, problems ...string) {
	n.t.Helper()
	report := testkit.Must(n.ResolveTier(n.t.Context(), action))
	all := strings.Join(report.Problems, "\n")
	if len(problems) == 0 && all != "" {
		n.t.Fatalf("problems after %s: got %q, want none; it has done %q", action, report.Problems, report.Done)
	}
	for _, want := range problems {
		if !strings.Contains(all, want) {
			n.t.Fatalf("problems after %s: got %q, want one that contains %q; it has done %q", action, report.Problems, want,
				report.Done)
		}
	}
}

// wantObjectsKept checks that the store still has these objects much later.
func (n *tieredNode) wantObjectsKept(keys []string) {
	n.t.Helper()
	rounds(twoListings)
	stored := n.store.segments(n.Image())
	for _, key := range keys {
		if !slices.Contains(stored, key) {
			n.t.Fatalf("segments in the store: got %q, want %s among them", stored, key)
		}
	}
}

// wantRejected checks that an operator's decision fails with the given text, and reports no change.
func (n *tieredNode) wantRejected(action tier.Action, reason string) {
	n.t.Helper()
	report, err := n.ResolveTier(n.t.Context(), action)
	if !expect.ErrorContains(n.t, fmt.Sprint("result of ", action), err, reason) {
		n.t.FailNow()
	}
	expect.RequireEqual(n.t, fmt.Sprint("changes of the rejected ", action), report.Done, nil, cmpopts.EquateEmpty())
}
