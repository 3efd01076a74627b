package coord_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// journals holds the runtimes of several brokers for the same replicated topic.
type journals struct {
	*coordtest.Replicas
	runtimes []*coord.Runtime[*journal]
}

const journalTopic = "__journal"

func newJournals(t *testing.T, nodes int) *journals {
	j := &journals{Replicas: coordtest.NewReplicas(t, nodes, map[string]int{journalTopic: 1})}
	for node := range int32(nodes) {
		r := newRuntime(t)
		t.Cleanup(r.Close)
		j.runtimes = append(j.runtimes, r)
		topic := &coord.Topic{
			Name: journalTopic, NodeID: node, MaxBatchBytes: func() int { return 1 << 20 },
			Partition: func(p int32) (coord.Partition, error) { return j.Partition(node, journalTopic, p) },
			Failed:    func(p int32, err error) { t.Errorf("broker %d, partition %d: %v", node, p, err) },
		}
		j.Subscribe(node, func(d metadata.Delta) { coord.ApplyDelta(r, topic, d, false) })
	}
	j.loaded()
	return j
}

func (j *journals) loaded() {
	for _, r := range j.runtimes {
		r.AwaitLoads()
	}
}

// write writes a record through a broker, and returns the result.
func (j *journals) write(node int32, key string) error {
	done := make(chan error, 1)
	err := j.runtimes[node].Do(0, func(_ *journal, out *coord.Output) {
		out.Write(coord.Write{Records: []coord.Record{{Key: []byte(key), Value: []byte("v")}},
			Done: func(_ *coord.Output, err error) { done <- err }})
	})
	if err != nil {
		return err
	}
	return <-done
}

// read returns a broker's state, after a barrier.
func (j *journals) read(node int32) ([]string, error) {
	type result struct {
		list []string
		err  error
	}
	done := make(chan result, 1)
	err := j.runtimes[node].Do(0, func(m *journal, out *coord.Output) {
		list := slices.Clone(m.replayed)
		out.Write(coord.Write{Done: func(_ *coord.Output, err error) { done <- result{list, err} }})
	})
	if err != nil {
		return nil, err
	}
	r := <-done
	return r.list, r.err
}

func (j *journals) wantRead(t *testing.T, node int32, want ...string) {
	t.Helper()
	got, err := j.read(node)
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("broker %d: %q, %v; want %q", node, got, err, want)
	}
}

func (j *journals) wantNotCoordinator(t *testing.T, node int32) {
	t.Helper()
	if err := j.runtimes[node].Do(0, func(*journal, *coord.Output) {}); !errors.Is(err, coord.ErrNotCoordinator) {
		t.Fatalf("broker %d: %v", node, err)
	}
}

func isNotCoordinator(err error) bool {
	return coord.ResponseCode(err) == coord.ResponseCode(coord.ErrNotCoordinator)
}

func TestApplyDelta_CGRP_38_loads_the_shard_on_the_leader(t *testing.T) {
	j := newJournals(t, 3)
	var want []string
	for i, node := range []int32{0, 1, 2, 0, 0, 2} {
		if i > 0 {
			j.SetLeader(journalTopic, 0, node)
			j.PublishMetadata()
			j.loaded()
		}
		key := fmt.Sprintf("k%d", i)
		if err := j.write(node, key); err != nil {
			t.Fatalf("%s on broker %d: %v", key, node, err)
		}
		want = append(want, fmt.Sprintf("%d:%s=v", i, key))
		j.wantRead(t, node, want...)
		for other := range int32(3) {
			if other != node {
				j.wantNotCoordinator(t, other)
			}
		}
	}
	j.SetLeader(journalTopic, 0, -1)
	j.PublishMetadata()
	for node := range int32(3) {
		j.wantNotCoordinator(t, node)
	}
}

// State that a broker loaded, or is still loading, in an earlier epoch must not be used in the next one.
func TestApplyDelta_handles_merged_leader_changes(t *testing.T) {
	j := newJournals(t, 3)
	testkit.Check(t, j.write(0, "a"))
	// Broker 0 is partitioned from the network and learns only of the last of three changes. Meanwhile another broker has
	// written.
	j.SetLeader(journalTopic, 0, 1, 1, 2)
	j.PublishMetadata(1, 2)
	j.loaded()
	j.Isolate(0)
	testkit.Check(t, j.write(1, "b"))
	j.Reconnect(0)
	j.SetLeader(journalTopic, 0, 2, 2)
	j.SetLeader(journalTopic, 0, 0, 0, 1, 2)
	j.PublishMetadata(1, 2)
	j.wantNotCoordinator(t, 1)
	j.PublishMetadata(0)
	j.loaded()
	epoch, ok := j.runtimes[0].LeaderEpoch(0)
	if !ok || epoch != 3 {
		t.Fatalf("epoch %d, %v", epoch, ok)
	}
	// Broker 0 never learned that it was a follower, so its log wasn't truncated. It returns only what is in its log.
	j.wantRead(t, 0, "0:a=v")
}

// An old leader that doesn't know about its successor must neither acknowledge writes nor return state that it couldn't
// have committed.
func TestApplyDelta_OFFS_01_TXN_24_old_leader_acknowledges_nothing(t *testing.T) {
	j := newJournals(t, 3)
	testkit.Check(t, j.write(0, "a"))
	j.Isolate(0)
	lost := make(chan error, 1)
	go func() { lost <- j.write(0, "lost") }()
	j.SetLeader(journalTopic, 0, 1, 1, 2)
	j.PublishMetadata(1, 2)
	j.loaded()
	testkit.Check(t, j.write(1, "b"))
	j.Reconnect(0)
	j.PublishMetadata(0)
	if err := <-lost; !isNotCoordinator(err) {
		t.Fatalf("a write that was never committed: %v", err)
	}
	j.wantRead(t, 1, "0:a=v", "1:b=v")
	// When broker 0 leads again, it has the other leader's record. Its own uncommitted record is gone.
	j.SetLeader(journalTopic, 0, 0, 1, 2, 0)
	for { // it joins the ISR once it has fetched everything
		p, _ := j.Partition(0, journalTopic, 0)
		if p.LogEndOffset() == 2 && p.EpochOf(1) == 1 {
			break
		}
		j.Wake(0, false)
	}
	j.PublishMetadata()
	j.loaded()
	j.wantRead(t, 0, "0:a=v", "1:b=v")
}

// The partition may know about a new epoch before the shard does. In between, the shard must neither append nor
// respond.
func TestApplyDelta_no_writes_or_responses_in_a_stale_epoch(t *testing.T) {
	j := newJournals(t, 2)
	testkit.Check(t, j.write(0, "a"))
	p, _ := j.Partition(0, journalTopic, 0)
	p.Update(&metadata.PartitionInfo{Replicas: []int32{0, 1}, ISR: []int32{0}, Leader: 0, LeaderEpoch: 7,
		PartitionEpoch: 7}, 1)
	if err := j.write(0, "b"); !isNotCoordinator(err) {
		t.Errorf("a write: %v", err)
	}
	if list, err := j.read(0); !isNotCoordinator(err) {
		t.Errorf("a read: %q, %v", list, err)
	}
	if end := p.LogEndOffset(); end != 1 {
		t.Errorf("the log ends at %d", end)
	}
}

func TestApplyDelta_other_topics_deletions_and_unopenable_logs(t *testing.T) {
	r, l := newRuntime(t), &coordtest.Log{}
	var failed []int32
	opens := 0
	topic := &coord.Topic{
		Name: journalTopic, NodeID: 1, MaxBatchBytes: func() int { return 1 << 20 },
		Partition: func(p int32) (coord.Partition, error) {
			opens++
			return nil, replica.ErrNotLeader
		},
		Failed: func(p int32, _ error) { failed = append(failed, p) },
	}
	of := func(name string) *metadata.TopicInfo { return &metadata.TopicInfo{Name: name} }
	mine := &metadata.PartitionInfo{Leader: 1, LeaderEpoch: 4}
	r.LoadEmpty(0, 4, l)
	coord.ApplyDelta(r, topic, metadata.Delta{
		DeletedTopics: []*metadata.TopicInfo{of("other")},
		Partitions: []metadata.PartitionChange{
			{Topic: of("other"), New: mine}, {Topic: of(journalTopic), New: mine}, {Topic: of(journalTopic),
				New: &metadata.PartitionInfo{Leader: 1, LeaderEpoch: 4, PartitionEpoch: 9}},
		},
	}, true)
	if opens != 0 {
		t.Error("the shard was taken up again")
	}
	if _, ok := r.LeaderEpoch(0); !ok {
		t.Fatal("the shard is gone")
	}
	// A topic that was deleted and created again is a different topic.
	coord.ApplyDelta(r, topic, metadata.Delta{
		DeletedTopics: []*metadata.TopicInfo{of(journalTopic)}, CreatedTopics: []*metadata.TopicInfo{of(journalTopic)},
		Partitions: []metadata.PartitionChange{{Topic: of(journalTopic), New: mine}},
	}, true)
	if _, ok := r.LeaderEpoch(0); ok || opens != 1 || !slices.Equal(failed, []int32{0}) {
		t.Fatalf("the old topic's shard stayed; %d opened, failed: %v", opens, failed)
	}
}

// A log that cannot be opened because the disk is full must not be treated as empty. Requests are served only after
// space is available and the log has been replayed.
func TestApplyDelta_log_cannot_be_opened_for_lack_of_space(t *testing.T) {
	for _, roomless := range []error{storage.ErrNoSpace, storage.ErrMemoryBudget} {
		synctest.Test(t, func(t *testing.T) {
			now := func() int64 { return time.Now().UnixMilli() }
			logs, err := dirs.OpenManager(t.Context(),
				dirs.ManagerConfig{FS: vfs.NewMem(vfs.MemOptions{}), Dirs: []string{"/data"},
					Logger: slog.New(slog.DiscardHandler), NowMillis: now})
			testkit.Check(t, err)
			defer func() { _ = logs.Close() }()
			tp, info := storage.TopicPartition{Topic: journalTopic}, &metadata.PartitionInfo{Replicas: []int32{0},
				ISR: []int32{0}}
			var refusal atomic.Pointer[error]
			start := func() *coord.Runtime[*journal] {
				r := newRuntime(t)
				topic := &coord.Topic{Name: journalTopic, MaxBatchBytes: func() int { return 1 << 20 },
					Partition: func(int32) (coord.Partition, error) {
						host := &replica.Host{NowMillis: now, LagMillis: 1 << 40,
							Background: func(f func()) { f() }, FlushLater: func(p *replica.Partition, _ int64) { p.Flush() },
							Metadata: &metadatatest.View{},
							Open: func(*replica.Partition) (*storage.Log, error) {
								if err := refusal.Load(); err != nil {
									return nil, *err
								}
								return logs.Open(tp, metadata.TopicID{1}, storage.DefaultLogConfig())
							}}
						return replica.NewPartition(host, tp, metadata.TopicID{}, info, 0, &replica.TopicStats{}), nil
					}}
				coord.ApplyDelta(r, topic, metadata.Delta{
					Partitions: []metadata.PartitionChange{{Topic: &metadata.TopicInfo{Name: journalTopic}, New: info}}}, true)
				synctest.Wait()
				return r
			}
			r := start()
			var results answers
			put(t, r, &results, "a")
			r.Close()
			refusal.Store(&roomless)
			r = start()
			defer r.Close()
			for range 3 {
				if err := r.Do(0, func(*journal, *coord.Output) {}); !errors.Is(err, coord.ErrLoading) {
					t.Fatalf("without room: %v", err)
				}
				time.Sleep(time.Second)
				synctest.Wait()
			}
			refusal.Store(nil)
			time.Sleep(time.Second)
			synctest.Wait()
			wantAll(t, "replayed", replayed(t, r), "0:a=v")
		})
	}
}

// TestApplyDelta_loads_and_unloads_race changes leaders while loads run and records are written, in many different
// orders. In the end, every acknowledged record must be there exactly once.
func TestApplyDelta_loads_and_unloads_race(t *testing.T) {
	j := newJournals(t, 3)
	acks := make(chan string) // a writer blocks until its acknowledged key is taken
	var acknowledged []string
	next := func() { acknowledged = append(acknowledged, <-acks) }
	stop := make(chan struct{})
	writers := make(chan struct{}, 3)
	var last answers
	for node := range int32(3) {
		go func() {
			defer func() { writers <- struct{}{} }()
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				key := fmt.Sprintf("n%d-%d", node, i)
				if j.write(node, key) != nil {
					continue
				}
				select {
				case acks <- key:
				case <-stop:
					last.add(key)
					return
				}
			}
		}()
	}
	for i := range 60 {
		j.SetLeader(journalTopic, 0, int32(i%3))
		switch i % 4 {
		case 0:
			j.PublishMetadata(int32(i%3), int32((i+1)%3), int32((i+2)%3))
		case 1:
			j.PublishMetadata(int32((i+2)%3), int32((i+1)%3))
			j.PublishMetadata()
		case 2:
			j.PublishMetadata((int32(i) + 1) % 3)
			j.PublishMetadata()
		default: // no broker learns of this change before the next one
			continue
		}
		if i%3 == 0 { // the other changes arrive during a load
			for range 5 {
				next()
			}
		}
	}
	close(stop)
	for range 3 {
		<-writers
	}
	j.SetLeader(journalTopic, 0, 1)
	j.PublishMetadata()
	j.loaded()
	list, err := j.read(1)
	testkit.Check(t, err)
	seen := map[string]int{}
	for _, e := range list {
		var offset int
		var key string
		if _, err := fmt.Sscanf(e, "%d:%s", &offset, &key); err != nil {
			t.Fatalf("parsing the event %q: %v", e, err)
		}
		seen[key]++
	}
	for _, key := range append(acknowledged, last.all()...) {
		if seen[key+"=v"] != 1 {
			t.Errorf("%s was acknowledged and is there %d times", key, seen[key+"=v"])
		}
	}
}
