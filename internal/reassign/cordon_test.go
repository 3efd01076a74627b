package reassign

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// withRival returns a cluster in which another client cordons a broker at the same moment as the run does.
func withRival(rival int32) *fakeCluster {
	f := newFakeCluster(4, 2)
	f.before = once[*kmsg.IncrementalAlterConfigsRequest](func() { f.configs[cordonOf(rival)] = "*" })
	return f
}

func TestDecommission_withdraws_its_cordon_if_a_simultaneous_one_conflicts(t *testing.T) {
	for name, c := range map[string]struct{ own, rival int32 }{
		"the rival has the lower ID": {own: 3, rival: 2},
		"the rival doesn't withdraw": {own: 2, rival: 3},
	} {
		t.Run(name, func(t *testing.T) {
			f := withRival(c.rival)
			for _, p := range f.partitions {
				p.replicas = []int32{1} // only the size of the quorum is at stake
			}
			expect.ErrorContains(t, "a concurrent decommission", f.run().decommission(t.Context(), []int32{c.own}),
				"another client is decommissioning")
			delete(f.configs, cordonOf(c.rival))
			f.want(t, "1:2/2")
		})
	}
}

func TestDecommission_with_the_lower_ID_continues_once_its_rival_has_withdrawn(t *testing.T) {
	f := withRival(4)
	r := f.run()
	advance := r.sleep
	r.sleep = func(ctx context.Context, d time.Duration) bool {
		delete(f.configs, cordonOf(4))
		return advance(ctx, d)
	}
	testkit.Check(t, r.decommission(t.Context(), []int32{3}))
}

func TestDecommission_with_the_lower_ID_continues_if_a_rival_appears_at_any_step(t *testing.T) {
	for step := 0; ; step++ {
		f := newFakeCluster(4, 2)
		for _, p := range f.partitions {
			p.replicas = []int32{1, 2, 3}
		}
		requests := 0 // since the run has set its cordon
		f.before = func(kmsg.Request) error {
			if f.configs[cordonOf(3)] == "" {
				return nil
			}
			if requests == step {
				f.configs[cordonOf(4)] = "*"
			}
			requests++
			return nil
		}
		r := f.run()
		advance := r.sleep
		r.sleep = func(ctx context.Context, d time.Duration) bool {
			delete(f.configs, cordonOf(4))
			return advance(ctx, d)
		}
		if err := r.decommission(t.Context(), []int32{3}); err != nil {
			t.Fatalf("with a rival from request %d on: %v", step, err)
		}
		if requests <= step {
			return
		}
	}
}
