package quorum_test

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

const metadataLog = "/m/" + quorum.MetadataTopic + "-0"

func checkpoints(n *node) (count int) {
	for _, f := range testkit.Must(n.fs.ReadDir(metadataLog)) {
		if strings.HasSuffix(f.Name(), quorum.CheckpointSuffix) {
			count++
		}
	}
	return count
}

// startStandalone starts a standalone node. Its first operation formats the cluster.
func (n *node) startStandalone(changes ...func(*quorum.MemberConfig)) error {
	if err := n.open(append(changes, func(cfg *quorum.MemberConfig) { cfg.Send, cfg.Disk = nil, nil })...); err != nil {
		return err
	}
	return n.StartStandalone(n.c.t.Context(), func(*metadata.Image) (metadata.Operation, error) {
		return metadata.FormatCluster{ClusterID: clusterID, MinInSyncReplicas: "1"}, nil
	})
}

func (n *node) doStandalone(op metadata.Operation) error {
	p := quorum.NewProposal(n.c.t.Context(), op)
	n.Propose(p)
	if err := n.Drive(n.c.t.Context()); err != nil {
		return err
	}
	if !finished(p) {
		return errors.New("the proposal isn't finished")
	}
	_, _, err := p.Outcome()
	return err
}

func topicRecords(name string, id int) metadata.Operation {
	return metadatatest.Records(metadatatest.TopicRecords(name, id, 1)...)
}

func TestAStandaloneNodeSyncsOnlyDurableOperationsUnlessItIsToldTo(t *testing.T) {
	for _, sync := range []bool{false, true} {
		n := newCluster(t).add(1)
		configure := func(cfg *quorum.MemberConfig) { cfg.Sync = sync }
		testkit.Check(t, n.startStandalone(configure))
		testkit.Check(t, n.doStandalone(topicRecords("before", 1)))
		testkit.Check(t, n.doStandalone(n.registration()))
		testkit.Check(t, n.doStandalone(topicRecords("after", 2)))
		n.losePower()
		testkit.Check(t, n.startStandalone(configure))

		with := fmt.Sprint(" after a power failure with Sync ", sync)
		expect.Equal(t, "CaughtUp"+with, n.CaughtUp(), true)
		expect.Equal(t, "the topic from before the registration exists"+with, n.has("before"), true)
		expect.Equal(t, "the topic from after the registration exists"+with, n.has("after"), sync)
	}
}

func TestANodeDoesNotStartAloneWithForeignMetadata(t *testing.T) {
	n := newCluster(t).add(1)
	testkit.Check(t, n.startStandalone())
	for id, want := range map[string]error{"": nil, clusterID: nil, "other": dirs.ErrForeignCluster} {
		testkit.Check(t, n.Close(errUnreachable))
		expect.ErrorIs(t, fmt.Sprintf("start with the cluster ID %q", id),
			n.startStandalone(func(cfg *quorum.MemberConfig) { cfg.ClusterID = id }), want)
	}

	voter := newCluster(t).form(3).nodes[0]
	voter.losePower()
	if voter.startStandalone() == nil {
		t.Error("standalone start of one of three voters: got no error, want one")
	}
	expect.Equal(t, "the voter has loaded an image", voter.image != nil, false)
}

func TestAFullDiskRejectsNewPartitionsAndAllowsDeletions(t *testing.T) {
	n := newCluster(t).add(1)
	testkit.Check(t, n.startStandalone())
	testkit.Check(t, n.doStandalone(topicRecords("orders", 1)))

	reserve := metadataLog + "/" + quorum.MetadataReserveFile
	released := false
	n.fs.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpRemove && op.Name == reserve {
			released = true
		}
		needsSpace := op.Kind == vfs.OpWrite || op.Kind == vfs.OpCreate
		if needsSpace && (!released || op.Name == reserve) {
			return syscall.ENOSPC
		}
		return nil
	})

	expect.ErrorIs(t, "creating a topic on a full disk", n.doStandalone(topicRecords("new", 2)), storage.ErrNoSpace)
	testkit.Check(t, n.doStandalone(metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: new("orders")}}}))
	expect.Equal(t, "topics after the deletion", n.image.TopicNames(), nil, cmpopts.EquateEmpty())
	expect.Equal(t, "the reserve was released", released, true)

	n.fs.SetFault(nil)
	testkit.Check(t, n.doStandalone(topicRecords("new", 2)))
	_, err := n.fs.Stat(reserve)
	expect.ErrorIs(t, "Stat of the reserve once there is space", err, nil)

	n.fs.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpSync }, syscall.EIO))
	expect.ErrorIs(t, "a registration on a failed disk", n.doStandalone(n.registration()), storage.ErrStorage)
	expect.Equal(t, "broker whose registration wasn't stored", n.image.Broker(1), nil)
}

func TestStoredMetadataCanBeReadAndSeeded(t *testing.T) {
	n := newCluster(t).add(1)
	checkStored := func(when string, want quorum.StoredQuorum) {
		t.Helper()
		got, err := quorum.ReadStoredQuorum(n.fs, "/m")
		expect.ErrorIs(t, "ReadStoredQuorum "+when, err, nil)
		expect.Equal(t, "stored quorum "+when, got, want)
	}

	checkStored("in an empty directory", quorum.StoredQuorum{})
	expect.Equal(t, "cluster ID in an empty directory", testkit.Must(quorum.ReadImage(n.fs, "/m", 1)).ClusterID, "")
	testkit.Check(t, n.open(func(cfg *quorum.MemberConfig) { cfg.Send = nil }))
	checkStored("with only an empty log and the reserve", quorum.StoredQuorum{})
	testkit.Check(t, n.Close(errUnreachable))
	testkit.Check(t, n.startStandalone())
	testkit.Check(t, n.doStandalone(topicRecords("orders", 1)))
	checkStored("of a running standalone node", quorum.StoredQuorum{Exists: true})
	testkit.Check(t, n.Close(errUnreachable))
	checkStored("after Close", quorum.StoredQuorum{Exists: true, Voters: []int32{1}})

	img := testkit.Must(quorum.ReadImage(n.fs, "/m", 1))
	n = n.c.add(5)
	testkit.Check(t, quorum.SeedImage(n.fs, "/m", img, 5))
	n.losePower()
	checkStored("after SeedImage", quorum.StoredQuorum{Exists: true, Voters: []int32{5}})
	testkit.Check(t, n.startStandalone())
	expect.Equal(t, "the seeded node has the topic", n.has("orders"), true)

	// A snapshot proves who the only voter is.
	testkit.Check(t, n.Close(errUnreachable))
	testkit.Check(t, n.fs.Remove(metadataLog+"/"+quorum.QuorumStateFile))
	checkStored("without the state file", quorum.StoredQuorum{Exists: true})
	testkit.Check(t, n.startStandalone())
	for _, voters := range [][]int32{{6}, {5, 6, 7}} {
		n = n.c.add(5)
		testkit.Check(t, quorum.SeedImage(n.fs, "/m", img, voters...))
		testkit.Check(t, n.fs.Remove(metadataLog+"/"+quorum.QuorumStateFile))
		if n.open() == nil {
			t.Errorf("opening node 5's log with the voters %v and no state file: got no error, want one", voters)
		}
	}
}
