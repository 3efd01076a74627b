package reassign

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/reassign/balance"
)

const (
	// Moves are executed in batches, because a moving replica takes up disk space on both its old and its new broker. A
	// batch copies at most maxBatchPartitions partitions and maxBatchBytes bytes, but always at least one partition. Moves
	// that only reorder replicas copy nothing, and count only towards maxBatchMoves.
	maxBatchPartitions = 100
	maxBatchBytes      = 10 << 30
	maxBatchMoves      = 2000
	// maxPlans limits how many times a run computes a new plan because the cluster has changed in the meantime.
	maxPlans = 5

	pollInterval = 500 * time.Millisecond
	// fencedTimeout is how long a run waits for a fenced broker that a reassignment needs.
	fencedTimeout = 30 * time.Second
	// stalledWarning is how long a batch may make no progress before a warning is printed.
	stalledWarning = 2 * time.Minute
	// stalledTimeout is how long a run waits for new replicas whose size doesn't change at all.
	stalledTimeout = 10 * time.Minute
	// electionTimeout is how long a run waits for the preferred leaders to be elected.
	electionTimeout = 30 * time.Second
)

// planner returns the moves for a cluster state. The state must include partition sizes.
type planner func(*state) ([]balance.Move, error)

// snapshot returns the state of the cluster including partition sizes, cordoned brokers and spare capacity.
func (r *run) snapshot(ctx context.Context) (*state, error) {
	st, err := r.describe(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.describeLogs(ctx, st); err != nil {
		return nil, err
	}
	if err := r.describeTiers(ctx, st); err != nil {
		return nil, err
	}
	r.setSpareCapacity(st)
	return st, nil
}

// execute waits for the ongoing reassignments in st, then executes the moves. If some moves could not be executed as
// planned, it continues with a new plan. It returns how many partitions it has changed.
func (r *run) execute(ctx context.Context, st *state, moves []balance.Move, plan planner) (changed int, err error) {
	resumed := slices.DeleteFunc(slices.Collect(maps.Values(st.moving)), func(m balance.Move) bool {
		return !r.selected(m.Topic)
	})
	r.total = r.copied + bytesToCopy(resumed) + bytesToCopy(moves)
	planHolds := true
	if len(resumed) > 0 {
		r.printf("Waiting for %s in progress.\n", text.Counted(len(resumed), "reassignment"))
		if err := r.throttle(ctx, resumed); err != nil {
			return 0, err
		}
		if planHolds, err = r.awaitOngoing(ctx, resumed); err != nil {
			return 0, err
		}
	}
	for range maxPlans {
		if planHolds {
			moved, err := r.executePlan(ctx, moves)
			changed += moved
			if err != nil {
				return changed, err
			}
			if moved == len(moves) {
				return changed, r.removeThrottles(ctx)
			}
		}
		r.printf("The cluster has changed in the meantime. Planning again.\n")
		if st, err = r.snapshot(ctx); err != nil {
			return changed, err
		}
		if moves, err = plan(st); err != nil {
			return changed, err
		}
		r.total = r.copied + bytesToCopy(moves)
		if planHolds, err = r.awaitOngoing(ctx, slices.Collect(maps.Values(st.moving))); err != nil {
			return changed, err
		}
	}
	return changed, fmt.Errorf("gave up after several plans because another client keeps reassigning partitions. When "+
		"it has finished, %w", errRunAgain)
}

// awaitOngoing waits for reassignments that were already in progress when a plan was made. It reports whether they all
// reached their targets, as the plan assumes. They don't if somebody cancels or replaces them.
func (r *run) awaitOngoing(ctx context.Context, ongoing []balance.Move) (completed bool, err error) {
	if err := r.await(ctx, ongoing); err != nil {
		return false, err
	}
	st, err := r.describe(ctx)
	if err != nil {
		return false, err
	}
	return !slices.ContainsFunc(ongoing, func(m balance.Move) bool {
		return r.selected(m.Topic) && !slices.Equal(st.details[idOf(m.Partition)].replicas, m.To)
	}), nil
}

// executePlan executes the moves in batches, and returns the number of partitions that reached their target assignment.
func (r *run) executePlan(ctx context.Context, moves []balance.Move) (moved int, err error) {
	for rest := moves; len(rest) > 0; {
		var batch []balance.Move
		batch, rest = nextBatch(rest)
		st, err := r.describe(ctx)
		if err != nil {
			return moved, err
		}
		if st.logs, err = r.describeTargets(ctx, st, batch); err != nil {
			return moved, err
		}
		full := r.overfilled(st.logs, batch)
		batch = slices.DeleteFunc(slices.Clone(batch), func(m balance.Move) bool { return !st.allows(m, full) })
		if len(batch) == 0 {
			continue
		}
		if err := r.throttle(ctx, batch); err != nil {
			return moved, err
		}
		rejected, err := r.reassign(ctx, batch)
		if err != nil {
			return moved, err
		}
		if err := r.await(ctx, batch); err != nil {
			return moved, err
		}
		if st, err = r.describe(ctx); err != nil {
			return moved, err
		}
		var elect []partitionID
		for _, m := range batch {
			if err := rejected[idOf(m.Partition)]; err != nil {
				return moved, fmt.Errorf("cannot reassign %s: %w", idOf(m.Partition), err)
			}
			// The replicas differ from the target if the reassignment was canceled.
			if d := st.details[idOf(m.Partition)]; slices.Equal(d.replicas, m.To) {
				moved++
				if d.leader != m.To[0] {
					elect = append(elect, idOf(m.Partition))
				}
			}
		}
		if err := r.electPreferred(ctx, elect); err != nil {
			return moved, err
		}
		r.printf("Reassigned %d of %s (%s of %s copied).\n", moved, text.Counted(len(moves), "partition"),
			progress.Bytes(r.copied), progress.Bytes(r.total))
	}
	return moved, nil
}

func nextBatch(moves []balance.Move) (batch, rest []balance.Move) {
	copies, bytes := 0, int64(0)
	for i, m := range moves {
		copies += min(len(m.Added()), 1)
		bytes += m.BytesToCopy()
		if i > 0 && (i == maxBatchMoves || copies > maxBatchPartitions || bytes > maxBatchBytes) {
			return moves[:i], moves[i:]
		}
	}
	return moves, nil
}

// describeTargets describes the log directories of the running brokers to which the moves add replicas. After an error,
// the result still has the brokers that responded.
func (r *run) describeTargets(ctx context.Context, st *state, moves []balance.Move) (map[int32]brokerLogs, error) {
	all := map[int32]brokerLogs{}
	var first error
	for broker := range byTarget(moves) {
		if !st.registered(broker) || slices.Contains(st.fenced, broker) {
			continue
		}
		logs, err := r.describeLogDirs(ctx, broker)
		if err == nil {
			all[broker] = logs
		}
		first = cmp.Or(first, err)
	}
	return all, first
}

// allows reports whether a move is still valid: its partition's assignment hasn't changed since the plan was made, and
// the brokers that get new replicas are available and not among the full ones.
func (st *state) allows(m balance.Move, full []int32) bool {
	_, moving := st.moving[idOf(m.Partition)]
	return !moving && slices.Equal(st.details[idOf(m.Partition)].replicas, m.Replicas) &&
		!slices.ContainsFunc(m.Added(), func(id int32) bool {
			return !st.registered(id) || slices.Contains(st.fenced, id) || st.logs[id].cordoned || slices.Contains(full, id)
		})
}

// await waits until none of the batch's partitions is being reassigned.
func (r *run) await(ctx context.Context, batch []balance.Move) error {
	var fencedFor, stalledFor, unchangedFor time.Duration
	var mostCopied, lastStored int64
	for {
		st := &state{moving: map[partitionID]balance.Move{}}
		if err := r.describeBrokers(ctx, st); err != nil {
			return err
		}
		if err := r.listReassignments(ctx, st); err != nil {
			return err
		}
		left := slices.DeleteFunc(slices.Clone(batch), func(m balance.Move) bool {
			_, moving := st.moving[idOf(m.Partition)]
			return !moving || !r.selected(m.Topic)
		})
		if len(left) == 0 {
			r.copied += bytesToCopy(batch)
			r.Meter.Set(r.copied, r.total)
			return nil
		}
		blocking := blockingBrokers(st, left)
		fencedFor += pollInterval
		if len(blocking) == 0 {
			fencedFor = 0
		} else if fencedFor > fencedTimeout {
			return fmt.Errorf("%s cannot complete while brokers %v are down. Start or decommission them, then %w",
				text.Counted(len(left), "reassignment"), blocking, errRunAgain)
		}
		// A target that doesn't respond counts as having copied nothing. It is about to be fenced, or will respond again.
		logs, _ := r.describeTargets(ctx, st, left)
		if full := r.overfilled(logs, left); len(full) > 0 {
			return r.cancelMovesTo(ctx, full, left)
		}
		if full, moves := r.overfilledDirs(logs, left); len(full) > 0 {
			return r.cancelMovesToDirs(ctx, full, moves)
		}
		stored, missing := copyProgress(logs, left)
		unchangedFor += pollInterval
		if stored != lastStored {
			lastStored = stored
			unchangedFor = 0
		} else if unchangedFor > stalledTimeout {
			return fmt.Errorf("nothing has been copied for %v, and %s such as that of %s cannot complete. Check the logs and "+
				"the disks of brokers %v, then %w", stalledTimeout, text.Counted(len(left), "reassignment"),
				idOf(left[0].Partition), slices.Sorted(maps.Keys(byTarget(left))), errRunAgain)
		}
		copied := bytesToCopy(batch) - missing
		stalledFor += pollInterval
		if copied > mostCopied {
			mostCopied, stalledFor = copied, 0
		} else if stalledFor == stalledWarning {
			r.printf("Still waiting for %s, such as %s. If producers write faster than the throttle rate, run the "+
				"command again with a higher --throttle.\n", text.Counted(len(left), "partition"), idOf(left[0].Partition))
		}
		r.Meter.Set(r.copied+copied, r.total)
		if !r.sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// blockingBrokers returns the brokers that block a move by being down. A move is blocked if any of its target brokers
// is down, or if all of its source brokers are down.
func blockingBrokers(st *state, moves []balance.Move) (ids []int32) {
	up := func(id int32) bool { return st.registered(id) && !slices.Contains(st.fenced, id) }
	for _, m := range moves {
		needed := m.To
		if !slices.ContainsFunc(m.Replicas, up) {
			needed = slices.Concat(m.To, m.Replicas)
		}
		ids = append(ids, slices.DeleteFunc(slices.Clone(needed), up)...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// copyProgress returns the total size of the new replicas, and estimates how many bytes they still have to copy.
func copyProgress(logs map[int32]brokerLogs, moves []balance.Move) (stored, missing int64) {
	for _, m := range moves {
		for _, broker := range m.Added() {
			stored += logs[broker].sizes[idOf(m.Partition)]
			missing += logs[broker].bytesMissing(m)
		}
	}
	return stored, missing
}

// byTarget returns the partitions of the new replicas, grouped by target broker.
func byTarget(moves []balance.Move) map[int32][]partitionID {
	targets := map[int32][]partitionID{}
	for _, m := range moves {
		for _, broker := range m.Added() {
			targets[broker] = append(targets[broker], idOf(m.Partition))
		}
	}
	return targets
}

func bytesToCopy(moves []balance.Move) (bytes int64) {
	for _, m := range moves {
		bytes += m.BytesToCopy()
	}
	return bytes
}

func (st *state) notLedByPreferred() (ids []partitionID) {
	for _, p := range st.partitions {
		if len(p.Replicas) > 0 && st.details[idOf(p)].leader != p.Replicas[0] {
			ids = append(ids, idOf(p))
		}
	}
	return ids
}

// electLeaders runs preferred leader elections until every partition is led by its preferred replica. It skips
// partitions whose preferred replica is on an unavailable broker.
func (r *run) electLeaders(ctx context.Context, st *state) (err error) {
	available := map[int32]bool{}
	for _, b := range st.brokers {
		available[b.ID] = !b.Unavailable
	}
	for waited := time.Duration(0); ; waited += pollInterval {
		pending := slices.DeleteFunc(st.notLedByPreferred(), func(id partitionID) bool {
			return !available[st.details[id].replicas[0]]
		})
		switch {
		case len(pending) == 0:
			return nil
		case waited > electionTimeout:
			return fmt.Errorf("preferred leader election timed out for %s, such as %s. Wait until the "+
				"preferred replicas are in sync, then %w", text.Counted(len(pending), "partition"), pending[0], errRunAgain)
		case waited > 0 && !r.sleep(ctx, pollInterval):
			return ctx.Err()
		}
		if err := r.electPreferred(ctx, pending); err != nil {
			return err
		}
		if st, err = r.describe(ctx); err != nil {
			return err
		}
	}
}
