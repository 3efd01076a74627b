package clusterlink

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// newCompactedMirror returns a mirror with three replicas, which have these records of the source.
func newCompactedMirror(t *testing.T, records ...string) *simMirror {
	config := storage.DefaultLogConfig()
	config.Compact = true
	w := newSimMirrorOf(t, &simSource{rng: rand.New(rand.NewPCG(1, 0))}, 3, config)
	w.put(records...)
	w.catchUp(0, 1, 2)
	return w
}

// put writes records at the source, each given as KEY=VALUE, or as KEY for a tombstone.
func (w *simMirror) put(records ...string) {
	for _, r := range records {
		var stored []byte
		key, value, isSet := strings.Cut(r, "=")
		if isSet {
			stored = []byte(value)
		}
		b := batch.NewBuilder().SetBaseOffset(w.source.log.end()).SetLeaderEpoch(w.source.epoch)
		b.Append(w.now.UnixMilli(), []byte(key), stored)
		built := slices.Clone(b.Build())
		w.source.log = append(w.source.log, storedBatch{testkit.Must(batch.ParseHeader(built)), built})
	}
}

// filler is more records than one fetch returns.
func filler() []string { return slices.Repeat([]string{"x=1"}, 12) }

// missTombstone deletes the key at offset 0, and removes both of its records before the mirror fetches again.
func (w *simMirror) missTombstone(key string) {
	w.put(key)
	tombstone := len(w.source.log) - 1
	w.put("last=1")
	w.source.log = slices.Delete(w.source.log, tombstone, tombstone+1)[1:]
	w.now = w.now.Add(2 * simDeleteRetention)
}

// rollBack makes the source lose its records from an offset on.
func (w *simMirror) rollBack(end int64) {
	w.source.log = slices.DeleteFunc(w.source.log, func(b storedBatch) bool { return b.BaseOffset >= end })
	w.source.epoch++
}

// copyUntil lets the leader fetch until its log end offset meets a condition.
func (w *simMirror) copyUntil(condition func(end int64) bool) {
	w.t.Helper()
	for steps := 0; !condition(w.replicas[w.info.Leader].LogEndOffset()); steps++ {
		if steps == 100 {
			w.t.Fatalf("the leader stays at offset %d", w.replicas[w.info.Leader].LogEndOffset())
		}
		w.copyOnce()
	}
}

// resume is the operator's command, which the status asks for only if the mirror is marked.
func (w *simMirror) resume() {
	if w.mark != "" {
		w.mark = metadata.TombstonesRecopy
	}
}

// promoteAndProduce promotes the topic, and appends a client's record to the leader's log.
func (w *simMirror) promoteAndProduce() {
	w.view.Mirror = metadata.Promoted
	w.raise(w.info.LeaderEpoch + 1)
	own := testkit.Must(batch.Parse(batch.NewBuilder().Append(1, []byte("own"), []byte("1")).Build()))
	testkit.Must(w.replicas[w.info.Leader].Append(replica.AppendRequest{Batch: own, Acks: -1}))
}

func isZero(end int64) bool { return end == 0 }

// catchUp lets the given replicas fetch until they have all records. They are then the ISR.
func (w *simMirror) catchUp(ids ...int32) {
	w.setISR(ids...)
	for range 30 {
		w.copyOnce()
		w.follow(ids...)
	}
	w.setISR(ids...)
}

// follow lets the given followers fetch until they have their leader's records.
func (w *simMirror) follow(ids ...int32) {
	for range 20 {
		for _, id := range ids {
			if id != w.info.Leader {
				w.replicateTo(id)
			}
		}
	}
}

// compact compacts all of a replica's records.
func (w *simMirror) compact(id int32) {
	l, now := w.replicas[id].OpenedLog(), w.now.UnixMilli()
	testkit.Must(l.RollActive(now, 0))
	result := testkit.Must(l.Clean(storage.CleanRequest{NowMillis: now, Keys: storage.NewOffsetMap(1<<14, 0.9)}))
	expect.RequireEqual(w.t, "whether compaction has removed records", result.RecordsKept < result.RecordsRead, true)
}

// wantTables checks the keys and values that a consumer of each replica ends up with.
func (w *simMirror) wantTables(want string) {
	w.t.Helper()
	for id, p := range w.replicas {
		latest := map[string]string{}
		for next, end := p.OpenedLog().LogStartOffset(), p.LogEndOffset(); next < end; {
			read := testkit.Must(p.OpenedLog().Read(next, end, 1, true))
			testkit.Check(w.t, batch.EachRecord(bytesOf(read), 1<<20, func(_ int, r batch.Record) error {
				latest[string(r.Key)] = string(r.Value)
				return nil
			}))
			next = read.Next
		}
		var got []string
		for _, key := range mapkeys.Sorted(latest) {
			got = append(got, key+"="+latest[key])
		}
		expect.Equal(w.t, fmt.Sprint("the keys of replica ", id), strings.Join(got, " "), want)
	}
}

func TestMirror_that_is_copied_again_leaves_no_deleted_key_on_a_follower_that_was_away(t *testing.T) {
	for name, during := range map[string]func(*simMirror){
		"an undisturbed copy": func(*simMirror) {},
		"a new leader":        func(w *simMirror) { w.follow(1); w.lead(1) },
		"a restart":           func(w *simMirror) { w.follow(1); w.restart(0); w.restart(1); w.lead(0) },
		"a new leader that has not noticed the copy": func(w *simMirror) { w.lead(1) },
		"the follower returns":                       func(w *simMirror) { w.follow(2) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompactedMirror(t, append([]string{"deleted=1"}, filler()...)...)
			w.setISR(0, 1)
			w.missTombstone("deleted")
			w.copyUntil(isZero)
			w.copyUntil(func(end int64) bool { return end > 0 })
			during(w)
			w.catchUp(0, 1)

			w.restart(2)
			w.follow(2)
			w.wantTables("last=1 x=1")
		})
	}
}

func TestMirror_that_is_copied_again_corrects_a_follower_that_returns_after_the_promotion(t *testing.T) {
	w := newCompactedMirror(t, "deleted=1", "x=1")
	w.missTombstone("deleted")
	w.catchUp(0, 1)
	w.view.Mirror = metadata.Promoted
	w.raise(w.info.LeaderEpoch + 1)
	w.follow(1, 2)
	w.wantTables("last=1 x=1")
}

func TestMirror_that_is_promoted_during_a_copy_corrects_a_former_leader_with_uncommitted_records(t *testing.T) {
	w := newCompactedMirror(t, append([]string{"k=1"}, filler()...)...)
	w.missTombstone("k")
	w.copyUntil(isZero)
	w.copyUntil(func(end int64) bool { return end > 0 })
	w.promoteAndProduce()

	w.lead(1) // it has not noticed the copy
	w.follow(0, 2)
	w.wantTables("k=1 x=1")
}

func TestMirror_that_is_copied_again_is_not_committed_by_a_follower_with_the_former_records(t *testing.T) {
	w := newCompactedMirror(t, "deleted=1", "x=1")
	w.missTombstone("deleted")
	w.copyUntil(isZero)
	w.copyUntil(func(end int64) bool { return end == w.source.log.end() })
	w.follow(1)
	w.replicateTo(2) // from offset 2
	expect.Equal(t, "high watermark", w.replicas[0].HighWatermark(), 0)
	expect.Equal(t, "ISR", w.info.ISR, []int32{0, 1, 2})
}

func TestMirror_that_starts_empty_leaves_no_deleted_key_on_a_former_leader(t *testing.T) {
	w := newCompactedMirror(t)
	w.put("deleted=1", "x=1")
	w.copyUntil(func(end int64) bool { return end == 2 })
	w.missTombstone("deleted")
	w.lead(1)
	w.catchUp(1, 2)
	w.follow(0)
	w.wantTables("last=1 x=1")
}

func TestMirror_with_uncommitted_records_is_copied_again_only_after_a_long_lag(t *testing.T) {
	uncommitted := func(records ...string) *simMirror {
		w := newCompactedMirror(t)
		w.put(records...)
		w.copyUntil(func(end int64) bool { return end == int64(len(records)) }) // no follower fetches
		return w
	}
	w := uncommitted("deleted=1", "x=1")
	w.missTombstone("deleted")
	w.lead(0)
	w.catchUp(0, 1, 2)
	w.wantTables("last=1 x=1")

	w = uncommitted("x=1")
	w.put("y=1", "y=2")
	w.source.log = slices.Delete(w.source.log, 1, 2)
	w.lead(0)
	w.catchUp(0, 1, 2)
	w.wantTables("x=1 y=2")
	expect.Equal(t, "event after a short lag", w.fetcher.mirrors[0].report.event, "")
}

func TestMirror_resumes_a_copy_of_old_records_after_a_leader_change_and_a_restart(t *testing.T) {
	w := newCompactedMirror(t)
	w.put(filler()...)
	w.put("y=1", "y=2")
	w.source.log = slices.Delete(w.source.log, len(filler()), len(filler())+1)
	w.now = w.now.Add(2 * simDeleteRetention)
	w.copyUntil(func(end int64) bool { return end > 0 })
	w.follow(1, 2)

	w.restart(1)
	w.lead(1)
	w.catchUp(0, 1, 2)
	w.wantTables("x=1 y=2")
	expect.Equal(t, "event", w.fetcher.mirrors[0].report.event, "")
}

func TestMirror_stays_unverified_until_its_followers_have_discarded_their_records(t *testing.T) {
	w := newCompactedMirror(t, "x=1")
	m := w.fetcher.mirrors[0]
	w.mark = metadata.TombstonesRecopy
	for range 4 {
		w.copyOnce()
		w.follow(1)
	}
	expect.Equal(t, "state while replica 2 has not fetched", m.report.tombstones, recopyRequested)
	expect.Equal(t, "log end offset of the new copy", w.replicas[0].LogEndOffset(), 1)
	w.follow(2)
	w.copyOnce()
	expect.Equal(t, "state after it has fetched", m.report.tombstones, recopyStarted)
}

func TestMirror_gets_a_value_back_whose_replacement_the_source_has_lost(t *testing.T) {
	for name, before := range map[string]func(*simMirror){
		"the leader has compacted it":  func(w *simMirror) { w.compact(0) },
		"a follower has compacted it":  func(w *simMirror) { w.compact(2) },
		"the leader has restarted too": func(w *simMirror) { w.compact(0); w.restart(0); w.lead(0) },
		"a follower has begun to copy the gap": func(w *simMirror) {
			w.compact(0)
			testkit.Check(w.t, w.replicas[2].StartAt(w.info.LeaderEpoch, 0))
			w.replicateTo(2)
			w.setISR(0, 1)
			w.lead(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompactedMirror(t, "k=old", "a=1", "b=1", "c=1", "d=1", "k=lost")
			before(w)
			w.rollBack(5)
			w.put("e=1")
			w.catchUp(0, 1)
			w.resume()
			w.catchUp(0, 1)
			w.follow(2)
			w.wantTables("a=1 b=1 c=1 d=1 e=1 k=old")
		})
	}
}

// newCopyOfGap returns a mirror that has begun to copy a source which has compacted the first value of k. The function
// elects a replica there that has that value, and has lost the second one.
func newCopyOfGap(t *testing.T) (w *simMirror, loseReplacement func()) {
	w = newCompactedMirror(t)
	w.put(slices.Concat([]string{"k=old"}, filler(), []string{"k=lost", "y=lost"})...)
	uncompacted := slices.Clone(w.source.log)
	w.source.log = w.source.log[1:]
	w.copyUntil(func(end int64) bool { return end > 0 })
	w.follow(1, 2)
	return w, func() {
		w.source.log = uncompacted
		w.rollBack(int64(1 + len(filler())))
	}
}

func TestMirror_gets_a_value_back_that_the_source_itself_had_compacted(t *testing.T) {
	for name, before := range map[string]func(*simMirror){
		"the copy has not reached the lost records": func(*simMirror) {},
		"the source has had a clean election too": func(w *simMirror) {
			w.source.epoch++
			reached := w.replicas[0].LogEndOffset()
			w.copyUntil(func(end int64) bool { return end > reached })
		},
		"the copy is complete":      func(w *simMirror) { w.catchUp(0, 1, 2) },
		"a follower has taken over": func(w *simMirror) { w.catchUp(0, 1, 2); w.lead(1) },
	} {
		t.Run(name, func(t *testing.T) {
			w, loseReplacement := newCopyOfGap(t)
			before(w)
			loseReplacement()
			w.catchUp(0, 1, 2)
			w.resume()
			w.catchUp(0, 1, 2)
			w.wantTables("k=old x=1")
		})
	}
}

func TestMirror_continues_its_copy_after_a_clean_election_at_the_source(t *testing.T) {
	w, _ := newCopyOfGap(t)
	w.source.epoch++
	w.put("z=1")
	w.catchUp(0, 1, 2)
	w.wantTables("k=lost x=1 y=lost z=1")
	expect.Equal(t, "mark", w.mark, "")
	expect.Equal(t, "event", w.fetcher.mirrors[0].report.event, "")
}

func TestMirror_is_only_truncated_if_the_source_loses_records_that_no_compaction_has_reached(t *testing.T) {
	w := newCompactedMirror(t, "k=1", "k=2", "a=1")
	for id := range int32(3) {
		w.compact(id)
		w.restart(id)
	}
	w.lead(0)
	w.catchUp(0, 1, 2)
	w.put("b=1", "k=lost")
	w.catchUp(0, 1, 2)

	w.rollBack(4)
	w.copyUntil(func(end int64) bool { return end != 5 })
	w.replicateTo(1)
	w.replicateTo(2)
	for id, p := range w.replicas {
		expect.Equal(t, fmt.Sprint("log end offset of replica ", id), p.LogEndOffset(), 4)
	}
	expect.Equal(t, "ISR", w.info.ISR, []int32{0, 1, 2})
	w.wantTables("a=1 b=1 k=2")
	expect.Equal(t, "mark", w.mark, "")
}

func TestMirror_truncates_a_follower_that_has_missed_a_rollback_and_the_promotion(t *testing.T) {
	w := newCompactedMirror(t, "a=1", "b=lost")
	w.rollBack(1)
	w.catchUp(0, 1)
	w.view.Mirror = metadata.Promoted
	w.raise(w.info.LeaderEpoch + 1)
	w.follow(2)
	w.wantTables("a=1")
}

// A promotion asks the leader for its latest offset, and compares that with the source's.
func TestMirror_has_no_latest_offset_while_an_electable_follower_has_records_that_the_source_has_lost(t *testing.T) {
	for name, meanwhile := range map[string]func(*simMirror){
		"the same leader":            func(*simMirror) {},
		"a new leader":               func(w *simMirror) { w.lead(1); w.follow(0) },
		"the follower is in the ELR": func(w *simMirror) { w.info.ELR = []int32{2}; w.setISR(0, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompactedMirror(t, "a=1", "b=lost")
			known := func() bool { return w.replicas[w.info.Leader].OffsetsKnown() == nil }
			w.rollBack(1)
			w.copyUntil(func(end int64) bool { return end == 1 })
			w.follow(1)
			meanwhile(w)
			expect.Equal(t, "whether it is known before replica 2 has fetched", known(), false)
			w.follow(2)
			expect.Equal(t, "whether it is known afterwards", known(), true)
		})
	}
}

func TestMirror_has_a_latest_offset_once_a_follower_that_has_missed_a_rollback_cannot_be_elected(t *testing.T) {
	w := newCompactedMirror(t, "a=1", "b=lost")
	w.rollBack(1)
	w.catchUp(0, 1)
	w.follow(1)
	testkit.Check(t, w.replicas[0].OffsetsKnown())
}

func TestMirror_replicates_to_an_older_broker_which_catches_up_on_the_rewinds_after_its_upgrade(t *testing.T) {
	w := newCompactedMirror(t, "deleted=1", "x=1")
	w.older = []int32{2}
	w.missTombstone("deleted")
	w.catchUp(0, 1)
	w.follow(2)
	expect.Equal(t, "log end offset of the older broker", w.replicas[2].LogEndOffset(), w.source.log.end())

	w.setISR(0, 1, 2)
	w.older = nil
	w.replicateTo(2)
	expect.Equal(t, "ISR before it discards its records", w.info.ISR, []int32{0, 1})
	w.follow(2)
	w.wantTables("last=1 x=1")
}

func TestMirror_keeps_the_records_of_an_upgraded_broker_that_has_replicated_the_promoted_topic(t *testing.T) {
	w := newCompactedMirror(t)
	w.older = []int32{2}
	w.put("deleted=1")
	w.catchUp(0, 1, 2)
	w.missTombstone("deleted")
	w.catchUp(0, 1, 2)
	w.promoteAndProduce()
	w.follow(1, 2)

	w.older = nil
	w.replicateTo(2)
	expect.Equal(t, "log end offset", w.replicas[2].LogEndOffset(), 4)
	expect.Equal(t, "ISR", w.info.ISR, []int32{0, 1, 2})
	expect.Equal(t, "history", w.replicas[2].OpenedLog().Rewinds(), w.replicas[0].OpenedLog().Rewinds())
}

func TestMirror_that_was_created_during_an_upgrade_is_not_copied_again_after_it(t *testing.T) {
	w := newCompactedMirror(t)
	w.older = []int32{2}
	w.put("a=1")
	w.catchUp(0, 1, 2)

	w.older = nil
	w.replicateTo(2)
	expect.Equal(t, "log end offset", w.replicas[2].LogEndOffset(), 1)
	expect.Equal(t, "ISR", w.info.ISR, []int32{0, 1, 2})
}

// oneBatchEach is a source whose partitions have one batch each.
type oneBatchEach struct{}

func (oneBatchEach) Request(_ context.Context, r kmsg.Request) (kmsg.Response, error) {
	topic := kmsg.FetchResponseTopic{Topic: "t"}
	for _, p := range r.(*kmsg.FetchRequest).Topics[0].Partitions {
		row := fetchedRow(1, sourceBatch(0, 0, 0))
		row.Partition = p.Partition
		topic.Partitions = append(topic.Partitions, *row)
	}
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{topic}}, nil
}

// slowDirectories takes syncTime to sync a directory.
type slowDirectories struct {
	vfs.FS
	syncTime time.Duration
}

func (d *slowDirectories) SyncDir(name string) error {
	time.Sleep(d.syncTime)
	return d.FS.SyncDir(name)
}

func TestMirrors_that_begin_their_copies_together_wait_for_their_syncs_together(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &slowDirectories{FS: vfs.NewMem(vfs.MemOptions{})}
		logs := testkit.Must(dirs.OpenManager(t.Context(), dirs.ManagerConfig{FS: disk, Dirs: []string{"/d"},
			ClusterID: "c", NodeID: 1}))
		defer logs.Close()
		host := &replica.Host{NodeID: 1, NowMillis: mirrorTime.UnixMilli, Background: func(job func()) { job() },
			Metadata: &metadatatest.View{Mirror: metadata.Following, Link: "prod"},
			Open: func(p *replica.Partition) (*storage.Log, error) {
				return logs.Open(p.Name(), p.TopicID(), storage.DefaultLogConfig())
			}}
		info := metadata.PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 1}
		var mirrors []*mirror
		for n := range int32(2 * maxConcurrentBegins) {
			m := newMirror(replica.NewPartition(host, partition{Topic: "t", Partition: n}, metadatatest.ID(1), &info, 1,
				&replica.TopicStats{}), mirrorTime)
			m.initialized = true
			mirrors = append(mirrors, m)
		}

		disk.syncTime = time.Millisecond
		began := time.Now()
		newFetcher(oneBatchEach{}, mirrors, 0, time.Now).step(t.Context())
		expect.Equal(t, "virtual time for two rounds of mirrors", time.Since(began), 2*disk.syncTime)
		disk.syncTime = 0
		for _, m := range mirrors {
			expect.Equal(t, fmt.Sprint("log end offset of ", m.tp), m.local.LogEndOffset(), 1)
		}
	})
}
