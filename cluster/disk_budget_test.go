package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// full makes every write and creation fail for lack of room, except for files whose names contain one of but.
func full(code error, but ...string) vfs.Fault {
	return vfs.FailWhere(func(op vfs.Op) bool {
		for _, s := range but {
			if strings.Contains(op.Name, s) {
				return false
			}
		}
		return op.Kind == vfs.OpWrite || op.Kind == vfs.OpCreate || op.Kind == vfs.OpMkdir
	}, code)
}

// On a full disk a topic isn't created, and the request fails. Existing topics can be read and deleted. Once there is
// room again, everything works without a restart.
func TestFullDisk_the_controller_rejects_operations_that_need_space(t *testing.T) {
	for _, code := range []error{syscall.ENOSPC, syscall.EDQUOT} {
		t.Run(code.Error(), func(t *testing.T) {
			fs := newMem()
			n := runNode(t, fs)
			n.create("old", 2)
			mustAppend(t, n.partition("old", 0), "x")
			create := metadatatest.Operation(func(img *metadata.Image, env metadata.Env) (metadata.Decision, error) {
				id := env.NewUUID()
				return metadata.Decision{Records: []metadata.Record{
					metadata.TopicRecord{Name: "new", ID: id},
					metadata.PartitionRecord{TopicID: id, PartitionInfo: metadata.PartitionInfo{Replicas: []int32{1}, ISR: []int32{1},
						Leader: 1}},
				}}, nil
			})

			fs.SetFault(full(code))
			_, err := n.Do(context.Background(), create)
			expect.RequireErrorIs(t, "creating a topic on the full disk", err, storage.ErrNoSpace)
			expect.RequireEqual(t, "rejected topic in the metadata", n.Image().Topic("new"), nil)
			_, err = n.partition("old", 0).Append(replica.AppendRequest{Batch: testBatch("y"), Acks: -1})
			expect.RequireErrorIs(t, "append on the full disk", err, storage.ErrNoSpace)
			expect.RequireEqual(t, "records on the full disk", contents(t, n.partition("old", 0)), []string{"x"})

			// Deleting a topic uses the reserve: once that is removed there is room.
			var freed atomic.Bool
			fs.SetFault(func(op vfs.Op) error {
				if op.Kind == vfs.OpRemove && strings.HasSuffix(op.Name, quorum.MetadataReserveFile) {
					freed.Store(true)
				}
				if freed.Load() {
					return nil
				}
				return full(code)(op)
			})
			n.remove("old")
			expect.RequireEqual(t, "whether the deletion has removed the reserve", freed.Load(), true)
			expect.RequireEqual(t, "deleted topic in the metadata", n.Image().Topic("old"), nil)

			fs.SetFault(nil)
			n.do(create)
			mustAppend(t, n.partition("new", 0), "z")
			n = runNode(t, n.kill())
			expect.Equal(t, "records of the new topic after a restart", contents(t, n.partition("new", 0)), []string{"z"})
			expect.Equal(t, "deleted topic after a restart", n.Image().Topic("old"), nil)
		})
	}
}

// The disk is full at the start. The reserve of an earlier process has room for what the controller must store, so that
// topics can be read and deleted.
func TestFullDisk_a_node_starts_on_it_and_can_delete_topics(t *testing.T) {
	for _, end := range []string{"clean", "killed"} {
		t.Run(end, func(t *testing.T) {
			fs := newMem()
			n := runNode(t, fs)
			n.create("old", 2)
			mustAppend(t, n.partition("old", 0), "x", "y")
			if end == "clean" {
				n.stop()
			} else {
				fs = n.kill().(*vfs.Mem)
			}

			var freed atomic.Bool
			fs.SetFault(func(op vfs.Op) error {
				if op.Kind == vfs.OpRemove && strings.HasSuffix(op.Name, quorum.MetadataReserveFile) {
					freed.Store(true)
				}
				if freed.Load() && strings.Contains(op.Name, quorum.MetadataTopic) {
					return nil
				}
				return full(syscall.ENOSPC)(op)
			})
			n = runNode(t, fs)
			if end == "clean" { // recovering a log would need room for its indexes
				expect.RequireEqual(t, "records on the full disk", contents(t, n.partition("old", 0)), []string{"x", "y"})
			}
			_, err := n.partition("old", 0).Append(replica.AppendRequest{Batch: testBatch("z"), Acks: -1})
			expect.RequireErrorIs(t, "append on the full disk", err, storage.ErrNoSpace)

			n.remove("old")
			fs.SetFault(nil)
			n.create("new", 1)
			mustAppend(t, n.partition("new", 0), "z")
		})
	}
}

// A partition whose directory can't be created for lack of room opens once there is room.
func TestFullDisk_a_partition_opens_once_there_is_space(t *testing.T) {
	fs := newMem()
	n := runNode(t, fs)
	fs.SetFault(full(syscall.ENOSPC, quorum.MetadataTopic))
	n.create("a", 1)
	p := n.partition("a", 0)
	for _, what := range []string{"first append on the full disk", "second append on the full disk"} {
		_, err := p.Append(replica.AppendRequest{Batch: testBatch("x"), Acks: -1})
		expect.RequireErrorIs(t, what, err, storage.ErrNoSpace)
	}

	fs.SetFault(nil)
	mustAppend(t, p, "x")
}

// With fsync, an append becomes visible and is acknowledged only after its sync. A sync that lacks room for its small
// files is repeated.
func TestFullDisk_a_sync_is_retried_until_there_is_space(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newMem()
		n := runNode(t, fs, func(c *Config) { c.Durability = DurabilityFsync })
		n.create("a", 1)
		p := n.partition("a", 0)
		mustAppend(t, p, "x")
		synctest.Wait()

		// The next sync now has to write leader epochs.
		n.info("a", 0, func(i *metadata.PartitionInfo) { i.LeaderEpoch++ })
		fs.SetFault(full(syscall.ENOSPC, ".log"))
		info, err := p.Append(replica.AppendRequest{Batch: testBatch("y"), Acks: -1})
		testkit.Check(t, err)
		told := make(chan error, 1)
		already, _ := p.AwaitCommitted(info.LastOffset, info.LeaderEpoch, func(err error) { told <- err })
		expect.RequireEqual(t, "whether the record is committed without a sync", already, false)
		time.Sleep(3 * replica.SyncRetryMillis * time.Millisecond)
		synctest.Wait()
		expect.RequireEqual(t, "records while the disk is full", contents(t, p), []string{"x"})
		expect.RequireEqual(t, "responses while the disk is full", len(told), 0)
		if n.DiskStats().RefusedWrites == 0 {
			t.Error("rejected writes while the disk is full: got 0, want at least 1")
		}

		fs.SetFault(nil)
		time.Sleep(2 * replica.SyncRetryMillis * time.Millisecond)
		synctest.Wait()
		expect.RequireEqual(t, "responses once there is space", len(told), 1)
		expect.RequireNoError(t, "response once there is space", <-told)
		expect.RequireEqual(t, "records once there is space", contents(t, p), []string{"x", "y"})
		mustAppend(t, p, "z")
		n.stop()
	})
}

const mib = 1 << 20

// fillTopic appends n batches of 1 MiB. Their timestamps begin at from and are a second apart.
func fillTopic(t *testing.T, p *replica.Partition, n int, from time.Time) (rejected error) {
	t.Helper()
	for i := range n {
		b := batch.NewBuilder()
		b.Append(from.Add(time.Duration(i)*time.Second).UnixMilli(), nil, bytes.Repeat([]byte{'v'}, mib-200))
		if _, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(b.Build()), Acks: -1}); err != nil {
			return err
		}
	}
	return nil
}

func runBudgetNode(t *testing.T, budget, soft int64, logs *bytes.Buffer, properties ...string) *testNode {
	t.Helper()
	return runNode(t, newMem(), func(c *Config) {
		c.Static = metadatatest.Static(t,
			append([]string{"log.segment.bytes", "2097152", "message.max.bytes", "2000000"}, properties...)...)
		c.DiskBudget, c.DiskSoftBytes, c.DeletesEarly = budget, soft, true
		c.Logger = slog.New(slog.NewTextHandler(logs, nil))
	})
}

// Beyond the soft limit the oldest unclaimed records of all topics are deleted, with their files at once.
func TestDiskBudget_the_soft_limit_deletes_the_oldest_segments_of_topics_without_their_own_retention(t *testing.T) {
	testkit.SlowInRace(t)
	synctest.Test(t, func(t *testing.T) {
		var logs bytes.Buffer
		n := runBudgetNode(t, 200*mib, 20*mib, &logs)
		now := time.Now()
		ages := []struct {
			topic, key, value string
			ago               time.Duration
			goes              bool
		}{
			{"oldest", "", "", 20 * time.Hour, true},
			{"young", "", "", time.Hour, false},
			{"older", "", "", 10 * time.Hour, true},
			{"by-time", "retention.ms", "604800000", 30 * time.Hour, false},
			{"by-size", "retention.bytes", "1000000000", 30 * time.Hour, false},
			{"compacted", "cleanup.policy", "compact", 30 * time.Hour, false},
			{metadata.ConsumerOffsetsTopic, "", "", 30 * time.Hour, false},
		}
		for _, c := range ages {
			n.create(c.topic, 1)
			if c.key != "" {
				n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: c.topic}, c.key, c.value)
			}
		}
		for _, c := range ages {
			p := n.partition(c.topic, 0)
			b := batch.NewBuilder()
			key := []byte("k")
			for i := range 4 {
				b.Reset()
				b.Append(now.Add(-c.ago).Add(time.Duration(i)*time.Second).UnixMilli(), key, bytes.Repeat([]byte{'v'}, mib-200))
				if _, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(b.Build()), Acks: -1}); err != nil {
					t.Fatal(err)
				}
			}
		}

		time.Sleep(time.Minute)
		synctest.Wait()
		stats := n.DiskStats()
		if stats.UsedBytes > 24*mib {
			t.Errorf("used bytes: got %d, want at most 24 MiB", stats.UsedBytes)
		}
		if stats.EarlyDroppedBytes < 4*mib {
			t.Errorf("bytes deleted early: got %d, want at least 4 MiB", stats.EarlyDroppedBytes)
		}
		expect.Equal(t, "budget", stats.BudgetBytes, 200*mib)
		expect.Equal(t, "rejected writes", stats.RefusedWrites, 0)

		for _, c := range ages {
			start, _, _ := n.partition(c.topic, 0).Offsets()
			expect.Equal(t, "whether the log start offset of "+c.topic+" has advanced", start > 0, c.goes)
			messages := strings.Count(logs.String(), "topic="+c.topic+" ")
			expect.Equal(t, "whether a log message names "+c.topic, messages > 0, c.goes)
			if messages > 2 {
				t.Errorf("log messages that name %s: got %d, want at most 2", c.topic, messages)
			}
		}

		entries, err := n.fs.ReadDir("/data/oldest-0")
		testkit.Check(t, err)
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), ".deleted") {
				t.Errorf("%s still exists, want deleted segments removed immediately", e.Name())
			}
		}
		n.stop()
	})
}

// Beyond the budget, clients' records are rejected without touching a log. Coordinators' records and everything else go
// on. Deleting makes room.
func TestDiskBudget_above_the_budget_only_the_records_of_clients_are_rejected(t *testing.T) {
	testkit.SlowInRace(t)
	synctest.Test(t, func(t *testing.T) {
		var logs bytes.Buffer
		n := runBudgetNode(t, 32*mib, 32*mib, &logs)
		n.create("a", 1)
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "retention.ms", "-1")
		n.create(metadata.ConsumerOffsetsTopic, 1)
		p := n.partition("a", 0)

		err := fillTopic(t, p, 40, time.Now())
		expect.RequireErrorIs(t, "append beyond the budget", err, storage.ErrNoSpace)
		if errors.Is(err, storage.ErrStorage) {
			t.Fatalf("append beyond the budget: got %v, want no storage failure", err)
		}

		end := p.LogEndOffset()
		fs := n.fs.(*vfs.Mem)
		synctest.Wait() // the monitor has finished the check that the rejection requested, and pauses
		before := fs.Ops()
		expect.RequireErrorIs(t, "second append beyond the budget", fillTopic(t, p, 1, time.Now()), storage.ErrNoSpace)
		expect.RequireEqual(t, "log end offset after the rejected append", p.LogEndOffset(), end)
		expect.RequireEqual(t, "file operations of the rejected append", fs.Ops()-before, 0)
		if end < 28 || end > 30 { // everything but the reserve
			t.Fatalf("MiB that fit into a budget of 32: got %d, want 28 to 30", end)
		}
		r, err := p.Read(replica.ReadRequest{MaxBytes: 100, AtLeastOne: true, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
		expect.RequireNoError(t, "read beyond the budget", err)
		if r.Records.Bytes == 0 {
			t.Fatal("read beyond the budget: got 0 bytes, want a batch")
		}
		r.Records.Release()

		// Fill the room for clients to the last bytes. Coordinators can still write to the reserve.
		large := func() batch.Batch { return testBatch(strings.Repeat("v", 50_000)) }
		for err = nil; err == nil; {
			_, err = p.Append(replica.AppendRequest{Batch: large(), Acks: -1})
		}
		end = p.LogEndOffset()
		offsets := n.partition(metadata.ConsumerOffsetsTopic, 0)
		_, err = offsets.Append(replica.AppendRequest{Batch: large(), Acks: -1, Origin: storage.OriginCoordinator})
		expect.RequireNoError(t, "coordinator's append beyond the budget", err)
		synctest.Wait()
		time.Sleep(5 * time.Second)
		s := n.DiskStats()
		expect.Equal(t, "rejected writes", s.RefusedWrites, 3)
		expect.Equal(t, "bytes deleted early", s.EarlyDroppedBytes, 0)
		if s.UsedBytes > 32*mib {
			t.Errorf("used bytes: got %d, want at most 32 MiB", s.UsedBytes)
		}
		if want := "out of disk space"; !strings.Contains(logs.String(), want) {
			t.Errorf("log messages: want %q, got\n%s", want, &logs)
		}

		if _, err := p.DeleteRecords(end - 2); err != nil {
			t.Fatal(err)
		}
		n.applyRetention(context.Background(), everyPartition)
		// Deleted files wait for file.delete.delay.ms only until somebody needs the room.
		if err := fillTopic(t, p, 1, time.Now()); err != nil && !errors.Is(err, storage.ErrNoSpace) {
			t.Fatalf("first append after records were deleted: got %v, want no error or %v", err, storage.ErrNoSpace)
		}
		time.Sleep(5 * time.Second)
		expect.RequireNoError(t, "appends 5 s after records were deleted", fillTopic(t, p, 10, time.Now()))
		time.Sleep(5 * time.Second)
		if want := "disk space is available again"; !strings.Contains(logs.String(), want) {
			t.Errorf("log messages: want %q, got\n%s", want, &logs)
		}
		n.stop()
	})
}

// A write that finds no room, or that exceeds the soft limit, triggers a search for room at once, before the next
// periodic check.
func TestDiskBudget_space_is_freed_immediately(t *testing.T) {
	testkit.SlowInRace(t)
	for _, c := range []struct {
		name         string
		budget, soft int64
		key, value   string
		refused      bool
	}{
		{"expired segments are deleted when records are rejected", 32 * mib, 32 * mib, "retention.ms", "1000", true},
		{"segments are deleted early above the soft limit", 200 * mib, 20 * mib, "", "", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var logs bytes.Buffer
				n := runBudgetNode(t, c.budget, c.soft, &logs)
				n.create("a", 1)
				if c.key != "" {
					n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, c.key, c.value)
				}
				time.Sleep(10 * time.Second)
				synctest.Wait()

				p := n.partition("a", 0)
				if err := fillTopic(t, p, 40, time.Now().Add(-time.Minute)); (err != nil) != c.refused {
					t.Fatalf("appending 40 MiB: got the error %v, want a rejection: %t", err, c.refused)
				}
				time.Sleep(2 * minFreeSpaceInterval)
				testkit.Check(t, fillTopic(t, p, 1, time.Now()))
				if start, _, _ := p.Offsets(); start < 15 {
					t.Fatalf("log start offset: got %d, want at least 15", start)
				}
				n.stop()
			})
		})
	}
}

// A topic without closed segments gives room, too: large active segments are closed early.
func TestDiskBudget_active_segments_are_closed_early(t *testing.T) {
	testkit.SlowInRace(t)
	synctest.Test(t, func(t *testing.T) {
		var logs bytes.Buffer
		n := runBudgetNode(t, 64*mib, 16*mib, &logs, "log.segment.bytes", "1073741824")
		n.create("a", 1)
		p := n.partition("a", 0)
		for i := range 100 {
			if err := fillTopic(t, p, 1, time.Now()); err != nil {
				t.Fatalf("append of batch %d: %v", i, err)
			}
			time.Sleep(2 * time.Second)
		}

		s := n.DiskStats()
		if s.UsedBytes > 20*mib {
			t.Errorf("used bytes: got %d, want at most 20 MiB", s.UsedBytes)
		}
		if s.EarlyDroppedBytes < 70*mib {
			t.Errorf("bytes deleted early: got %d, want at least 70 MiB", s.EarlyDroppedBytes)
		}
		start, _, _ := p.Offsets()
		expect.Equal(t, "records that are left", len(contents(t, p)), int(100-start))
		if start < 70 {
			t.Errorf("log start offset: got %d, want at least 70", start)
		}
		n.stop()
	})
}

// The size that appends keep up to date matches what is on disk.
func TestDiskBudget_the_used_bytes_match_the_files_on_disk(t *testing.T) {
	var logs bytes.Buffer
	n := runBudgetNode(t, 0, 0, &logs)
	for i := range 3 {
		n.create(fmt.Sprint("t", i), 2)
		testkit.Check(t, fillTopic(t, n.partition(fmt.Sprint("t", i), 1), 5, time.Now()))
	}

	used := n.DiskStats().UsedBytes
	expect.RequireEqual(t, "used bytes, against a count of the files", used, n.manager.Usage().Bytes())
	if used < 14*mib || used > 16*mib {
		t.Fatalf("used bytes after 15 batches of 1 MiB: got %d, want 14 to 16 MiB", used)
	}

	n.remove("t0")
	if got := n.DiskStats().UsedBytes; got < 14*mib { // the deleted files still exist
		t.Fatalf("used bytes while a deleted topic's files exist: got %d, want at least 14 MiB", got)
	}
	n.removeDeletedNow()
	if got := n.DiskStats().UsedBytes; got > 11*mib {
		t.Fatalf("used bytes after a deleted topic's files were removed: got %d, want at most 11 MiB", got)
	}
}

// In a cluster, in-sync replicas take over what a full broker led, until it has had room for a while.
func TestDiskBudget_a_full_broker_hands_its_leaderships_over_until_it_has_space(t *testing.T) {
	testkit.SlowInRace(t)
	withNet(t, func(t *testing.T, net *testNet) {
		net.config = func(c *Config) {
			// In this test no broker fetches, so the ISR must not shrink.
			c.Static = metadatatest.Static(t, "log.segment.bytes", "2097152", "message.max.bytes", "2000000",
				"log.retention.ms", "-1",
				"replica.lag.time.max.ms", "100000000")
			c.DiskBudget, c.DiskSoftBytes = 16*mib, 16*mib
		}
		three(t, net)
		c, one := net.controller(t), net.nodes[1]
		c.assign("t", []int32{1, 2})
		c.assign("alone", []int32{1})
		net.fetch(t, "t", 0, 2)
		leaders := func(img *metadata.Image) [2]int32 {
			return [2]int32{img.Partition("t", 0).Leader, img.Partition("alone", 0).Leader}
		}
		awaitTopic(t, one, "alone")

		expect.RequireErrorIs(t, "appends beyond the budget", fillTopic(t, one.partition("alone", 0), 20, time.Now()),
			storage.ErrNoSpace)
		awaitImage(t, c, "broker 1 full, and only t-0 led by broker 2", func(img *metadata.Image) bool {
			return img.Broker(1).Full && leaders(img) == [2]int32{2, 1}
		})

		index := c.Image().Index
		time.Sleep(10 * time.Minute)
		idle := c.Image()
		expect.Equal(t, "whether broker 1 is full after 10 idle minutes", idle.Broker(1).Full, true)
		expect.Equal(t, "leaders of t-0 and alone-0 after 10 idle minutes", leaders(idle), [2]int32{2, 1})
		expect.Equal(t, "metadata index after 10 idle minutes", idle.Index, index)

		c.remove("alone")
		time.Sleep(time.Minute)
		img := c.Image()
		expect.Equal(t, "whether broker 1 is full after the deletion", img.Broker(1).Full, false)
		expect.Equal(t, "leader of t-0 after the deletion", img.Partition("t", 0).Leader, 1)
	})
}
