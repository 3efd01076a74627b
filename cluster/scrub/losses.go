package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/storage"
)

// What happens to damage that can't be repaired:
//
//	the records are   the other copies     without an operator        with Step.AcceptLoss
//	absent            don't have them      the leader records a loss  it is acknowledged
//	corrupt           don't have them      consumers wait             an acknowledged loss is recorded
//	either            don't all respond    consumers wait             a loss is recorded
//	absent            have a gap there     consumers wait             a loss is recorded
//
// The last row lasts only until a copy with the gap is in sync. Then the gap repairs the damage (Attempt.Lost).
//
// Consumers skip a recorded loss. Only an acknowledged one changes files: each replica turns it into an ordinary gap.
// restored.go says when a loss is over.

// LossChange changes the recorded losses of a partition.
type LossChange struct{ Remove, Add []storage.Loss }

// AcceptLossCommand is followed by the names of partitions.
const AcceptLossCommand = "kbroker cluster scrub --accept-loss "

// recordedRanges returns the range of each acknowledged, or each unacknowledged, loss. They aren't merged into a set,
// because the metadata identifies a loss by its range.
func recordedRanges(l *storage.Log, acknowledged bool) (ranges []storage.OffsetRange) {
	for _, loss := range l.Integrity().Losses() {
		if loss.Acknowledged == acknowledged {
			ranges = append(ranges, loss.OffsetRange)
		}
	}
	return ranges
}

// continueWithout acts on the damage of which all copies have just confirmed that they can't repair it. It returns
// why damage is left.
func (s *Scrubber) continueWithout(ctx context.Context, r Replica, attempt Attempt, asked storage.OffsetSet) error {
	l := attempt.Log
	lost, undecided := attempt.Lost(ctx, asked)
	if len(lost) > 0 && r.Serving() == nil && !s.cfg.StopsOnLoss() {
		if err := s.recordLoss(ctx, r, l, lost); err != nil {
			return fmt.Errorf("%w, and the loss can't be recorded: %w", ErrNoCopy, err)
		}
	}
	acknowledged := storage.OffsetSetOf(recordedRanges(l, true)...)
	if err := s.giveUp(r, l, asked.Intersect(acknowledged)); err != nil || !l.Integrity().NeedsRepair() {
		return err
	}
	return cmp.Or(undecided, ErrNoCopy)
}

func (s *Scrubber) recordLoss(ctx context.Context, r Replica, l *storage.Log, offsets storage.OffsetSet) error {
	if err := s.cfg.ChangeLosses(ctx, r, LossChange{Add: l.DescribeLosses(offsets, false)}); err != nil {
		return err
	}
	name := r.Name().String()
	s.cfg.Logger.Warn("records are lost, and consumers skip them", "partition", name, "offsets", fmt.Sprint(offsets),
		"remedy", LossRemedy(name))
	return nil
}

// giveUp turns the damage within the offsets into an ordinary gap.
func (s *Scrubber) giveUp(r Replica, l *storage.Log, offsets storage.OffsetSet) error {
	if offsets = offsets.Intersect(l.Integrity().Damaged()); len(offsets) == 0 {
		return nil
	}
	if err := l.GiveUp(offsets, s.cfg.NowMillis()); err != nil {
		return err
	}
	r.LossAccepted(offsets[0].Start)
	s.reportGivenUp(r, offsets)
	return nil
}

func (s *Scrubber) reportGivenUp(r Replica, offsets storage.OffsetSet) {
	name := r.Name().String()
	s.cfg.Logger.Info("the loss of records is acknowledged", "partition", name, "offsets", fmt.Sprint(offsets))
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.passes {
		p.progress.Lost = appendListed(p.progress.Lost, Damage{Partition: name, Offsets: listedRanges(offsets)})
	}
}

// acceptLoss applies Step.AcceptLoss to one replica.
func (s *Scrubber) acceptLoss(ctx context.Context, r Replica, l *storage.Log) error {
	asked := l.Integrity().Damaged()
	failure := s.repair(ctx, r, l)
	s.repairMu.Lock()
	defer s.repairMu.Unlock()
	defer r.DamageChanged()
	holes := l.Integrity().UnresolvedHoles().Intersect(asked)
	leads := r.Serving() == nil
	if failure != nil && !errors.Is(failure, ErrNoCopy) {
		if !leads || len(holes) == 0 || errors.Is(failure, errDeferred) {
			return nil
		}
		return s.recordLoss(ctx, r, l, holes)
	}
	unacknowledged := recordedRanges(l, false)
	lost := slices.Concat(unacknowledged, holes)
	if len(lost) == 0 {
		return nil
	}
	alreadyLost := storage.OffsetSetOf(unacknowledged...)
	gaps := alreadyLost.Minus(l.Integrity().Damaged())
	if err := s.confirmNoCopy(ctx, r, gaps); err != nil {
		return err
	}
	// Under an older controller, the gap itself is the only record.
	err := s.cfg.ChangeLosses(ctx, r, LossChange{Add: l.DescribeLosses(lost, true)})
	if err != nil && !errors.Is(err, ErrUnsupported) {
		return err
	}
	if len(gaps) > 0 {
		s.reportGivenUp(r, gaps)
	}
	return errors.Join(s.giveUp(r, l, alreadyLost), s.giveUp(r, l, holes))
}

// confirmNoCopy returns an error unless every other copy responds without records at the offsets. A replica that has
// copied a gap from its leader isn't damaged, so no repair has asked for them.
func (s *Scrubber) confirmNoCopy(ctx context.Context, r Replica, offsets storage.OffsetSet) error {
	for _, source := range s.cfg.Sources(r) {
		for _, wanted := range offsets {
			found, err := source.Read(ctx, wanted)
			if err != nil {
				return sourceError(source, err)
			}
			if hasRecords(found) {
				return fmt.Errorf("%s has records at the offsets %v", source.Name, wanted)
			}
		}
	}
	return nil
}
