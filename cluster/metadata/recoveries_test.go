package metadata

import (
	"testing"

	"github.com/kbroker/kbroker/storage"
)

func TestRecoveryID_changes_with_each_event_that_can_lose_records(t *testing.T) {
	img, seen := &Image{}, map[string]bool{"": true}
	schemas, other := TopicID{1}, TopicID{2}
	apply := func(records ...Record) {
		t.Helper()
		next, _, err := img.Apply(img.Index+1, records)
		if err != nil {
			t.Fatal(err)
		}
		img = next
	}
	decide := func(op Operation) {
		t.Helper()
		d, err := op.Decide(img, Env{})
		if err != nil {
			t.Fatal(err)
		}
		apply(d.Records...)
	}
	want := func(event string, changes bool) {
		t.Helper()
		id := img.RecoveryID("_schemas")
		if seen[id] == changes {
			t.Errorf("recovery ID after %s: got %q, which is new: %v; want a new one: %v", event, id, !seen[id], changes)
		}
		seen[id] = true
	}
	ledBy := func(topic TopicID, leader int32) Record {
		return PartitionRecord{TopicID: topic, PartitionInfo: PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{leader},
			Leader: leader, LeaderEpoch: leader, Recovering: leader == 2}}
	}
	loss := []Loss{{Loss: storage.Loss{OffsetRange: storage.OffsetRange{End: 1}}}}

	apply(FormationRecord("bootstrap"), TopicRecord{Name: "_schemas", ID: schemas}, ledBy(schemas, 1),
		TopicRecord{Name: "other", ID: other}, ledBy(other, 1))
	decide(AdoptTopics{})
	apply(ledBy(other, 2))
	decide(ChangeLosses{TopicID: other, Add: loss})
	want("a bootstrap, a complete import and another topic's losses", false)

	apply(ledBy(schemas, 2))
	want("an unclean election", true)
	decide(ChangeLosses{TopicID: schemas, Add: loss})
	want("a loss", true)
	for _, name := range []string{"first", "second"} {
		apply(FormationRecord(RestoredFormationPrefix + name))
		want("a restore", true)
		decide(AdoptTopics{Incomplete: true})
		want("an incomplete import", true)
		decide(SetTieringState{Key: TieringRolledBack, Old: img.TieringState(TieringRolledBack), New: name})
		want("a rollback", true)
	}
}
