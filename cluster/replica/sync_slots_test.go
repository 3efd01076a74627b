package replica_test

import (
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/diskjobs"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// slowDisk is a data directory of broker 1, with fsync durability. The sync of a segment takes a second of virtual
// time, or an hour in the topic "hanging".
type slowDisk struct {
	vfs.FS
	t          *testing.T
	host       *replica.Host
	partitions []*replica.Partition
	syncing    atomic.Int64
}

func newSlowDisk(t *testing.T) *slowDisk {
	d := &slowDisk{FS: vfs.NewMem(vfs.MemOptions{}), t: t}
	m := testkit.Must(dirs.OpenManager(t.Context(),
		dirs.ManagerConfig{FS: d, Dirs: []string{"/d"}, ClusterID: "c", NodeID: 1}))
	var background sync.WaitGroup
	t.Cleanup(func() {
		background.Wait()
		_ = m.Close()
	})
	d.host = &replica.Host{NodeID: 1, Fsync: true, LagMillis: lagMillis, Metadata: &metadatatest.View{},
		NowMillis:  func() int64 { return time.Now().UnixMilli() },
		Background: background.Go,
		Syncs:      replica.NewSyncStats(),
		Open: func(p *replica.Partition) (*storage.Log, error) {
			return m.Open(p.Name(), p.TopicID(), storage.DefaultLogConfig())
		}}
	return d
}

func (d *slowDisk) Open(name string, flag int) (vfs.File, error) {
	f, err := d.FS.Open(name, flag)
	if err != nil || path.Ext(name) != ".log" {
		return f, err
	}
	return slowSegment{f, d}, nil
}

type slowSegment struct {
	vfs.File
	disk *slowDisk
}

func (f slowSegment) Sync() error {
	f.disk.syncing.Add(1)
	defer f.disk.syncing.Add(-1)
	if strings.Contains(f.Name(), "hanging") {
		time.Sleep(time.Hour)
	} else {
		time.Sleep(time.Second)
	}
	return f.File.Sync()
}

// create creates a partition whose first replica leads.
func (d *slowDisk) create(topic string, replicas ...int32) *replica.Partition {
	tp := storage.TopicPartition{Topic: topic, Partition: int32(len(d.partitions))}
	info := &metadata.PartitionInfo{Leader: replicas[0], Replicas: replicas, ISR: replicas}
	p := replica.NewPartition(d.host, tp, metadatatest.ID(1), info, 1, &replica.TopicStats{})
	d.partitions = append(d.partitions, p)
	return p
}

// produce appends a record to each of n new partitions that this broker leads.
func (d *slowDisk) produce(topic string, n int) {
	for range n {
		testkit.Check(d.t, errOf(d.create(topic, 1).Append(request(1, records(1)))))
		synctest.Wait()
	}
}

// replicate appends a record to each of n new partitions that this broker follows.
func (d *slowDisk) replicate(topic string, n int) {
	for range n {
		p := d.create(topic, 2, 1)
		testkit.Check(d.t, p.Replicated(0, stored(0, 0), 0, 0))
		d.host.Background(func() { expect.ErrorIs(d.t, "sync of a follower", p.SyncFollower(), nil) })
		synctest.Wait()
	}
}

// durableAfter lets time pass, and counts the partitions whose record is durable.
func (d *slowDisk) durableAfter(wait time.Duration) (n int) {
	time.Sleep(wait)
	synctest.Wait()
	for _, p := range d.partitions {
		n += int(p.OpenedLog().DurableEndOffset())
	}
	return n
}

func TestSync_leaders_and_followers_share_the_slots_of_their_directory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newSlowDisk(t)
		d.produce("orders", 40)
		d.replicate("orders", 40)
		d.produce("orders", 40)

		expect.Equal(t, "concurrent syncs", d.syncing.Load(), diskjobs.SlotsPerDisk)
		expect.Equal(t, "durable partitions after one sync", d.durableAfter(time.Second), diskjobs.SlotsPerDisk)
		expect.Equal(t, "durable partitions after two syncs", d.durableAfter(time.Second), 120)
	})
}

func TestSync_coordinators_and_other_directories_do_not_wait_for_taken_slots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, other := newSlowDisk(t), newSlowDisk(t)
		d.produce("hanging", diskjobs.SlotsPerDisk)
		for _, topic := range []string{"__consumer_offsets", "__transaction_state", "__share_group_state"} {
			d.produce(topic, 1)
			d.replicate(topic, 1)
		}
		other.produce("orders", 1)
		other.replicate("orders", 1)

		expect.Equal(t, "durable partitions of coordinators", d.durableAfter(time.Second), 6)
		expect.Equal(t, "durable partitions in the other directory", other.durableAfter(0), 2)
	})
}

func TestDiskWaitMillis_counts_a_hanging_sync_but_not_the_wait_for_a_slot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newSlowDisk(t)
		d.produce("hanging", 1)
		d.produce("orders", 3*diskjobs.SlotsPerDisk)
		time.Sleep(2500 * time.Millisecond)

		now := d.host.NowMillis()
		var longest int64
		for _, p := range d.partitions[1:] {
			longest = max(longest, p.DiskWaitMillis(now))
		}
		expect.Equal(t, "longest wait of the advancing partitions", longest, 500)
		expect.Equal(t, "wait of the hanging partition", d.partitions[0].DiskWaitMillis(now), 2500)
	})
}

func TestSyncBelow_does_not_wait_for_a_slot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newSlowDisk(t)
		d.produce("hanging", diskjobs.SlotsPerDisk)
		d.produce("orders", 1)
		p, began := d.partitions[diskjobs.SlotsPerDisk], time.Now()

		end, _ := p.BeginSync()
		p.SyncBelow(end)
		expect.Equal(t, "wait", time.Since(began), time.Second)
		expect.Equal(t, "high watermark", p.HighWatermark(), 1)
	})
}

func TestSyncBelow_does_not_sync_later_records_if_another_sync_has_covered_its_own(t *testing.T) {
	n := newNode(t)
	n.host.Fsync = true
	n.create(1, 1).append(1, 1)
	end, _ := n.p.BeginSync()
	testkit.Check(t, n.p.OpenedLog().Sync())
	n.append(1, 1)

	n.p.SyncBelow(end)
	n.wantOffsets(0, 1, 2)
}

func TestSyncStats_separate_the_queue_from_the_duration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newSlowDisk(t)
		stats := d.host.Syncs
		d.produce("orders", diskjobs.SlotsPerDisk+2)
		d.replicate("orders", 1)
		expect.Equal(t, "queued syncs", stats.Queued.Load(), 3)

		d.durableAfter(2 * time.Second)
		count, sum := stats.Duration.Read(func(time.Duration, uint64) {})
		expect.Equal(t, "queued syncs in the end", stats.Queued.Load(), 0)
		expect.Equal(t, "time in the queue", time.Duration(stats.QueueNanos.Load()), 3*time.Second)
		expect.Equal(t, "syncs", count, diskjobs.SlotsPerDisk+3)
		expect.Equal(t, "time of the syncs", sum, (diskjobs.SlotsPerDisk+3)*time.Second)
	})
}
