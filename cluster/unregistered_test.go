package cluster

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestQuorum_ADM_06_reports_the_term_and_the_offsets_of_Raft(t *testing.T) {
	fs := newMem()
	n := runNode(t, fs)
	first := n.Quorum()
	expect.RequireEqual(t, "controller", first.LeaderID, 1)
	expect.RequireEqual(t, "voters", first.Voters, []int32{1})
	if first.LeaderEpoch < 1 {
		t.Fatalf("controller epoch: got %d, want at least 1", first.LeaderEpoch)
	}

	n.create("t", 1)
	after := n.Quorum()
	if after.HighWatermark <= first.HighWatermark {
		t.Errorf("high watermark after a change: got %d, want more than %d", after.HighWatermark, first.HighWatermark)
	}
	expect.Equal(t, "log end offset after a change", after.LogEndOffset, after.HighWatermark)
	expect.Equal(t, "controller epoch after a change", after.LeaderEpoch, first.LeaderEpoch)
	expect.Equal(t, "high watermark, against the last applied entry", after.HighWatermark, int64(n.Image().Index))

	n.stop()
	n = runNode(t, fs)
	again := n.Quorum()
	if again.LeaderEpoch <= after.LeaderEpoch {
		t.Errorf("controller epoch after a restart: got %d, want more than %d", again.LeaderEpoch, after.LeaderEpoch)
	}
	if again.HighWatermark <= after.HighWatermark {
		t.Errorf("high watermark after a restart: got %d, want more than %d", again.HighWatermark, after.HighWatermark)
	}
	n.stop()
}

// A running broker that was unregistered leads nothing until its next startup. Then it leads the same partitions again,
// with all their records.
func TestUnregisterBroker_ADM_07_a_running_broker_registers_again_at_its_next_startup(t *testing.T) {
	fs := newMem()
	n := runNode(t, fs)
	n.create("t", 2)
	mustAppend(t, n.partition("t", 0), "a", "b")
	before := n.Image().Partition("t", 0).LeaderEpoch

	n.do(metadata.UnregisterBroker{BrokerID: 1})
	expect.RequireEqual(t, "registration of the unregistered broker", n.Image().Broker(1), nil)
	expect.RequireEqual(t, "leader after the broker was unregistered", n.Image().Partition("t", 0).Leader, -1)
	expect.ErrorIs(t, "Serving after the broker was unregistered", n.partition("t", 0).Serving(), replica.ErrNotLeader)
	n.stop()

	n = runNode(t, fs)
	p := n.Image().Partition("t", 0)
	expect.RequireEqual(t, "whether the broker is registered after a restart", n.Image().Broker(1) != nil, true)
	expect.RequireEqual(t, "leader after a restart", p.Leader, 1)
	if p.LeaderEpoch <= before+1 {
		t.Fatalf("leader epoch after a restart: got %d, want more than %d", p.LeaderEpoch, before+1)
	}
	expect.Equal(t, "records after a restart", contents(t, n.partition("t", 0)), []string{"a", "b"})
	mustAppend(t, n.partition("t", 0), "c")
	n.stop()
}

func TestUpdateFeatures_ADM_05_levels_survive_a_restart(t *testing.T) {
	fs := newMem()
	n := runNode(t, fs)
	n.do(metadata.UpdateFeatures{Updates: []metadata.FeatureUpdate{{Name: "share.version", Level: 1,
		Type: metadata.SafeDowngrade}, {Name: "group.version", Level: 0, Type: metadata.UnsafeDowngrade}}})
	n.do(metadata.UpdateFeatures{Updates: []metadata.FeatureUpdate{{Name: "transaction.version", Level: 1,
		Type: metadata.SafeDowngrade}}, ValidateOnly: true})

	n.stop()
	n = runNode(t, fs)
	defer n.stop()
	f := n.Image().Features()
	expect.Equal(t, "level of share.version", f["share.version"], 1)
	_, finalized := f["group.version"]
	expect.Equal(t, "whether group.version is finalized at level 0", finalized, false)
	expect.Equal(t, "level of transaction.version, whose change was only validated", f["transaction.version"], 2)
	expect.Equal(t, "level of metadata.version", f[metadata.FeatureMetadataVersion], 33)
}
