package cluster

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// inEachRoom runs a test on a node whose logs have that many bytes: in a budget, and on a file system of that size.
func inEachRoom(t *testing.T, bytes int64, test func(t *testing.T, n *testNode)) {
	testkit.SlowInRace(t)
	for name, run := range map[string]func(t *testing.T) *testNode{
		"budget": func(t *testing.T) *testNode {
			return runNode(t, newMem(), func(c *Config) { c.DiskBudget, c.DiskSoftBytes = bytes, bytes/100*85 })
		},
		"file system": func(t *testing.T) *testNode { return runNode(t, smallDisk(bytes)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := run(t)
				test(t, n)
				n.stop()
			})
		})
	}
}

func smallDisk(bytes int64) *vfs.Mem { return vfs.NewMem(vfs.MemOptions{Budget: bytes}) }

func (n *testNode) createWith(name string, settings ...string) *replica.Partition {
	n.t.Helper()
	n.create(name, 1)
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name}, key, value)
	}
	synctest.Wait()
	return n.partition(name, 0)
}

const (
	chunkBytes   = 32 << 10
	chunksPerMiB = mib / chunkBytes
)

func appendRecord(p *replica.Partition, origin storage.Origin, key, value []byte) error {
	b := batch.NewBuilder().Append(nowMillis(), key, value).Build()
	_, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(b), Acks: -1, Origin: origin})
	time.Sleep(time.Millisecond)
	return err
}

// appendChunks appends records of chunkBytes, which cycle through a number of keys.
func appendChunks(p *replica.Partition, chunks, keys int) error {
	for i := range chunks {
		if err := appendRecord(p, storage.OriginClient, fmt.Append(nil, i%keys), make([]byte, chunkBytes)); err != nil {
			return fmt.Errorf("record %d: %w", i, err)
		}
	}
	return nil
}

func TestRoom_what_retention_or_compaction_may_free_never_fills_it(t *testing.T) {
	for _, setting := range []string{"cleanup.policy=compact", "retention.bytes=2000000"} {
		t.Run(setting, func(t *testing.T) {
			inEachRoom(t, 16*mib, func(t *testing.T, n *testNode) {
				testkit.Check(t, appendChunks(n.createWith("t", setting), 48*chunksPerMiB, 3))
			})
		})
	}
}

func TestRoom_an_early_roll_keeps_replaced_values_while_they_fit(t *testing.T) {
	inEachRoom(t, 32*mib, func(t *testing.T, n *testNode) {
		table := n.createWith("table", "cleanup.policy=compact")
		testkit.Check(t, appendChunks(n.createWith("other"), 16*chunksPerMiB, 1))
		testkit.Check(t, appendChunks(table, 5*chunksPerMiB, 3))
		time.Sleep(time.Hour)
		if closed := table.OpenedLog().Size() - table.OpenedLog().ActiveBytes(); closed < 3*mib {
			t.Errorf("closed bytes of the table: got %d, want at least 3 MiB", closed)
		}
		expect.Equal(t, "compactions", n.CleanerStats().Runs, 0)

		testkit.Check(t, appendChunks(table, 5*chunksPerMiB, 3))
		expect.Equal(t, "compacted once the dirty bytes exceed the room", n.CleanerStats().Runs > 0, true)
	})
}

func TestRoom_expired_tombstones_are_removed_without_new_records(t *testing.T) {
	inEachRoom(t, 16*mib, func(t *testing.T, n *testNode) {
		p := n.createWith("t", "cleanup.policy=compact", "delete.retention.ms=3600000")
		var err error
		for i := 0; err == nil; i++ {
			err = appendRecord(p, storage.OriginClient, fmt.Appendf(nil, "%*d", chunkBytes, i), nil)
		}
		expect.RequireErrorIs(t, "appending tombstones", err, storage.ErrNoSpace)

		time.Sleep(59 * time.Minute)
		expect.Equal(t, "full before the horizon", n.DiskStats().Full, true)
		runs := n.CleanerStats().Runs
		time.Sleep(30 * time.Second)
		expect.Equal(t, "compactions while nothing can be removed", n.CleanerStats().Runs, runs)
		time.Sleep(2 * time.Minute)
		expect.Equal(t, "full after the horizon", n.DiskStats().Full, false)
		testkit.Check(t, appendChunks(p, 8*chunksPerMiB, 1))
	})
}

func TestRoom_tombstones_wait_for_new_records_while_there_is_enough(t *testing.T) {
	inEachRoom(t, 16*mib, func(t *testing.T, n *testNode) {
		p := n.createWith("t", "cleanup.policy=compact", "delete.retention.ms=1000")
		testkit.Check(t, appendRecord(p, storage.OriginClient, []byte("deleted"), nil))
		testkit.Check(t, appendChunks(p, 1, 1))
		testkit.Check(t, n.RollTopic("t"))
		time.Sleep(time.Hour)
		expect.Equal(t, "compactions", n.CleanerStats().Runs, 1)
	})
}

func TestRoom_each_writer_is_rejected_before_the_next_and_no_end_of_a_transaction_is(t *testing.T) {
	inEachRoom(t, 64*mib, func(t *testing.T, n *testNode) {
		p := n.createWith("t", "cleanup.policy=compact")
		state := n.createWith(metadata.TransactionStateTopic, "cleanup.policy=compact")
		testkit.Check(t, appendRecord(state, storage.OriginCoordinator, []byte("id"), []byte("Ongoing")))
		expect.RequireErrorIs(t, "a client's appends", appendChunks(p, 64*chunksPerMiB, 10_000), storage.ErrNoSpace)
		time.Sleep(time.Minute)
		expect.RequireNoError(t, "a new transaction while offsets can be committed", n.AdmitTransaction(0))

		var err error
		for i := 0; err == nil; i++ {
			err = appendRecord(p, storage.OriginCoordinator, fmt.Append(nil, "group", i), make([]byte, chunkBytes))
		}
		expect.RequireErrorIs(t, "a coordinator's appends", err, storage.ErrNoSpace)
		expect.ErrorIs(t, "a new transaction", n.AdmitTransaction(0), storage.ErrNoSpace)
		testkit.Check(t, n.disk.Admit(p.OpenedLog(), replica.ByFollower, chunkBytes))
		expect.ErrorIs(t, "a follower's large append", n.disk.Admit(p.OpenedLog(), replica.ByFollower, 2*mib),
			storage.ErrNoSpace)
		testkit.Check(t, n.disk.Admit(p.OpenedLog(), replica.ByTransactionEnd, 2*mib))
		testkit.Check(t, appendRecord(state, storage.OriginCoordinator, []byte("id"), make([]byte, 2*chunkBytes)))

		largest := testkit.Must(n.LargestTopic(t.Context(), 1))
		expect.Equal(t, "the largest topic", largest,
			LargestTopic{Name: "t", Bytes: p.OpenedLog().Size(), InBudget: n.cfg.DiskBudget > 0})
	})
}

func TestRoom_a_file_system_keeps_nothing_from_clients_without_a_compacted_log(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := smallDisk(16 * mib)
		n := runNode(t, fs, func(c *Config) { c.DeletesEarly = true })
		p := n.createWith("t")
		if appendChunks(p, 16*chunksPerMiB, 1) == nil {
			t.Fatal("appending more than fits: got no error")
		}
		time.Sleep(time.Minute)
		if _, free := fs.Usage("/data"); free > 4*chunkBytes {
			t.Errorf("free bytes: got %d, want at most %d", free, 4*chunkBytes)
		}
		expect.Equal(t, "log start offset", p.OpenedLog().LogStartOffset(), 0)
		n.stop()
	})
}

func TestRoom_a_short_directory_removes_deleted_files_without_their_delay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runNode(t, smallDisk(16*mib))
		testkit.Check(t, appendChunks(n.createWith("old"), 10*chunksPerMiB, 1))
		n.remove("old")
		testkit.Check(t, appendChunks(n.createWith("new"), 10*chunksPerMiB, 1))
		n.stop()
	})
}

// The first check after a restart comes before the logs are open. Their bytes aren't new when they are found later.
func TestRoom_a_restart_keeps_replaced_values_on_a_file_system_that_is_more_than_half_full(t *testing.T) {
	testkit.SlowInRace(t)
	synctest.Test(t, func(t *testing.T) {
		fs := smallDisk(32 * mib)
		n := runNode(t, fs)
		testkit.Check(t, appendChunks(n.createWith("other"), 18*chunksPerMiB, 1))
		testkit.Check(t, appendChunks(n.createWith("table", "cleanup.policy=compact"), 3*chunksPerMiB, 3))
		n.stop()

		firstCheckDone := make(chan struct{})
		fs.SetFault(func(op vfs.Op) error {
			if strings.Contains(op.Name, "other-0/0") {
				<-firstCheckDone
			}
			return nil
		})
		n = runNode(t, fs)
		synctest.Wait()
		close(firstCheckDone)
		synctest.Wait()
		n.DiskStats()
		time.Sleep(time.Hour)
		expect.Equal(t, "compactions", n.CleanerStats().Runs, 0)
		n.stop()
	})
}
