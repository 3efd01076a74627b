package franzgo

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// watchedGroup is a group whose members say which partitions they have. The test fails if two have the same.
type watchedGroup struct {
	t          *testing.T
	b          *proc.Broker
	partitions int

	mu    sync.Mutex
	owner map[int32]int // member by partition
	next  int
	seen  map[string]bool // by value
}

// startGroup starts a broker with the topic t, for a group that has no members yet.
func startGroup(t *testing.T, partitions int, flags ...string) *watchedGroup {
	b := proc.Start(t, append(flags, "--topic", fmt.Sprint("t:", partitions))...)
	return &watchedGroup{t: t, b: b, partitions: partitions, owner: map[int32]int{}, seen: map[string]bool{}}
}

func (g *watchedGroup) member(opts ...kgo.Opt) *kgo.Client {
	g.mu.Lock()
	g.next++
	id := g.next
	g.mu.Unlock()
	gone := func(_ context.Context, _ *kgo.Client, lost map[string][]int32) {
		g.mu.Lock()
		defer g.mu.Unlock()
		for _, p := range lost["t"] {
			if g.owner[p] == id {
				delete(g.owner, p)
			}
		}
	}
	cl := client(g.t, g.b, append(opts, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"),
		kgo.HeartbeatInterval(200*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, got map[string][]int32) {
			g.mu.Lock()
			defer g.mu.Unlock()
			for _, p := range got["t"] {
				if other, ok := g.owner[p]; ok {
					g.t.Errorf("partition %d was given to member %d while %d had it", p, id, other)
				}
				g.owner[p] = id
			}
		}),
		kgo.OnPartitionsRevoked(gone), kgo.OnPartitionsLost(gone))...)
	go func() {
		for {
			fetches := cl.PollFetches(context.Background())
			if fetches.IsClientClosed() {
				return
			}
			g.mu.Lock()
			fetches.EachRecord(func(r *kgo.Record) { g.seen[string(r.Value)] = true })
			g.mu.Unlock()
		}
	}()
	return cl
}

// settle waits until so many members have partitions, and all partitions have a member.
func (g *watchedGroup) settle(members int, groupType string) {
	g.t.Helper()
	admin := client(g.t, g.b)
	testkit.Eventually(g.t, time.Minute, func() error {
		groups, err := kmsg.NewPtrListGroupsRequest().RequestWith(g.t.Context(), admin)
		testkit.Check(g.t, err)
		if len(groups.Groups) != 1 || groups.Groups[0].GroupType != groupType {
			return fmt.Errorf("the groups are %+v, want the type %s", groups.Groups, groupType)
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		if owners := slices.Compact(slices.Sorted(maps.Values(g.owner))); len(g.owner) != g.partitions ||
			len(owners) != members {
			return fmt.Errorf("the partitions' members are %v, want all %d with %d", g.owner, g.partitions, members)
		}
		return nil
	})
}

// A group's members change to the new protocol one by one, and back. No partition ever has two owners, and every record
// is read.
func TestGroupChangesItsProtocolAndBack_MIGR_02_MIGR_03_MIGR_04_MIGR_06_MIGR_07(t *testing.T) {
	t.Parallel()
	const members = 3
	g := startGroup(t, 6, "--set", "group.initial.rebalance.delay.ms=0",
		"--set", "group.consumer.min.heartbeat.interval.ms=200", "--set", "group.consumer.heartbeat.interval.ms=200")
	ctx, stop := context.WithCancel(t.Context())
	written := make(chan int)
	go func() {
		cl := client(t, g.b, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		n := 0
		for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
			if err := cl.ProduceSync(context.Background(), &kgo.Record{Topic: "t", Value: strconv.AppendInt(nil, int64(n), 10)}).
				FirstErr(); err != nil {
				t.Errorf("producing: %v", err)
				break
			}
			n++
		}
		written <- n
	}()

	classic, modern := kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.ServerSideBalancer()
	var group []*kgo.Client
	for range members {
		group = append(group, g.member(classic))
	}
	g.settle(members, "classic")
	for i := range group {
		next := g.member(modern)
		g.settle(members+1, "consumer")
		group[i].Close()
		group[i] = next
		g.settle(members, "consumer")
	}
	for i := range group {
		next := g.member(classic)
		g.settle(members+1, "consumer")
		group[i].Close()
		group[i] = next
		g.settle(members, map[bool]string{true: "classic", false: "consumer"}[i == members-1])
	}

	stop()
	n := <-written
	testkit.Await(t, 30*time.Second, "all records are read", func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		return len(g.seen) == n
	})
	if n == 0 {
		t.Error("nothing was written")
	}
}
