package reassign

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/reassign/balance"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// filledCluster returns four brokers, and eight partitions of 1,000 bytes on the first three.
func filledCluster() *fakeCluster {
	f := newFakeCluster(4, 8)
	for _, p := range f.partitions {
		p.bytes = 1000
	}
	return f
}

func wantNoCapacity(t *testing.T, err error, want string) {
	t.Helper()
	if !expect.ErrorContains(t, "a plan beyond the capacity", err, want) {
		t.FailNow()
	}
	if !errors.Is(err, ErrNoCapacity) {
		t.Fatalf("%v is not ErrNoCapacity", err)
	}
}

func TestSpareBytes(t *testing.T) {
	type dir = kmsg.DescribeLogDirsResponseDir
	disk := dir{TotalBytes: 2000, UsableBytes: 1100, Topics: []kmsg.DescribeLogDirsResponseDirTopic{
		{Partitions: []kmsg.DescribeLogDirsResponseDirTopicPartition{{Size: 300}}}}}
	cordoned := dir{TotalBytes: 200, UsableBytes: 60, IsCordoned: true}
	for name, c := range map[string]struct {
		dirs         []dir
		budget, want int64
	}{
		"a disk keeps a reserve":            {dirs: []dir{disk}, want: 1000},
		"a large disk's reserve is limited": {dirs: []dir{{TotalBytes: 1 << 40, UsableBytes: 1<<30 + 5}}, want: 5},
		"two disks":                         {dirs: []dir{disk, {TotalBytes: 200, UsableBytes: 60}}, want: 1050},
		"two directories on one disk":       {dirs: []dir{disk, disk}, want: 1000},
		"a cordoned directory":              {dirs: []dir{disk, cordoned}, want: 1000},
		"a budget":                          {dirs: []dir{disk}, budget: 500, want: 190},
		"a budget that is exceeded":         {dirs: []dir{disk}, budget: 100, want: -202},
		"a budget that the disk can't hold": {dirs: []dir{disk}, budget: 9000, want: 1000},
	} {
		sent := &kmsg.DescribeLogDirsResponse{Version: 5, Dirs: c.dirs}
		interbroker.SetDiskLimit(sent, c.budget)
		received := &kmsg.DescribeLogDirsResponse{Version: 5}
		testkit.Check(t, received.ReadFrom(sent.AppendTo(nil)))
		if got := *spareBytes(received); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
	if got := spareBytes(&kmsg.DescribeLogDirsResponse{Dirs: []dir{{TotalBytes: -1, UsableBytes: -1}}}); got != nil {
		t.Errorf("a disk of unknown size has %d spare bytes", *got)
	}
}

func TestDecommission_changes_nothing_if_the_replicas_do_not_fit(t *testing.T) {
	f := filledCluster()
	f.budgets[4] = 7500
	wantNoCapacity(t, f.run().decommission(t.Context(), []int32{1}), "brokers [4] have too little capacity")
	f.want(t, "1:8/8 2:8/0 3:8/0")
	f.budgets[4] = 8500
	testkit.Check(t, f.run().decommission(t.Context(), []int32{1}))
}

func TestDecommission_uses_the_broker_that_has_capacity(t *testing.T) {
	f := filledCluster()
	f.brokers[5] = true
	f.budgets[4] = 1500
	testkit.Check(t, f.run().decommission(t.Context(), []int32{1}))
	if loads := f.loads(); !strings.Contains(loads, " 4:1/") {
		t.Fatalf("loads: got %s, want %q among them", loads, " 4:1/")
	}
}

func TestRebalance_fills_a_broker_only_up_to_its_capacity(t *testing.T) {
	f := filledCluster()
	f.budgets[4] = 3500
	wantNoCapacity(t, f.run().rebalance(t.Context()), "only partly balanced, because brokers [4]")
	f.want(t, "1:7/2 2:7/2 3:7/2 4:3/2")
}

func TestSpread_adds_only_the_replicas_that_fit(t *testing.T) {
	f := filledCluster()
	delete(f.brokers, 4)
	for _, p := range f.partitions {
		p.replicas = []int32{1}
	}
	f.budgets[3] = 5500
	wantNoCapacity(t, f.spread(t.Context(), ""), "of 3 partitions because brokers [3]")
	if loads := f.loads(); !strings.Contains(loads, " 3:5/") {
		t.Fatalf("loads: got %s, want %q among them", loads, " 3:5/")
	}
}

func TestRebalance_cancels_the_moves_to_a_broker_that_fills_up(t *testing.T) {
	f := filledCluster()
	f.partitions = f.partitions[:2]
	f.partitions[1].replicas, f.partitions[1].leader = []int32{2, 3, 1}, 2
	f.budgets[4] = 1500
	f.before = once[*kmsg.AlterPartitionAssignmentsRequest](func() { f.other[4] = 1000 })
	wantNoCapacity(t, f.run().rebalance(t.Context()), "canceled 1 reassignment because brokers [4]")
	f.want(t, "1:2/1 2:2/1 3:2/0")
}

// giveTwoDisks gives broker 4 the data directories /large and /small. Its first replicas are placed in /small.
func (f *fakeCluster) giveTwoDisks(smallBytes int64, replicasInSmall int) {
	f.editDirs = func(broker int32, resp *kmsg.DescribeLogDirsResponse) {
		if broker != 4 {
			return
		}
		var rows []kmsg.DescribeLogDirsResponseDirTopicPartition
		for n, p := range f.partitions {
			if slices.Contains(p.all(), broker) {
				rows = append(rows, kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: int32(n)})
			}
		}
		type topics = []kmsg.DescribeLogDirsResponseDirTopic
		split := min(replicasInSmall, len(rows))
		resp.Dirs = []kmsg.DescribeLogDirsResponseDir{
			{Dir: "/large", TotalBytes: 20_000, UsableBytes: 20_000, Topics: topics{{Topic: "t", Partitions: rows[split:]}}},
			{Dir: "/small", TotalBytes: 4000, UsableBytes: smallBytes, Topics: topics{{Topic: "t", Partitions: rows[:split]}}},
		}
	}
}

func TestRebalance_cancels_the_moves_to_a_directory_that_is_too_small(t *testing.T) {
	f := filledCluster()
	f.giveTwoDisks(2199, 2) // 200 bytes are reserved
	wantNoCapacity(t, f.run().rebalance(t.Context()),
		"canceled 2 reassignments because there is too little free space in data directory /small of broker 4.")
	f.advance()
	if loads := f.loads(); !strings.Contains(loads, " 4:4/") {
		t.Errorf("loads after the moves to /large: got %s, want %q among them", loads, " 4:4/")
	}
}

func TestRebalance_accepts_a_small_directory_that_can_store_its_replicas(t *testing.T) {
	for name, c := range map[string]struct {
		free     int64
		replicas int
	}{"they just fit": {2200, 2}, "it is full, and gets none": {0, 0}, "its free space is unknown": {-1, 2}} {
		t.Run(name, func(t *testing.T) {
			f := filledCluster()
			f.giveTwoDisks(c.free, c.replicas)
			testkit.Check(t, f.run().rebalance(t.Context()))
			f.want(t, "1:6/2 2:6/2 3:6/2 4:6/2")
		})
	}
}

func TestOverfilledDirs_counts_on_the_tiered_segments_in_the_same_directory(t *testing.T) {
	tiered := balance.Partition{Topic: "tiered", Replicas: []int32{4}, Bytes: 900, TieredBytes: 900}
	move := balance.Move{Partition: balance.Partition{Topic: "t", Replicas: []int32{1}, Bytes: 1000}, To: []int32{4}}
	for dir, want := range map[string]int{"/small": 0, "/large": 1} {
		logs := map[int32]brokerLogs{4: {sizes: map[partitionID]int64{idOf(tiered): 900},
			dirs:     map[partitionID]string{idOf(tiered): dir, idOf(move.Partition): "/small"},
			dirSpare: map[string]int64{"/small": 100}}}
		r := newRun(Options{})
		r.setSpareCapacity(&state{partitions: []balance.Partition{tiered}, logs: logs})
		full, _ := r.overfilledDirs(logs, []balance.Move{move})
		expect.Equal(t, "full directories with the tiered segments in "+dir, len(full), want)
	}
}

func TestRebalance_gives_up_on_a_broker_that_copies_nothing(t *testing.T) {
	r := filledCluster().run()
	var waited time.Duration
	r.sleep = func(_ context.Context, d time.Duration) bool {
		waited += d
		return waited < 2*stalledTimeout
	}
	expect.ErrorContains(t, "a stalled rebalance", r.rebalance(t.Context()), "nothing has been copied for 10m0s")
}
