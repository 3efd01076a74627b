package scenarios

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/control/traffic"
)

// Package kbrokertest runs the scenarios with a client. These tests cover the orders of events that it doesn't produce.

var orders, customers = traffic.Partition{Topic: "orders"}, traffic.Partition{Topic: "customers"}

// recorder is a Cluster that lists the changes to groups.
type recorder struct {
	Cluster
	calls []string
}

func (r *recorder) CommitMissing(string, traffic.Offsets) {}
func (r *recorder) Evict(_, member string)                { r.calls = append(r.calls, "evict "+member) }
func (r *recorder) Rebalance(group string)                { r.calls = append(r.calls, "rebalance "+group) }

// newStage returns a stage with a stable classic group, whose only member owns both partitions.
func newStage() *stage {
	member := traffic.Member{ID: "m", ClientID: "c", Assigned: []traffic.Partition{orders, customers}}
	return &stage{now: time.Unix(1000, 0), groups: []traffic.Group{
		{ID: "billing", Classic: true, Stable: true, Members: []traffic.Member{member}, Committed: traffic.Offsets{}},
	}}
}

func wantChanges(t *testing.T, s *stage, want ...string) {
	t.Helper()
	var r recorder
	for _, change := range s.changes {
		change(&r)
	}
	s.changes = nil
	if !slices.Equal(r.calls, want) {
		t.Errorf("changes: %q, want %q", r.calls, want)
	}
}

func threeRecords(p traffic.Partition) []traffic.Delivery {
	return []traffic.Delivery{{Partition: p, First: 0, Next: 3}}
}

func commitOf(offset int64) traffic.Commit {
	return traffic.Commit{Group: "billing", MemberID: "m", Offsets: traffic.Offsets{orders: offset}}
}

func TestRebalance_begins_at_the_commit_of_a_member_that_sends_no_heartbeat_while_it_fetches(t *testing.T) {
	s := newStage()
	r := newRebalance(s)
	if held := r.deliver(fetch{clientID: "c"}, threeRecords(orders)).delay; held.limit != classicHoldLimit {
		t.Fatalf("the records are held for %v", held.limit)
	}
	r.commit(commitOf(0)) // an auto-commit, while the member has no records yet
	wantChanges(t, s)
	s.now = s.now.Add(classicHoldLimit)
	r.commit(commitOf(3))
	wantChanges(t, s, "rebalance billing")
	if away := r.assign("billing"); !slices.Equal(away, []traffic.Partition{orders}) {
		t.Errorf("away: %v", away)
	}
}

func TestRebalance_holds_no_heartbeat_of_a_consumer_group(t *testing.T) {
	s := newStage()
	s.groups[0].Classic = false
	r := newRebalance(s)
	r.deliver(fetch{clientID: "c"}, threeRecords(orders))
	for _, want := range []rebalancePhase{holdingRecords, partitionsAway} {
		held := r.heartbeat("billing", "m")
		if held.limit > 0 || r.phase != want || !slices.Contains(s.opened, recordsGate) {
			t.Errorf("held for %v in phase %d, want phase %d; opened %v", held.limit, r.phase, want, s.opened)
		}
		s.now = s.now.Add(time.Second)
	}
}

func TestScripts_leave_the_assignment_of_Kafka_Streams_alone(t *testing.T) {
	s := newStage()
	s.groups[0].Streams = true
	rebalance := newRebalance(s)
	rebalance.deliver(fetch{clientID: "c"}, threeRecords(orders))
	rebalance.heartbeat("billing", "m")
	redelivery := newRedelivery(s)
	redelivery.deliver(fetch{clientID: "c"}, threeRecords(orders))
	redelivery.commit(commitOf(3))
	wantChanges(t, s, "rebalance billing", "evict m")
	if away := slices.Concat(rebalance.assign("billing"), redelivery.assign("billing")); len(away) > 0 {
		t.Errorf("away: %v", away)
	}
}

func TestRedelivery_needs_a_commit_of_records_that_the_member_has_fetched(t *testing.T) {
	s := newStage()
	r := newRedelivery(s)
	r.deliver(fetch{clientID: "the test's own consumer"}, threeRecords(orders))
	r.commit(commitOf(3))
	if s.InProgress {
		t.Error("in progress after the fetch of another client")
	}
	r.deliver(fetch{clientID: "c", positions: traffic.Offsets{orders: 1}}, threeRecords(orders))
	r.commit(commitOf(1))
	wantChanges(t, s)

	s.now = s.now.Add(commitLimit)
	r.advance()
	if s.InProgress {
		t.Error("still in progress without a commit")
	}
	r.commit(commitOf(2))
	wantChanges(t, s, "evict m")

	// The removed member fetches on until it learns of its removal.
	r.deliver(fetch{clientID: "c", positions: traffic.Offsets{orders: 2}}, threeRecords(orders))
	if s.TookEffect {
		t.Errorf("evidence: %v", s.Evidence)
	}
	r.deliver(fetch{clientID: "c", positions: traffic.Offsets{orders: 1}}, threeRecords(orders))
	if got := fmt.Sprint(s.Evidence); got != "[orders-0, offset 1: fetched twice]" {
		t.Errorf("evidence: %s", got)
	}
}

func TestLatePartition_waits_for_an_assigned_partition_up_to_its_limit(t *testing.T) {
	s := newStage()
	l := newLatePartition(s)
	s.test.calls[Waiting]++
	l.write(write{partitions: []traffic.Partition{customers, orders}})
	start := s.now
	for _, after := range []time.Duration{0, lateLimit - time.Millisecond, lateLimit} {
		s.now = start.Add(after)
		l.advance()
		if omitted := l.deliver(fetch{}, threeRecords(customers)).omit != nil; omitted != (after < lateLimit) {
			t.Errorf("after %v: omitted is %v", after, omitted)
		}
	}
	if s.TookEffect || s.InProgress {
		t.Errorf("the scenario: got %+v, want it ended without an effect", s.State)
	}
}

func TestScripts_bound_what_they_track(t *testing.T) {
	s := newStage()
	l := newLatePartition(s)
	for i := range int32(maxPartitions + 10) {
		p := traffic.Partition{Topic: "wide", Index: i}
		l.write(write{partitions: []traffic.Partition{p}})
		l.deliver(fetch{}, threeRecords(p))
	}
	if len(l.others) != maxPartitions || len(s.Evidence) != maxEvidence {
		t.Errorf("%d partitions, %d pieces of evidence", len(l.others), len(s.Evidence))
	}
}

func TestOutputs_need_a_copy_and_a_surplus_if_new_records_were_delivered_too(t *testing.T) {
	for name, tt := range map[string]struct {
		after []uint64
		want  bool
	}{
		"a copy, then the new output":      {[]uint64{1, 2}, true},
		"equal output for the new record":  {[]uint64{1}, false},
		"several outputs for a new record": {[]uint64{2, 3}, false},
	} {
		var o outputs
		got := o.add("invoices", []uint64{1}, firstDelivery, 1)
		for _, f := range tt.after {
			got = o.add("invoices", []uint64{f}, eitherDelivery, 2)
		}
		if got != tt.want {
			t.Errorf("%s: duplicate is %v", name, got)
		}
	}
}

func TestOutputs_and_input_are_bounded(t *testing.T) {
	var o outputs
	var in input
	for i := range maxPartitions + 1 {
		o.add(fmt.Sprint(i), []uint64{1, 2}, firstDelivery, 0)
		in.add(fmt.Sprint(i))
	}
	if len(o.topics) != maxPartitions || len(o.seen) != maxFingerprints || len(in.topics) != maxPartitions {
		t.Errorf("%d output topics, %d records, %d input topics", len(o.topics), len(o.seen), len(in.topics))
	}
}

func TestRedelivery_never_undoes_the_commit_of_a_transaction(t *testing.T) {
	s := newStage()
	s.Deferred = true
	r := newRedelivery(s)
	r.write(write{partitions: []traffic.Partition{orders}, byTest: true})
	r.deliver(fetch{clientID: "c"}, threeRecords(orders))
	c := commitOf(3)
	c.Transactional = true
	r.commit(c)
	s.groups[0].Committed = c.Offsets
	s.test.calls[Finishing]++
	r.advance()
	wantChanges(t, s)
	if s.InProgress {
		t.Errorf("the scenario is still in progress, want it ended: %s", s.Summary)
	}
}

func TestOutputs_take_a_surplus_for_duplicates_if_the_service_never_had_one(t *testing.T) {
	for perInput, want := range map[int]bool{1: true, 2: false} {
		var o outputs
		o.add("sums", make([]uint64, perInput*minSample), firstDelivery, minSample)
		if o.add("sums", []uint64{1}, eitherDelivery, minSample+1) {
			t.Errorf("%d for each input: the output for a new record is a duplicate", perInput)
		}
		if got := o.add("sums", []uint64{2}, eitherDelivery, minSample+1); got != want {
			t.Errorf("%d for each input: duplicate is %v", perInput, got)
		}
	}
}

func TestTargets_spare_a_group_that_watches_the_input_and_the_output(t *testing.T) {
	s := newStage()
	watcher := traffic.Member{ID: "w", ClientID: "c", Assigned: []traffic.Partition{orders, customers, {Topic: "dlq"}}}
	s.groups = append(s.groups, traffic.Group{ID: "validator", Members: []traffic.Member{watcher}})
	if got := s.targets("c", orders); len(got) != 1 || got[0].ID != "billing" {
		t.Errorf("targets: %+v", got)
	}
}

func TestRedelivery_counts_what_the_removed_member_still_fetches_as_input(t *testing.T) {
	s := newStage()
	r := newRedelivery(s)
	r.deliver(fetch{clientID: "c"}, threeRecords(orders))
	r.commit(commitOf(3))
	s.groups[0].Members = nil
	s.now = s.now.Add(writeLag)
	r.deliver(fetch{clientID: "c"}, []traffic.Delivery{{Partition: orders, First: 3, Next: 5}})
	if r.countInputs() != 5 || r.causeOfWrites() != firstDelivery {
		t.Errorf("%d inputs, cause %d", r.countInputs(), r.causeOfWrites())
	}
}
