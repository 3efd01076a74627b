package scrub

import (
	"context"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/storage"
)

// ErrNoCopy means that every other copy has responded, and that none has the records.
var ErrNoCopy = errors.New("no other copy has these records")

// errDeferred means that another copy has the records, but that there is no space for them.
var errDeferred = errors.New("the repair is deferred, because it would fill the disk")

// errGapUnconfirmed means that a copy has an ordinary gap at damaged offsets, which counts only once it is in sync.
var errGapUnconfirmed = errors.New("it has a gap at these offsets that may be from compaction, but it is not in sync")

// Attempt is one attempt to repair a log. It has no goroutine and no clock.
type Attempt struct {
	Log       *storage.Log
	Sources   []Source
	NowMillis int64
	// Deferred ends the attempt before it writes records from another copy.
	Deferred bool
	// Throttle is storage.RepairRequest.Throttle.
	Throttle func(bytes int) error
}

// Run tries each copy in turn, until the log needs no repair. It returns why damage is left.
func (a Attempt) Run(ctx context.Context) error {
	if len(a.Log.Integrity().Unresolved()) == 0 {
		err := a.Log.Repair(storage.RepairRequest{NowMillis: a.NowMillis, Throttle: a.Throttle})
		if err != nil || !a.Log.Integrity().NeedsRepair() {
			return err
		}
	}
	var failure error
	for _, source := range a.Sources {
		switch err := a.repairFrom(ctx, source); {
		case !a.Log.Integrity().NeedsRepair():
			return nil
		case errors.Is(err, errDeferred):
			return errDeferred
		case err != nil:
			failure = sourceError(source, err)
		}
	}
	if failure != nil {
		return failure
	}
	if err := a.adoptGaps(ctx); err != nil || !a.Log.Integrity().NeedsRepair() {
		return err
	}
	return ErrNoCopy
}

// repairFrom repairs the log from one copy. If that turns out to be compacted, its gaps count in a second attempt.
func (a Attempt) repairFrom(ctx context.Context, source Source) error {
	compactedBelow := int64(0)
	request := storage.RepairRequest{NowMillis: a.NowMillis, Throttle: a.Throttle, InSync: source.InSync}
	request.Fetch = func(wanted storage.OffsetRange) (storage.IntactRecords, error) {
		found, err := source.Read(ctx, wanted)
		if a.Deferred && len(found.Records) > 0 {
			return storage.IntactRecords{}, errDeferred
		}
		compactedBelow = max(compactedBelow, found.CompactedBelow)
		return found, err
	}
	err := a.Log.Repair(request)
	left := a.Log.Integrity().Damaged()
	if err != nil || !source.InSync || len(left) == 0 || left[0].Start >= compactedBelow {
		return err
	}
	request.CompactedBelow = compactedBelow
	return a.Log.Repair(request)
}

// adoptGaps settles the damage for which no copy has records, and at which an in-sync copy has an ordinary gap. Such
// gaps remain when a topic stops being compacted, and a replica that has copied them can't tell where they came from.
func (a Attempt) adoptGaps(ctx context.Context) error {
	for _, source := range a.Sources {
		if !source.InSync {
			continue
		}
		gaps, err := ordinaryGaps(ctx, source, a.Log.Integrity().UnresolvedHoles())
		if err != nil {
			return err
		}
		if len(gaps) == 0 {
			continue
		}
		if err := a.Log.GiveUp(gaps, a.NowMillis); err != nil {
			return err
		}
	}
	return nil
}

// Lost returns the offsets that a leader records as lost after Run has returned ErrNoCopy. asked is the log's damage
// from before Run: the copies weren't asked for what was found later.
//
// Offsets at which an out-of-sync copy has an ordinary gap aren't lost, because compaction may have left no record
// there. That copy may have diverged, so its gap can't be adopted either. The offsets stay damaged until it is in sync,
// and the error says so. The other offsets are returned even then: the copy may have to skip them to catch up.
func (a Attempt) Lost(ctx context.Context, asked storage.OffsetSet) (lost storage.OffsetSet, undecided error) {
	absent, _ := a.Log.Integrity().Absent()
	lost = absent.Intersect(asked)
	for _, source := range a.Sources {
		if source.InSync {
			continue
		}
		gaps, err := ordinaryGaps(ctx, source, lost)
		if err != nil {
			return nil, err
		}
		if len(gaps) > 0 {
			lost = lost.Minus(gaps)
			undecided = sourceError(source, errGapUnconfirmed)
		}
	}
	return lost, undecided
}

// ordinaryGaps returns where, among the offsets, a copy has neither records nor damage.
func ordinaryGaps(ctx context.Context, source Source, offsets storage.OffsetSet) (storage.OffsetSet, error) {
	var gaps storage.OffsetSet
	for _, wanted := range offsets {
		// A read ends at the copy's own damage, and another gap may follow that.
		for !wanted.Empty() {
			found, err := source.Read(ctx, wanted)
			if err != nil {
				return nil, sourceError(source, err)
			}
			if len(found.Records) > 0 || !found.Covers.Overlaps(wanted) {
				break
			}
			gaps.Add(found.Covers)
			wanted.Start = found.Covers.End
		}
	}
	return gaps, nil
}

func sourceError(source Source, err error) error { return fmt.Errorf("%s: %w", source.Name, err) }
