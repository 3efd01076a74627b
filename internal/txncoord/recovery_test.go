package txncoord

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestRecovery_TXN_27_TXN_24_after_every_record stops a coordinator after each of its records, as kill -9 does, and
// starts another one. The new one must complete every prepared transaction in the log, with all markers and the same
// outcome, and nothing else. No epoch of a producer may be assigned twice.
func TestRecovery_TXN_27_TXN_24_after_every_record(t *testing.T) {
	life := []string{
		"init a x", "add b x 1000/0 t:0 t:1", "add c x 1000/0 u:0", "commit d x 1000/0 v1", "marked 1",
		"add e x 1000/0 t:0", "abort f x 1000/0", "marked 2", "add g x 1000/1 t:2 t:3", "commit h x 1000/1", "marked 3 t:2",
		"marked 3 t:3",
		"init i x", "add j x 1000/3 t:0", "tick 60000", "marked 4", "init k x",
		"set y 2000/32766 Empty", "restart", "add l y 2000/32766 t:0", "commit m y 2000/32766", "marked 5",
	}
	whole := newDriver(t)
	for _, line := range life {
		whole.run(strings.Fields(line))
	}
	type decision struct {
		state      State
		partitions []TopicPartition
	}
	for n := range len(whole.Log) + 1 {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			last := map[string]*txnMetadata{}
			highest := map[int64]int16{}
			for _, e := range whole.Log[:n] {
				id, m, err := decodeRecord(e.Record.Key, e.Record.Value)
				testkit.Check(t, err)
				last[id] = m
				highest[m.producerID] = max(highest[m.producerID], m.producerEpoch)
			}
			open := map[string]decision{}
			for id, m := range last {
				if m.state == PrepareCommit || m.state == PrepareAbort {
					open[id] = decision{m.state, m.partitions}
				}
			}
			d := newDriver(t)
			d.ids = 5000
			d.Now = whole.Now
			d.Log = slices.Clone(whole.Log[:n])
			d.Restart()
			if len(d.orders) != len(open) {
				t.Fatalf("%d orders of markers for %d decisions", len(d.orders), len(open))
			}
			for _, o := range d.orders {
				want := open[o.ID]
				if o.Commit != (want.state == PrepareCommit) || !slices.Equal(o.Partitions, want.partitions) ||
					o.Epoch != last[o.ID].producerEpoch {
					t.Fatalf("%+v for %+v", o, want)
				}
				d.Do(func(s *Shard, out *coord.Output) { s.onMarkersWritten(out, o.ID, o.Decision, o.Partitions) })
			}
			for id, m := range last {
				x, ok := d.Machine.describe(id)
				want := m.state
				switch m.state {
				case PrepareCommit:
					want = CompleteCommit
				case PrepareAbort:
					want = CompleteAbort
				}
				if !ok || x.State != want {
					t.Fatalf("%s is %v after %v", id, x.State, m.state)
				}
				// A new producer with the transactional ID must fence all earlier ones.
				d.Take()
				orders := len(d.orders)
				d.run([]string{"init", "again", id})
				for _, o := range d.orders[orders:] {
					d.Do(func(s *Shard, out *coord.Output) { s.onMarkersWritten(out, o.ID, o.Decision, o.Partitions) })
				}
				x, _ = d.Machine.describe(id)
				if seen, known := highest[x.Producer.ID]; x.State != Empty || known && x.Producer.Epoch <= seen {
					t.Fatalf("%s begins with %v, %v; epoch %d was there before", id, x.Producer, x.State, seen)
				}
			}
		})
	}
}
