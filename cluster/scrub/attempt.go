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
	if len(a.Log.Losses().Unskipped()) == 0 {
		err := a.Log.Repair(storage.RepairRequest{NowMillis: a.NowMillis, Throttle: a.Throttle})
		if err != nil || !a.Log.NeedsRepair() {
			return err
		}
	}
	var failure error
	for _, source := range a.Sources {
		switch err := a.repairFrom(ctx, source); {
		case !a.Log.NeedsRepair():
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
	if err := a.adoptGaps(ctx); err != nil || !a.Log.NeedsRepair() {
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
	if left := a.Log.Damaged(); err != nil || !source.InSync || len(left) == 0 || left[0].Start >= compactedBelow {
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
		var gaps []storage.OffsetRange
		for _, damaged := range a.Log.Unreadable() {
			found, err := source.Read(ctx, damaged)
			if err != nil {
				return sourceError(source, err)
			}
			if len(found.Records) == 0 && overlap(found.Covers, damaged) {
				gaps = append(gaps, found.Covers)
			}
		}
		if len(gaps) == 0 {
			continue
		}
		if err := a.Log.Losses().GiveUp(gaps, a.NowMillis); err != nil {
			return err
		}
	}
	return nil
}

func sourceError(source Source, err error) error { return fmt.Errorf("%s: %w", source.Name, err) }
