package cluster

import (
	"context"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// disk is a file system in memory that is used like one on a disk: some syncs of a start run beside it.
type disk struct{ *vfs.Mem }

func (disk) OnDisk() bool { return true }

// A first start may end at any moment, by kill -9 or a power loss: the next one succeeds, and finds what was
// acknowledged, after a power loss only with fsync.
func TestStart_the_first_startup_may_be_interrupted_at_any_point(t *testing.T) {
	testkit.SlowInRace(t)
	for _, durability := range []Durability{DurabilityOS, DurabilityFsync} {
		for moment, over := int64(1), false; !over; moment++ {
			fs := vfs.NewMem(vfs.MemOptions{TrackSync: true, Fault: vfs.CrashAt(moment)})
			acknowledged := startAndWrite(t, disk{fs}, durability)
			over = acknowledged
			for seed, unsynced := range []vfs.Survival{vfs.KeepAll, vfs.LoseUnsynced, vfs.KeepSubset, vfs.KeepSubset} {
				t.Run(fmt.Sprintf("durability %v, crash at operation %d, variant %d", durability, moment, seed),
					func(t *testing.T) {
						left := fs.Clone().Crash(vfs.CrashOptions{Unsynced: unsynced, Tear: seed == 3, Seed: uint64(moment)})
						n := runNode(t, left)
						var records []string
						if n.Image().Topic("a") != nil {
							records = contents(t, n.partition("a", 0))
						}
						mustSurvive := unsynced == vfs.KeepAll || durability == DurabilityFsync
						if acknowledged && mustSurvive {
							expect.Equal(t, "acknowledged records after the crash", records, []string{"x"})
						}

						n.create("b", 1)
						mustAppend(t, n.partition("b", 0), "y")
					})
			}
		}
	}
}

// startAndWrite starts a node, writes a record, and ends the node. It reports whether the record was acknowledged.
func startAndWrite(t *testing.T, fs vfs.FS, durability Durability) bool {
	n, err := newTestNode(t, fs, func(c *Config) { c.Durability = durability })
	if err != nil {
		return false
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer func() {
		cancel()
		<-n.done
		n.manager.Abandon()
	}()
	go func() {
		n.done <- n.Run(ctx)
		close(n.done)
	}()
	select {
	case <-n.Ready():
	case <-n.done:
		return false
	}
	if _, err := n.Do(ctx, metadatatest.Operation(oneTopic)); err != nil {
		return false
	}
	p, err := n.Partition("a", 0)
	if err != nil {
		return false
	}
	acknowledged := make(chan error, 1)
	if _, err := p.Append(replica.AppendRequest{Batch: testBatch("x"), Acks: -1}); err != nil {
		return false
	}
	already, _ := p.AwaitCommitted(0, p.LeaderEpoch(), func(err error) { acknowledged <- err })
	if already {
		return true
	}
	select {
	case err := <-acknowledged:
		return err == nil
	case <-n.done:
		return false
	}
}

func oneTopic(_ *metadata.Image, env metadata.Env) (metadata.Decision, error) {
	id := env.NewUUID()
	return metadata.Decision{Records: []metadata.Record{metadata.TopicRecord{Name: "a", ID: id},
		metadata.PartitionRecord{TopicID: id, PartitionInfo: metadata.PartitionInfo{Replicas: []int32{1}, ISR: []int32{1},
			Leader: 1}}}}, nil
}
