package quorum_test

import (
	"errors"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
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
		if !n.CaughtUp() || !n.has("before") || n.has("after") != sync {
			t.Errorf("with Sync %t, the node has %v after a power failure", sync, n.image.TopicNames())
		}
	}
}

func TestANodeDoesNotStartAloneWithForeignMetadata(t *testing.T) {
	n := newCluster(t).add(1)
	testkit.Check(t, n.startStandalone())
	for id, want := range map[string]error{"": nil, clusterID: nil, "other": dirs.ErrForeignCluster} {
		testkit.Check(t, n.Close(errUnreachable))
		wantErr(t, "cluster "+id, n.startStandalone(func(cfg *quorum.MemberConfig) { cfg.ClusterID = id }), want)
	}
	voter := newCluster(t).form(3).nodes[0]
	voter.losePower()
	if err := voter.startStandalone(); err == nil || voter.image != nil {
		t.Error("one of three voters starts alone")
	}
}

func TestAFullDiskRejectsNewPartitionsAndAllowsDeletions(t *testing.T) {
	n := newCluster(t).add(1)
	testkit.Check(t, n.startStandalone())
	testkit.Check(t, n.doStandalone(topicRecords("orders", 1)))
	reserve := metadataLog + "/" + quorum.MetadataReserveFile
	released := false
	n.fs.SetFault(func(op vfs.Op) error {
		released = released || op.Kind == vfs.OpRemove && op.Name == reserve
		if (op.Kind == vfs.OpWrite || op.Kind == vfs.OpCreate) && (!released || op.Name == reserve) {
			return syscall.ENOSPC
		}
		return nil
	})
	wantErr(t, "a new topic", n.doStandalone(topicRecords("new", 2)), storage.ErrNoSpace)
	testkit.Check(t, n.doStandalone(metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: new("orders")}}}))
	if n.has("new") || n.has("orders") || !released {
		t.Errorf("the topics are %v; the reserve was used: %t", n.image.TopicNames(), released)
	}
	n.fs.SetFault(nil)
	testkit.Check(t, n.doStandalone(topicRecords("new", 2)))
	if _, err := n.fs.Stat(reserve); err != nil {
		t.Errorf("the reserve isn't restored: %v", err)
	}

	n.fs.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpSync }, syscall.EIO))
	wantErr(t, "a failed disk", n.doStandalone(n.registration()), storage.ErrStorage)
	if n.image.Broker(1) != nil {
		t.Error("a change that wasn't stored is applied")
	}
}

func TestStoredMetadataCanBeReadAndSeeded(t *testing.T) {
	n := newCluster(t).add(1)
	wantStored := func(want quorum.StoredQuorum) {
		t.Helper()
		if got, err := quorum.ReadStoredQuorum(n.fs, "/m"); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("the stored quorum is %+v, %v; want %+v", got, err, want)
		}
	}
	wantStored(quorum.StoredQuorum{})
	if img := testkit.Must(quorum.ReadImage(n.fs, "/m", 1)); img.ClusterID != "" {
		t.Errorf("an empty directory has the cluster %s", img.ClusterID)
	}
	testkit.Check(t, n.open(func(cfg *quorum.MemberConfig) { cfg.Send = nil }))
	wantStored(quorum.StoredQuorum{}) // only an empty log and the reserve
	testkit.Check(t, n.Close(errUnreachable))
	testkit.Check(t, n.startStandalone())
	testkit.Check(t, n.doStandalone(topicRecords("orders", 1)))
	wantStored(quorum.StoredQuorum{Exists: true})
	testkit.Check(t, n.Close(errUnreachable))
	wantStored(quorum.StoredQuorum{Exists: true, Voters: []int32{1}})

	img := testkit.Must(quorum.ReadImage(n.fs, "/m", 1))
	n = n.c.add(5)
	testkit.Check(t, quorum.SeedImage(n.fs, "/m", img, 5))
	n.losePower()
	wantStored(quorum.StoredQuorum{Exists: true, Voters: []int32{5}})
	testkit.Check(t, n.startStandalone())
	if !n.has("orders") {
		t.Error("the seeded node lacks the topic")
	}

	// A snapshot proves who the only voter is.
	testkit.Check(t, n.Close(errUnreachable))
	testkit.Check(t, n.fs.Remove(metadataLog+"/"+quorum.QuorumStateFile))
	wantStored(quorum.StoredQuorum{Exists: true})
	testkit.Check(t, n.startStandalone())
	for _, voters := range [][]int32{{6}, {5, 6, 7}} {
		n = n.c.add(5)
		testkit.Check(t, quorum.SeedImage(n.fs, "/m", img, voters...))
		testkit.Check(t, n.fs.Remove(metadataLog+"/"+quorum.QuorumStateFile))
		if n.open() == nil {
			t.Errorf("a node with the voters %v opens its log without its vote", voters)
		}
	}
}
