package replication

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/fetcher"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func nowMillis() int64 { return time.Now().UnixMilli() }

// fetchPair is a topic t that broker 1 leads and broker 2 follows. A simple leader serves it over pipes: it
// answers every request at once with whatever there is in the partitions of its session, or, if there is nothing,
// after the long poll.
type fetchPair struct {
	t        *testing.T
	leading  []*replica.Partition
	follows  []*replica.Partition
	disk     *vfs.Mem // of broker 2
	r        *Replicator
	stop     context.CancelFunc
	ended    chan struct{}
	fsync    bool
	unsynced func(p int, offset int64) // called with a follower's fetch offset if records before it aren't durable there

	mu      sync.Mutex
	conns   []net.Conn
	dials   int
	refuse  bool
	session int32
}

func newFetchPair(t *testing.T, partitions int, fsync bool) *fetchPair {
	t.Helper()
	pair := &fetchPair{t: t, fsync: fsync, ended: make(chan struct{}), unsynced: func(p int, offset int64) {
		t.Errorf("fetch offset of partition %d: got %d, want at most the follower's durable end offset", p, offset)
	}}
	info := &metadata.PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 1}
	var managers []*dirs.Manager
	for id := int32(1); id <= 2; id++ {
		pair.disk = vfs.NewMem(vfs.MemOptions{})
		m, err := dirs.OpenManager(t.Context(),
			dirs.ManagerConfig{FS: pair.disk, Dirs: []string{"/d"}, CheckViews: true, NodeID: id,
				Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		managers = append(managers, m)
		host := &replica.Host{NodeID: id, Fsync: fsync, NowMillis: nowMillis, LagMillis: 30_000,
			Metadata: &metadatatest.View{},
			Open: func(p *replica.Partition) (*storage.Log, error) {
				return m.Open(p.Name(), topicID("t"), storage.DefaultLogConfig())
			},
			Background: func(f func()) { go f() },
			FlushLater: func(p *replica.Partition, _ int64) { go p.Flush() }}
		for p := range partitions {
			part := replica.NewPartition(host, storage.TopicPartition{Topic: "t", Partition: int32(p)}, topicID("t"), info, 1,
				&replica.TopicStats{})
			if id == 1 {
				pair.leading = append(pair.leading, part)
			} else {
				pair.follows = append(pair.follows, part)
			}
		}
	}
	pair.r = New(Config{
		Self: 2, Dial: pair.dial, Log: slog.New(slog.DiscardHandler), Now: nowMillis, Fsync: fsync,
		BrokerEpoch: func() int64 { return -1 },
		Throttled:   func(storage.TopicPartition) bool { return false }, SocketTimeout: time.Minute, MaxRequestBytes: 1 << 20,
		Fetcher: fetcher.Config{MaxWaitMillis: 500, MinBytes: 1, MaxBytes: 1 << 20, ResponseMaxBytes: 1 << 20,
			BackoffMillis: 1000},
	})
	ctx, stop := context.WithCancel(context.Background())
	pair.stop = stop
	go func() {
		defer close(pair.ended)
		pair.r.Run(ctx)
	}()
	t.Cleanup(func() {
		stop()
		<-pair.ended
		for _, m := range managers {
			expect.ErrorIs(t, "closing the data directory", m.Close(), nil)
		}
	})
	for _, p := range pair.follows {
		pair.r.Follow(p)
	}
	return pair
}

func (pair *fetchPair) dial(_ context.Context, node int32) (net.Conn, error) {
	pair.mu.Lock()
	defer pair.mu.Unlock()
	pair.dials++
	if pair.refuse || node != 1 {
		return nil, errors.New("refused")
	}
	near, far := net.Pipe()
	pair.conns = append(pair.conns, far)
	pair.session++
	go pair.serve(far, pair.session)
	return near, nil
}

func (pair *fetchPair) dialed() int {
	pair.mu.Lock()
	defer pair.mu.Unlock()
	return pair.dials
}

// cut closes all connections. If refuse is set, new ones fail.
func (pair *fetchPair) cut(refuse bool) {
	pair.mu.Lock()
	defer pair.mu.Unlock()
	pair.refuse = refuse
	for _, c := range pair.conns {
		_ = c.Close()
	}
	pair.conns = nil
}

// serve answers the requests of a connection in order. A new request ends the wait of the one before.
func (pair *fetchPair) serve(c net.Conn, session int32) {
	requests := make(chan []byte, 4)
	go func() {
		defer close(requests)
		for {
			var size [4]byte
			if _, err := io.ReadFull(c, size[:]); err != nil {
				return
			}
			frame := make([]byte, binary.BigEndian.Uint32(size[:]))
			if _, err := io.ReadFull(c, frame); err != nil {
				return
			}
			requests <- frame
		}
	}()
	var next []byte
	known := map[int32]kmsg.FetchRequestTopicPartition{}
	for {
		frame := next
		if next = nil; frame == nil {
			if frame = <-requests; frame == nil {
				return
			}
		}
		req := kmsg.NewPtrFetchRequest()
		req.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
		if err := req.ReadFrom(frame[11+int(binary.BigEndian.Uint16(frame[8:])):]); err != nil {
			pair.t.Errorf("decoding the follower's fetch: %v", err)
			return
		}
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				known[p.Partition] = p
			}
		}
		resp := kmsg.NewPtrFetchResponse()
		resp.SetVersion(req.Version)
		resp.SessionID = session
		if req.SessionEpoch > 0 && req.SessionID != session {
			resp.ErrorCode = kerr.FetchSessionIDNotFound.Code
		}
		ended := time.After(time.Duration(req.MaxWaitMillis) * time.Millisecond)
		for waiting := true; waiting; {
			if resp.Topics = pair.rows(known); len(resp.Topics) > 0 {
				break
			}
			select {
			case next = <-requests:
				waiting = false
			case <-ended:
				waiting = false
			case <-time.After(10 * time.Millisecond):
			}
		}
		out := append([]byte{0, 0, 0, 0}, frame[4:8]...)
		out = resp.AppendTo(append(out, 0))
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := c.Write(out); err != nil {
			return
		}
	}
}

// rows returns the records that the session hasn't sent yet. After a partition's records were sent, its position is
// unknown until the follower names it again.
func (pair *fetchPair) rows(known map[int32]kmsg.FetchRequestTopicPartition) []kmsg.FetchResponseTopic {
	var topics []kmsg.FetchResponseTopic
	for i, p := range pair.leading {
		ask, ok := known[int32(i)]
		if !ok {
			continue
		}
		if l := pair.follows[i].OpenedLog(); pair.fsync && l.DurableEndOffset() < ask.FetchOffset {
			pair.unsynced(i, ask.FetchOffset)
		}
		read, err := p.ReadAsReplica(replica.ReplicaRead{ReplicaID: 2, ReplicaEpoch: -1, Offset: ask.FetchOffset,
			LogStart: ask.LogStartOffset, MaxBytes: 1 << 20, AtLeastOne: true,
			CurrentLeaderEpoch: ask.CurrentLeaderEpoch, LastFetchedEpoch: ask.LastFetchedEpoch})
		row := kmsg.NewFetchResponseTopicPartition()
		row.Partition, row.HighWatermark, row.LogStartOffset = int32(i), read.HighWatermark, read.LogStartOffset
		switch {
		case errors.Is(err, storage.ErrOffsetOutOfRange):
			row.ErrorCode = kerr.OffsetOutOfRange.Code
		case err != nil:
			row.ErrorCode = kerr.UnknownLeaderEpoch.Code
		case read.Diverging != nil:
			row.DivergingEpoch.Epoch, row.DivergingEpoch.EndOffset = read.Diverging.Epoch, read.Diverging.EndOffset
		case read.Records.Bytes == 0:
			continue
		default:
			for _, chunk := range read.Records.Chunks {
				if chunk.Bytes != nil {
					row.RecordBatches = append(row.RecordBatches, chunk.Bytes...)
					continue
				}
				b := make([]byte, chunk.N)
				if _, err := chunk.File.ReadAt(b, chunk.Off); err != nil {
					pair.t.Errorf("reading the leader's records: %v", err)
				}
				row.RecordBatches = append(row.RecordBatches, b...)
			}
			read.Records.Release()
		}
		delete(known, int32(i))
		if len(topics) == 0 {
			topics = append(topics, kmsg.FetchResponseTopic{TopicID: topicID("t")})
		}
		topics[0].Partitions = append(topics[0].Partitions, row)
	}
	return topics
}

func (pair *fetchPair) append(p int, values ...string) {
	pair.t.Helper()
	for _, v := range values {
		b := batch.NewBuilder()
		b.Append(nowMillis(), nil, []byte(v))
		if _, err := pair.leading[p].Append(replica.AppendRequest{Batch: batchtest.Parse(b.Build()), Acks: -1}); err != nil {
			pair.t.Fatalf("append to partition %d: %v", p, err)
		}
	}
}

// wants waits up to a second until the partition's follower has everything that its leader has, and all of it
// is committed.
func (pair *fetchPair) wants(when string, p int) {
	pair.t.Helper()
	end := pair.leading[p].LogEndOffset()
	for range 1000 {
		_, highWatermark, _ := pair.leading[p].Offsets()
		if pair.follows[p].LogEndOffset() == end && highWatermark == end {
			break
		}
		time.Sleep(time.Millisecond)
	}

	_, highWatermark, _ := pair.leading[p].Offsets()
	of := fmt.Sprintf(" of partition %d %s", p, when)
	expect.RequireEqual(pair.t, "follower's log end offset"+of, pair.follows[p].LogEndOffset(), end)
	expect.RequireEqual(pair.t, "leader's high watermark"+of, highWatermark, end)
	leaders, followers := allBytes(pair.t, pair.leading[p]), allBytes(pair.t, pair.follows[p])
	expect.RequireEqual(pair.t, "follower's log"+of, followers, leaders)
}

func allBytes(t *testing.T, p *replica.Partition) []byte {
	t.Helper()
	r, err := p.Read(replica.ReadRequest{MaxBytes: 1 << 30, AtLeastOne: true, CurrentLeaderEpoch: -1,
		LastFetchedEpoch: -1, Reader: replica.ReaderDebug})
	expect.RequireNoError(t, "read of the whole log", err)
	defer r.Records.Release()
	var out []byte
	for _, c := range r.Records.Chunks {
		b := c.Bytes
		if b == nil {
			b = make([]byte, c.N)
			if _, err := c.File.ReadAt(b, c.Off); err != nil {
				t.Fatal(err)
			}
		}
		out = append(out, b...)
	}
	return out
}

// ledBy describes a partition of which both brokers are in sync.
func ledBy(leader, epoch int32) *metadata.PartitionInfo {
	return &metadata.PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: leader, LeaderEpoch: epoch,
		PartitionEpoch: epoch}
}

// beginEpoch tells both brokers of a new leader epoch of partition 0, and gives the follower time to fetch.
func (pair *fetchPair) beginEpoch(epoch int32) {
	pair.leading[0].Update(ledBy(1, epoch), 1)
	pair.follows[0].Update(ledBy(1, epoch), 1)
	pair.r.Follow(pair.follows[0])
	time.Sleep(time.Second)
}

func TestReplication_REPL_01_followers_get_what_their_leader_has(t *testing.T) {
	for _, fsync := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			pair := newFetchPair(t, 3, fsync)
			for i := range 20 {
				pair.append(i%3, "a", "b")
			}
			for p := range 3 {
				pair.wants("at first", p)
			}
			time.Sleep(time.Minute)
			pair.append(1, "c")
			pair.wants("after an idle minute", 1)
		})
	}
}

func TestReplication_reconnects_with_a_backoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pair := newFetchPair(t, 2, false)
		pair.append(0, "a")
		pair.wants("at first", 0)

		pair.cut(false)
		pair.append(0, "b")
		pair.wants("after the connection was closed", 0)

		before := pair.dialed()
		pair.cut(true)
		pair.append(1, "c")
		time.Sleep(time.Minute)
		if n := pair.dialed() - before; n < 55 || n > 75 { // attempts end up a second apart
			t.Errorf("connection attempts in a minute: got %d, want 55 to 75", n)
		}

		pair.cut(false)
		time.Sleep(time.Second)
		pair.wants("once the leader is reachable again", 1)
	})
}

// A follower deletes records that its leader doesn't have. If it doesn't know the leader's epoch yet, it waits for
// the metadata.
func TestReplication_REPL_03_a_follower_truncates_what_its_leader_does_not_have(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pair := newFetchPair(t, 1, false)
		pair.append(0, "a", "b")
		pair.wants("at first", 0)

		pair.cut(true)
		other := batch.NewBuilder()
		other.Append(nowMillis(), nil, []byte("nobody else has this"))
		records := other.Build()
		batch.SetBaseOffset(records, 2)
		if err := pair.follows[0].Replicated(0, records, 2, 0); err != nil {
			t.Fatal(err)
		}

		pair.leading[0].Update(ledBy(1, 1), 1)
		pair.append(0, "c", "d")
		pair.cut(false)
		time.Sleep(time.Second)
		expect.RequireEqual(t, "follower's log end offset before it knows the new epoch", pair.follows[0].LogEndOffset(), 3)

		pair.follows[0].Update(ledBy(1, 1), 1)
		pair.r.Follow(pair.follows[0])
		pair.wants("under the new epoch", 0)
	})
}

// A partition whose log fails must not hold up others.
func TestReplication_a_follower_that_fails_holds_up_no_other(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pair := newFetchPair(t, 2, false)
		pair.append(0, "a")
		pair.append(1, "a")
		pair.wants("at first", 0)
		pair.wants("at first", 1)
		pair.follows[0].Stop(replica.ErrShuttingDown)
		pair.append(0, "b")
		pair.append(1, "b")
		pair.wants("while the other partition is stopped", 1)
	})
}

// noSpaceForSmallFiles lets records be appended, but not synced if the sync has to write leader epochs.
func noSpaceForSmallFiles(op vfs.Op) error {
	if (op.Kind == vfs.OpWrite || op.Kind == vfs.OpCreate) && !strings.HasSuffix(op.Name, ".log") {
		return syscall.ENOSPC
	}
	return nil
}

// A follower may have appended records and then lack the room to sync them. It goes on once there is room, although its
// leader sends those records again.
func TestReplication_a_follower_continues_after_a_sync_that_lacked_space(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pair := newFetchPair(t, 1, true)
		pair.append(0, "a")
		pair.wants("at first", 0)
		pair.beginEpoch(1)

		// The next sync has to write leader epochs.
		pair.disk.SetFault(noSpaceForSmallFiles)
		pair.append(0, "b")
		time.Sleep(3 * time.Second)
		expect.RequireEqual(t, "follower's log end offset on a full disk", pair.follows[0].LogEndOffset(), 2)
		expect.RequireEqual(t, "leader's high watermark while the follower's disk is full", pair.leading[0].HighWatermark(),
			1)

		pair.disk.SetFault(nil)
		pair.append(0, "c")
		time.Sleep(2 * time.Second)
		pair.wants("once there is space", 0)
	})
}

// A new leader epoch is no reason to tell a leader of records that aren't synced.
func TestReplication_REPL_01_a_new_epoch_waits_for_the_sync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pair := newFetchPair(t, 1, true)
		pair.append(0, "a")
		pair.wants("at first", 0)
		pair.beginEpoch(1)
		pair.disk.SetFault(noSpaceForSmallFiles)
		pair.append(0, "b")
		time.Sleep(time.Second)
		pair.beginEpoch(2)
		expect.Equal(t, "leader's high watermark before the follower has synced", pair.leading[0].HighWatermark(), 1)

		pair.disk.SetFault(nil)
		pair.append(0, "c")
		time.Sleep(3 * time.Second)
		pair.wants("once there is space", 0)
	})
}

// Connections that no partition needs any more are closed.
func TestReplication_closes_a_connection_only_after_it_was_unused_for_a_while(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pair := newFetchPair(t, 1, false)
		pair.append(0, "a")
		pair.wants("at first", 0)
		pair.r.Unfollow(topicID("t"), 0)
		time.Sleep(time.Second)
		pair.r.Follow(pair.follows[0])
		pair.append(0, "b")
		pair.wants("after a second without a fetcher", 0)
		expect.Equal(t, "connections so far", pair.dialed(), 1)

		pair.follows[0].Update(ledBy(2, 1), 1)
		pair.r.Follow(pair.follows[0]) // broker 2 leads now
		time.Sleep(time.Minute)
		pair.r.mu.Lock()
		defer pair.r.mu.Unlock()
		expect.Equal(t, "fetchers a minute after this broker became the leader", len(pair.r.fetchers), 0)
		expect.Equal(t, "partitions that are still followed", len(pair.r.placed), 0)
	})
}

func topicID(name string) (id metadata.TopicID) {
	copy(id[:], name)
	return id
}

func TestReplicator_a_slow_truncation_does_not_hold_up_other_partitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pair := newFetchPair(t, 2, false)
		pair.append(0, "a")
		pair.wants("at first", 0)

		pair.cut(true)
		// The follower gets a record that the leader of the next epoch does not have.
		extra := batch.NewBuilder().SetBaseOffset(1).SetLeaderEpoch(0).Append(nowMillis(), nil, []byte("lost")).Build()
		if err := pair.follows[0].Replicated(0, extra, 1, 0); err != nil {
			t.Fatal(err)
		}

		truncating, finish := make(chan struct{}), make(chan struct{})
		start := sync.OnceFunc(func() { close(truncating) })
		pair.disk.SetFault(func(op vfs.Op) error {
			if op.Kind == vfs.OpTruncate && strings.Contains(op.Name, "/t-0/") {
				start()
				<-finish
			}
			return nil
		})

		next := &metadata.PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 1, LeaderEpoch: 1}
		pair.leading[0].Update(next, 1)
		pair.follows[0].Update(next, 1)
		pair.r.Follow(pair.follows[0])
		pair.cut(false)
		<-truncating

		func() {
			defer close(finish)
			pair.append(1, "b")
			pair.wants("during the truncation", 1)
		}()
		pair.append(0, "c")
		pair.wants("after the truncation", 0)
	})
}
