package reassign

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/reassign/balance"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var errKilled = errors.New("killed")

func (f *fakeCluster) want(t *testing.T, loads string) {
	t.Helper()
	if f.loads() != loads || len(f.configs) > 0 || f.unthrottled > 0 {
		t.Fatalf("loads %s, want %s; settings %v; %d unthrottled copies\n%s", f.loads(), loads, f.configs, f.unthrottled,
			&f.out)
	}
}

// once calls do before the first request of a type.
func once[R kmsg.Request](do func()) func(kmsg.Request) error {
	done := false
	return func(r kmsg.Request) error {
		if _, is := r.(R); is && !done {
			done = true
			do()
		}
		return nil
	}
}

func TestRun_that_is_killed_at_any_request_is_completed_by_the_next(t *testing.T) {
	for want, command := range map[string]func(context.Context, *run) error{
		"1:108/36 2:108/36 3:108/36 4:108/36": func(ctx context.Context, r *run) error { return r.rebalance(ctx) },
		"2:144/48 3:144/48 4:144/48": func(ctx context.Context, r *run) error {
			return r.decommission(ctx, []int32{1})
		},
	} {
		for killAt, killed := 1, true; killed; killAt++ {
			f, requests := newFakeCluster(4, 144), 0
			f.before = func(kmsg.Request) error {
				if requests++; requests >= killAt {
					return errKilled
				}
				return nil
			}
			err := command(t.Context(), f.run())
			f.before = func(kmsg.Request) error { return nil }
			if err != nil {
				err = command(t.Context(), f.run())
			}
			if err != nil && !strings.Contains(err.Error(), "already decommissioned") {
				t.Fatalf("killed at request %d: %v", killAt, err)
			}
			f.want(t, want)
			killed = requests >= killAt
		}
	}
}

func TestRebalance_dry_run_changes_nothing(t *testing.T) {
	f := newFakeCluster(4, 40)
	r := f.run()
	r.DryRun = true
	testkit.Check(t, r.rebalance(t.Context()))
	testkit.Check(t, r.decommission(t.Context(), []int32{1}))
	f.want(t, "1:40/40 2:40/0 3:40/0")
	if !strings.Contains(f.out.String(), "Plan: move 30 replicas") || strings.Contains(f.out.String(), "more;") {
		t.Errorf("the output: want a plan of 30 moves with nothing omitted, got:\n%s", &f.out)
	}
}

func TestRebalance_reports_reordered_followers_apart_from_leader_changes(t *testing.T) {
	for want, lists := range map[string][][]int32{
		"Plan: reorder the followers of 1 partition.\n":  {{1, 2, 3}, {1, 2, 3}, {2, 3, 1}, {3, 1, 2}},
		"Plan: change only the leader of 1 partition.\n": {{1, 2, 3}, {1, 3, 2}, {2, 3, 1}},
		"Plan: no partition needs to move.\n":            {{1, 2, 3}, {1, 3, 2}, {2, 3, 1}, {3, 1, 2}},
	} {
		f := newFakeCluster(3, 0)
		for _, replicas := range lists {
			f.partitions = append(f.partitions, &fakePartition{replicas: replicas, leader: replicas[0]})
		}
		testkit.Check(t, f.run().rebalance(t.Context()))
		if !strings.Contains(f.out.String(), want) {
			t.Errorf("the output for %v: want %q in:\n%s", lists, want, &f.out)
		}
	}
}

func TestRebalance_says_why_a_broker_without_a_rack_stays_empty(t *testing.T) {
	for loads, racks := range map[string]map[int32]*string{
		"1:12/4 2:12/4 3:12/4":      {1: new("a"), 2: new("b"), 3: new("c")},
		"1:6/3 2:12/3 3:12/3 4:6/3": {1: new("a"), 2: new("b"), 3: new("c"), 4: new("a")},
		"1:9/3 2:9/3 3:9/3 4:9/3":   nil,
	} {
		f := newFakeCluster(4, 12)
		f.racks = racks
		testkit.Check(t, f.run().rebalance(t.Context()))
		f.want(t, loads)
		if got, want := strings.Contains(f.out.String(), "have no rack"), len(racks) == 3; got != want {
			t.Errorf("with %d racks set, the output mentions a missing rack: got %v, want %v\n%s", len(racks), got, want, &f.out)
		}
	}
}

func TestRebalance_plans_again_if_a_move_is_cancelled(t *testing.T) {
	f := newFakeCluster(4, 8)
	f.before = func(kmsg.Request) error {
		if i := slices.IndexFunc(f.partitions, func(p *fakePartition) bool { return slices.Contains(p.target, 4) }); i >= 0 {
			f.partitions[i].target, f.before = nil, func(kmsg.Request) error { return nil }
		}
		return nil
	}
	testkit.Check(t, f.run().rebalance(t.Context()))
	f.want(t, "1:6/2 2:6/2 3:6/2 4:6/2")
}

func TestRebalance_plans_again_if_a_resumed_move_is_cancelled(t *testing.T) {
	f := newFakeCluster(4, 0)
	f.partitions = []*fakePartition{{replicas: []int32{1}, leader: 1},
		{replicas: []int32{1}, leader: 1, target: []int32{2}}}
	r := f.run()
	advance := r.sleep
	r.sleep = func(context.Context, time.Duration) bool {
		f.partitions[1].target, r.sleep = nil, advance
		return true
	}
	testkit.Check(t, r.rebalance(t.Context()))
	if strings.Count(f.loads(), ":1/1") != 2 {
		t.Errorf("loads %s\n%s", f.loads(), &f.out)
	}
}

func TestThrottle_keeps_the_entries_of_another_run(t *testing.T) {
	f, key := newFakeCluster(4, 3), configKey(kmsg.ConfigResourceTypeTopic, "t", followerListKey)
	f.partitions[1].target, f.configs[key] = []int32{1, 2, 4}, "1:4,2:4" // the move of partition 2 has completed
	move := balance.Move{Partition: balance.Partition{Topic: "t", Replicas: []int32{1, 2, 3}}, To: []int32{1, 2, 4}}
	testkit.Check(t, f.run().throttle(t.Context(), []balance.Move{move}))
	if f.configs[key] != "1:4,0:4" {
		t.Errorf("settings %v", f.configs)
	}
	unthrottled := f.run()
	unthrottled.Throttle = 0
	testkit.Check(t, unthrottled.throttle(t.Context(), []balance.Move{move}))
	if f.configs[key] != "1:4" {
		t.Errorf("settings after a run without a throttle: %v", f.configs)
	}
}

func TestDecommission_warns_if_no_node_replaces_the_voter(t *testing.T) {
	for _, replaced := range []bool{true, false} {
		f := newFakeCluster(4, 2)
		f.before = func(kmsg.Request) error {
			if !replaced {
				f.voters = without(f.voters, []int32{4})
			}
			return nil
		}
		testkit.Check(t, f.run().decommission(t.Context(), []int32{1}))
		if strings.Contains(f.out.String(), "fewer than 3 voters") == replaced {
			t.Errorf("replaced %v:\n%s", replaced, &f.out)
		}
	}
}

// The plan has three replicas for each partition, and must not take away a fourth that was added after it was made.
func TestRebalance_keeps_a_change_that_was_made_after_its_plan(t *testing.T) {
	f := newFakeCluster(5, 200)
	f.before = once[*kmsg.AlterPartitionAssignmentsRequest](func() {
		for _, p := range f.partitions[150:] {
			p.replicas = []int32{1, 2, 3, 4}
		}
	})
	testkit.Check(t, f.run().rebalance(t.Context()))
	f.want(t, "1:130/40 2:130/40 3:130/40 4:130/40 5:130/40")
}

func TestRebalance_gives_nothing_more_to_a_broker_that_is_being_decommissioned(t *testing.T) {
	f := newFakeCluster(4, 400)
	f.before = once[*kmsg.AlterPartitionAssignmentsRequest](func() { f.configs[cordonOf(4)] = "*" })
	testkit.Check(t, f.run().rebalance(t.Context()))
	if !strings.Contains(f.loads(), "4:100/") {
		t.Errorf("broker 4 got more than the first batch: %s", f.loads())
	}
}

func TestRebalance_fails_if_a_target_stays_down(t *testing.T) {
	f := newFakeCluster(4, 8)
	f.before = once[*kmsg.AlterPartitionAssignmentsRequest](func() { f.brokers[4] = false })
	if err := f.run().rebalance(t.Context()); err == nil || !strings.Contains(err.Error(), "brokers [4] are down") {
		t.Fatalf("got %v", err)
	}
	// Decommissioning the broker redirects its pending replicas to other brokers.
	testkit.Check(t, f.run().decommission(t.Context(), []int32{4}))
	if loads := f.loads(); strings.Contains(loads, "4:") || strings.Count(loads, ":8/") != 3 || len(f.configs) > 0 {
		t.Errorf("loads %s, settings %v", loads, f.configs)
	}
}

func TestRebalance_keeps_an_operators_list_of_throttled_replicas(t *testing.T) {
	f, key := newFakeCluster(4, 8), configKey(kmsg.ConfigResourceTypeTopic, "t", followerListKey)
	f.configs[key] = "*"
	testkit.Check(t, f.run().rebalance(t.Context()))
	if f.configs[key] != "*" {
		t.Errorf("settings %v", f.configs)
	}
}

func TestDecommission_moves_a_replica_that_arrives_at_the_last_moment(t *testing.T) {
	f := newFakeCluster(4, 2)
	f.before = once[*kmsg.UnregisterBrokerRequest](func() {
		f.partitions = append(f.partitions, &fakePartition{replicas: []int32{2, 3, 1}, leader: 2})
	})
	testkit.Check(t, f.run().decommission(t.Context(), []int32{1}))
	if strings.Contains(f.loads(), "1:") || slices.Contains(f.voters, 1) {
		t.Errorf("loads %s, voters %v", f.loads(), f.voters)
	}
}

func TestDecommission_changes_nothing_if_it_cannot_succeed(t *testing.T) {
	for want, prepare := range map[string]func(*fakeCluster){
		"too few available brokers": func(f *fakeCluster) { f.partitions[0].replicas = []int32{1, 2, 3, 4} },
		"broker 2 is down":          func(f *fakeCluster) { f.brokers[2] = false },
		"t-0 is offline":            func(f *fakeCluster) { f.partitions[0].leader = -1 },
		"only 2 nodes":              func(f *fakeCluster) { delete(f.brokers, 4) },
		"no voter":                  func(f *fakeCluster) { f.voters = []int32{1} },
	} {
		f := newFakeCluster(4, 2)
		prepare(f)
		before := f.loads()
		if err := f.run().decommission(t.Context(), []int32{1}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		f.want(t, before)
	}
}
