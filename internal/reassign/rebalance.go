package reassign

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/reassign/balance"
)

// maxMovesShown is the maximum number of moves that are printed for a plan. A dry run prints all moves.
const maxMovesShown = 20

// Rebalance balances replicas, disk usage and leaders across brokers and racks. All brokers must be running.
func Rebalance(ctx context.Context, o Options) error {
	return explainInterrupt(ctx, newRun(o).rebalance(ctx))
}

func (r *run) rebalance(ctx context.Context) error {
	plan := func(st *state) ([]balance.Move, error) {
		if err := st.checkHealthy(nil); err != nil {
			return nil, err
		}
		return balance.Rebalance(st.brokers, st.partitions), nil
	}
	st, err := r.completeSnapshot(ctx, r.selected)
	if err != nil {
		return err
	}
	moves, err := plan(st)
	if err != nil {
		return err
	}
	if err := r.printPlan(st, moves); err != nil {
		return err
	}
	if ids := st.brokersMissingRack(); len(ids) > 0 {
		r.printf("Brokers %v have no rack. Partitions are spread over the named racks first, so the other brokers may "+
			"get more replicas. Set broker.rack on all brokers.\n", ids)
	}
	if r.DryRun {
		if full := st.limitingBrokers(); len(full) > 0 {
			r.printf("The plan is limited by the capacity of brokers %v.\n", full)
		}
		return nil
	}
	// If capacity limits a plan, the next one may get further with the space that the moves have freed.
	var full []int32
	for range maxPlans {
		if _, err := r.execute(ctx, st, moves, plan); err != nil {
			return err
		}
		if st, err = r.snapshot(ctx); err != nil {
			return err
		}
		if full = st.limitingBrokers(); len(full) == 0 {
			break
		}
		if moves, err = plan(st); err != nil {
			return err
		}
		if len(moves) == 0 {
			break
		}
	}
	if err := r.electLeaders(ctx, st); err != nil {
		return err
	}
	if len(full) > 0 {
		return noCapacity(fmt.Errorf("the cluster is only partly balanced, because brokers %v have too little capacity",
			full))
	}
	r.printf("The cluster is balanced.\n")
	return nil
}

// limitingBrokers returns the brokers that can't store the replicas that a balanced cluster would give them.
func (st *state) limitingBrokers() []int32 {
	return st.tooSmallFor(balance.Rebalance(balance.Unlimited(st.brokers), st.partitions))
}

// brokersMissingRack returns the brokers that have no rack, if others have one.
func (st *state) brokersMissingRack() (ids []int32) {
	for _, b := range st.brokers {
		if b.Rack == "" {
			ids = append(ids, b.ID)
		}
	}
	if len(ids) == len(st.brokers) {
		return nil
	}
	return ids
}

// checkHealthy returns an error if a broker other than the leaving ones is down, or if a partition that may have to
// move is offline. leaving lists the brokers that are being decommissioned. If it isn't empty, only partitions with a
// replica on those brokers are checked.
func (st *state) checkHealthy(leaving []int32) error {
	if down := without(st.fenced, leaving); len(down) > 0 {
		return fmt.Errorf("broker %d is down. Start it, or decommission it", down[0])
	}
	for _, p := range st.partitions {
		staying := without(p.Replicas, leaving)
		if len(leaving) > 0 && len(staying) == len(p.Replicas) {
			continue
		}
		if st.details[idOf(p)].leader < 0 {
			return fmt.Errorf("partition %s is offline, so it cannot be moved. Start one of the brokers that host it "+
				"(brokers %v), or delete the topic", idOf(p), p.Replicas)
		}
		if i := slices.IndexFunc(staying, func(id int32) bool { return !st.registered(id) }); i >= 0 {
			return fmt.Errorf("%s has a replica on broker %d, which is not registered. Start that broker, or decommission it",
				idOf(p), staying[i])
		}
	}
	return nil
}

// printPlan prints the load of each broker before and after the plan, followed by the moves.
func (r *run) printPlan(st *state, moves []balance.Move) error {
	before, after := balance.Loads(st.partitions, nil), balance.Loads(st.partitions, moves)
	fromTo := func(from, to string) string {
		if from == to {
			return from
		}
		return from + " -> " + to
	}
	w := tabwriter.NewWriter(r.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "BROKER\tRACK\tREPLICAS\tLEADERS\tSIZE")
	for _, b := range st.brokers {
		x, y, name := before[b.ID], after[b.ID], strconv.Itoa(int(b.ID))
		if slices.Contains(st.fenced, b.ID) {
			name += " (down)"
		} else if b.Unavailable {
			name += " (cordoned)"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", name, text.Printable(cmp.Or(b.Rack, "-")),
			fromTo(strconv.Itoa(x.Replicas), strconv.Itoa(y.Replicas)), fromTo(strconv.Itoa(x.Leaders), strconv.Itoa(y.Leaders)),
			fromTo(progress.Bytes(x.Bytes), progress.Bytes(y.Bytes)))
	}
	shown := moves
	if !r.DryRun {
		shown = moves[:min(len(moves), maxMovesShown)]
	}
	if len(moves) > 0 {
		fmt.Fprintln(w, "\nPARTITION\tREPLICAS\tTO COPY")
	}
	for _, m := range shown {
		fmt.Fprintf(w, "%s\t%v -> %v\t%s\n", text.Printable(idOf(m.Partition).String()), m.Replicas, m.To,
			progress.Bytes(m.BytesToCopy()))
	}
	if len(shown) < len(moves) {
		fmt.Fprintf(w, "and %d more; use --dry-run to list all moves\n", len(moves)-len(shown))
	}
	fmt.Fprintf(w, "\n%s\n", r.summary(moves))
	if len(st.moving) > 0 {
		fmt.Fprintf(w, "The plan assumes that the %s in progress will complete.\n",
			text.Counted(len(st.moving), "reassignment"))
	}
	return w.Flush()
}

func (r *run) summary(moves []balance.Move) string {
	if len(moves) == 0 {
		return "Plan: no partition needs to move."
	}
	var copies, newLeaders, reordered int
	for _, m := range moves {
		switch added := len(m.Added()); {
		case added > 0:
			copies += added
		case m.ChangesLeader():
			newLeaders++
		default:
			reordered++
		}
	}
	rate := "unthrottled"
	if r.Throttle > 0 {
		rate = "at most " + progress.Bytes(r.Throttle) + "/s per broker"
	}
	var steps []string
	if copies > 0 {
		steps = append(steps, fmt.Sprintf("move %s (%s, %s)", text.Counted(copies, "replica"),
			progress.Bytes(bytesToCopy(moves)), rate))
	}
	if newLeaders > 0 {
		steps = append(steps, "change only the leader of "+text.Counted(newLeaders, "partition"))
	}
	if reordered > 0 {
		steps = append(steps, "reorder the followers of "+text.Counted(reordered, "partition"))
	}
	return "Plan: " + strings.Join(steps, ", and ") + "."
}
