package reassign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/reassign/balance"
)

// A broker above the soft limit of its disk budget may delete unexpired records, and one with a full disk rejects
// producers. Capacity is therefore checked for each plan, before each batch and while a batch is copied, because
// producers keep writing. A broker chooses the data directory of a new replica itself, and by partition count, so the
// capacity of a directory can be checked only while a batch is copied.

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

// spareInDir returns how many more bytes a data directory's file system can store, if that is known.
func spareInDir(dir kmsg.DescribeLogDirsResponseDir) (spare int64, known bool) {
	if dir.ErrorCode != 0 || dir.TotalBytes <= 0 || dir.UsableBytes < 0 {
		return 0, false
	}
	return dir.UsableBytes - min(dir.TotalBytes/diskReserveDivisor, maxDiskReserve), true
}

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
		spare, known := spareInDir(dir)
		if !known || dir.IsCordoned || fileSystems[fileSystem] {
			continue
		}
		fileSystems[fileSystem] = true
		free += spare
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
	r.tieredInDir = map[logDir]int64{}
	for _, p := range st.partitions {
		for _, id := range p.Replicas {
			// A replica's size may be less than the partition's, and only what exceeds the part that isn't tiered is certain
			// to be tiered.
			tiered := max(st.logs[id].sizes[idOf(p)]-p.NewReplicaBytes(), 0)
			r.tiered[id] += tiered
			r.tieredInDir[logDir{id, st.logs[id].dirs[idOf(p)]}] += tiered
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

// logDir is a data directory of a broker.
type logDir struct {
	broker int32
	path   string
}

func (d logDir) String() string {
	return fmt.Sprintf("%s of broker %d", text.Printable(d.path), d.broker)
}

// overfilledDirs returns the data directories that cannot store the rest of the new replicas in them, and the moves
// that add those replicas.
func (r *run) overfilledDirs(logs map[int32]brokerLogs, moves []balance.Move) (full []logDir, affected []balance.Move) {
	dirsOf := func(m balance.Move) (dirs []logDir) {
		for _, id := range m.Added() {
			if path, created := logs[id].dirs[idOf(m.Partition)]; created {
				dirs = append(dirs, logDir{id, path})
			}
		}
		return dirs
	}
	missing := map[logDir]int64{}
	for _, m := range moves {
		for _, dir := range dirsOf(m) {
			missing[dir] += logs[dir.broker].bytesMissing(m)
		}
	}
	for dir, bytes := range missing {
		if spare, known := logs[dir.broker].dirSpare[dir.path]; known && bytes > spare+r.tieredInDir[dir] {
			full = append(full, dir)
		}
	}
	slices.SortFunc(full, func(a, b logDir) int {
		return cmp.Or(cmp.Compare(a.broker, b.broker), cmp.Compare(a.path, b.path))
	})

	for _, m := range moves {
		if slices.ContainsFunc(dirsOf(m), func(dir logDir) bool { return slices.Contains(full, dir) }) {
			affected = append(affected, m)
		}
	}
	return full, affected
}

// cancelMovesTo cancels the moves that add replicas to the full brokers, and returns the error that ends the run.
func (r *run) cancelMovesTo(ctx context.Context, full []int32, moves []balance.Move) error {
	moves = slices.DeleteFunc(slices.Clone(moves), func(m balance.Move) bool {
		return !slices.ContainsFunc(m.Added(), func(id int32) bool { return slices.Contains(full, id) })
	})
	reason := fmt.Sprintf("brokers %v have run out of capacity", full)
	if err := r.cancel(ctx, moves, reason); err != nil {
		return err
	}
	return noCapacity(fmt.Errorf("canceled %s because %s", text.Counted(len(moves), "reassignment"), reason))
}

// cancelMovesToDirs cancels moves that add replicas to the full directories, and returns the error that ends the run.
func (r *run) cancelMovesToDirs(ctx context.Context, full []logDir, moves []balance.Move) error {
	var names []string
	for _, dir := range full {
		names = append(names, dir.String())
	}
	reason := "there is too little free space in data directory " + strings.Join(names, " and in ")
	if err := r.cancel(ctx, moves, reason); err != nil {
		return err
	}
	return fmt.Errorf("canceled %s because %s. Add the directory to the broker's cordoned.log.dirs and run the command "+
		"again, or %w", text.Counted(len(moves), "reassignment"), reason, ErrNoCapacity)
}

// cancel cancels moves and removes their throttles. The partitions return to their original replicas, which still have
// all records.
func (r *run) cancel(ctx context.Context, moves []balance.Move, reason string) error {
	var cancellations []balance.Move
	for _, m := range moves {
		cancellations = append(cancellations, balance.Move{Partition: m.Partition}) // without a target
	}
	rejected, err := r.reassign(ctx, cancellations)
	for id, rejection := range rejected {
		if !errors.Is(rejection, kerr.NoReassignmentInProgress) {
			err = fmt.Errorf("%s: %w", id, rejection)
		}
	}
	if err != nil {
		return fmt.Errorf("%s, and the reassignments cannot be canceled: %w", reason, err)
	}
	return r.removeThrottles(ctx)
}
