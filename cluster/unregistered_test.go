package cluster

import (
	"errors"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
)

func TestQuorum_ADM_06_reports_the_term_and_the_offsets_of_Raft(t *testing.T) {
	fs := newMem()
	n := runNode(t, fs)
	first := n.Quorum()
	if first.LeaderID != 1 || first.LeaderEpoch < 1 || len(first.Voters) != 1 || first.Voters[0] != 1 {
		t.Fatalf("%+v", first)
	}
	n.create("t", 1)
	after := n.Quorum()
	if after.HighWatermark <= first.HighWatermark || after.LogEndOffset != after.HighWatermark ||
		after.LeaderEpoch != first.LeaderEpoch {
		t.Errorf("%+v after %+v and one topic", after, first)
	}
	if int64(n.Image().Index) != after.HighWatermark {
		t.Errorf("high watermark %d, the last record applied is the entry %d", after.HighWatermark, n.Image().Index)
	}
	n.stop()
	n = runNode(t, fs)
	if again := n.Quorum(); again.LeaderEpoch <= after.LeaderEpoch || again.HighWatermark <= after.HighWatermark {
		t.Errorf("%+v after another start, %+v before", again, after)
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
	if n.Image().Broker(1) != nil || n.Image().Partition("t", 0).Leader != -1 {
		t.Fatal("it is registered or leads")
	}
	if err := n.partition("t", 0).Serving(); !errors.Is(err, replica.ErrNotLeader) {
		t.Errorf("it serves: %v", err)
	}
	n.stop()

	n = runNode(t, fs)
	p := n.Image().Partition("t", 0)
	if n.Image().Broker(1) == nil || p.Leader != 1 || p.LeaderEpoch <= before+1 {
		t.Fatalf("after the start: %+v", p)
	}
	if got := contents(t, n.partition("t", 0)); len(got) != 2 {
		t.Errorf("records %v", got)
	}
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
	if _, finalized := f["group.version"]; f["share.version"] != 1 || finalized || f["transaction.version"] != 2 ||
		f[metadata.FeatureMetadataVersion] != 33 {
		t.Errorf("%v", f)
	}
}
