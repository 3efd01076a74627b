package reassign

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/reassign/balance"
)

// A broker above the soft limit of its disk budget deletes unexpired records, and one with a full disk rejects
// producers. Capacity is therefore checked for each plan, before each batch and while a batch is copied, because
// producers keep writing.

const (
	// A file system keeps min(size/diskReserveDivisor, maxDiskReserve) bytes free.
	diskReserveDivisor = 20
	maxDiskReserve     = 1 << 30
	// budgetReservePercent is the part of a disk budget that is kept for indexes, which partition sizes don't include.
	budgetReservePercent = 2
)

// ErrNoCapacity is wrapped by the error of a run that needs more disk space than the brokers have. Its text is the
// remedy.
var ErrNoCapacity = errors.New("add a broker, enlarge the disks or --disk-budget, or lower the retention of topics")

func noCapacity(cause error) error { return fmt.Errorf("%w; %w", cause, ErrNoCapacity) }

// spareBytes returns how many more bytes a broker can store, or nil if it reports no limit. The response must list all
// of the broker's partitions.
func spareBytes(resp *kmsg.DescribeLogDirsResponse) *int64 {
	var used, free int64
	// Directories that report the same size and free space are on the same file system, which must count only once.
	fileSystems := map[[2]int64]bool{}
	for _, dir := range resp.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				used += p.Size
			}
		}
		fileSystem := [2]int64{dir.TotalBytes, dir.UsableBytes}
		if dir.ErrorCode != 0 || dir.IsCordoned || dir.TotalBytes <= 0 || dir.UsableBytes < 0 || fileSystems[fileSystem] {
			continue
		}
		fileSystems[fileSystem] = true
		free += dir.UsableBytes - min(dir.TotalBytes/diskReserveDivisor, maxDiskReserve)
	}
	var limits []int64
	if len(fileSystems) > 0 {
		limits = append(limits, free)
	}
	if budget := interbroker.DiskLimit(resp); budget > 0 {
		limits = append(limits, budget-budget/100*budgetReservePercent-used)
	}
	if len(limits) == 0 {
		return nil
	}
	return new(slices.Min(limits))
}

// bytesMissing estimates how many bytes this broker's new replica of a moving partition still has to copy.
func (l brokerLogs) bytesMissing(m balance.Move) int64 {
	return max(m.NewReplicaBytes()-l.sizes[idOf(m.Partition)], 0)
}

// spareAfter returns the capacity that a broker has left once the moves have completed, or nil if no limit is known.
func (r *run) spareAfter(broker int32, logs brokerLogs, moves []balance.Move) *int64 {
	if logs.spare == nil {
		return nil
	}
	spare := *logs.spare + r.tiered[broker]
	for _, m := range moves {
		if slices.Contains(m.Added(), broker) {
			spare -= logs.bytesMissing(m)
		}
	}
	return &spare
}

// setSpareCapacity sets the capacity that a plan may use on each broker.
func (r *run) setSpareCapacity(st *state) {
	r.tiered = map[int32]int64{}
	for _, p := range st.partitions {
		for _, id := range p.Replicas {
			// A replica's size may be less than the partition's, and only what exceeds the part that isn't tiered is certain
			// to be tiered.
			r.tiered[id] += max(st.logs[id].sizes[idOf(p)]-p.NewReplicaBytes(), 0)
		}
	}
	ongoing := slices.Collect(maps.Values(st.moving))
	for i, b := range st.brokers {
		st.brokers[i].Spare = r.spareAfter(b.ID, st.logs[b.ID], ongoing)
	}
}

// tooSmallFor returns the brokers whose spare capacity is not enough for a plan.
func (st *state) tooSmallFor(plan []balance.Move) (ids []int32) {
	incoming := map[int32]int64{}
	for _, m := range plan {
		for _, id := range m.Added() {
			incoming[id] += m.NewReplicaBytes()
		}
	}
	for _, b := range st.brokers {
		if bytes, isTarget := incoming[b.ID]; isTarget && !b.Fits(bytes) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// overfilled returns the brokers that the moves would fill beyond their capacity. logs describes the moves' targets.
func (r *run) overfilled(logs map[int32]brokerLogs, moves []balance.Move) (ids []int32) {
	for _, id := range slices.Sorted(maps.Keys(logs)) {
		if spare := r.spareAfter(id, logs[id], moves); spare != nil && *spare < 0 {
			ids = append(ids, id)
		}
	}
	return ids
}

// cancelMovesTo cancels the moves that add replicas to the full brokers, and returns the error that ends the run. The
// partitions return to their original replicas, which still have all records.
func (r *run) cancelMovesTo(ctx context.Context, full []int32, moves []balance.Move) error {
	var cancellations []balance.Move
	for _, m := range moves {
		if slices.ContainsFunc(m.Added(), func(id int32) bool { return slices.Contains(full, id) }) {
			cancellations = append(cancellations, balance.Move{Partition: m.Partition}) // without a target
		}
	}
	rejected, err := r.reassign(ctx, cancellations)
	for id, rejection := range rejected {
		if !errors.Is(rejection, kerr.NoReassignmentInProgress) {
			err = fmt.Errorf("%s: %w", id, rejection)
		}
	}
	if err != nil {
		return fmt.Errorf("brokers %v have run out of capacity, and the reassignments to them cannot be canceled: %w", full,
			err)
	}
	if err := r.removeThrottles(ctx); err != nil {
		return err
	}
	return noCapacity(fmt.Errorf("canceled %s because brokers %v have run out of capacity",
		text.Counted(len(cancellations), "reassignment"), full))
}
