package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/storage"
)

// Peer is another replica that is in sync, and therefore has every committed batch.
type Peer struct {
	// Name identifies the replica in messages, as in "broker 2".
	Name string
	// Fingerprints and FingerprintSum are like the methods of storage.Log.
	Fingerprints, FingerprintSum func(ctx context.Context, wanted storage.OffsetRange) (storage.Fingerprints, error)
}

// DisputeError means that a replica differs from a peer, and that no other peer decides which one is right.
type DisputeError struct {
	Offsets storage.OffsetRange
	Peer    string
}

func (e *DisputeError) Error() string {
	return e.Peer + " has other records there, and no third replica decides which are right"
}

// Comparison compares an in-sync replica with its peers. It has no goroutine and no clock.
type Comparison struct {
	Log       *storage.Log
	Peers     []Peer
	NowMillis int64
	// Throttle, if set, is called for each part of the log. It may block, and an error from it ends the comparison.
	Throttle func(part storage.Fingerprints) error
}

// Run compares committed offsets, and reports whether it has turned any into damage (storage.Log.Reject).
func (c Comparison) Run(ctx context.Context, offsets storage.OffsetRange) (rejected bool, err error) {
	for len(c.Peers) > 0 && !offsets.Empty() {
		own, err := c.Log.FingerprintSum(offsets)
		if err != nil || !own.Covers.Overlaps(offsets) {
			return rejected, err
		}
		if c.Throttle != nil {
			if err := c.Throttle(own); err != nil {
				return rejected, err
			}
		}
		if c.hasSameSum(ctx, c.Peers[0], own) {
			offsets.Start = own.Covers.End
			continue
		}
		if own, err = c.Log.Fingerprints(offsets); err != nil || !own.Covers.Overlaps(offsets) {
			return rejected, err
		}
		wrong, found, err := c.vote(ctx, own)
		if found {
			rejected = true
			err = c.Log.Reject(wrong, c.NowMillis)
		}
		if err != nil {
			return rejected, err
		}
		offsets.Start = own.Covers.End
	}
	return rejected, nil
}

// hasSameSum reports whether a peer is known to have exactly the same batches. That is the usual case, and sending the
// lists for it would cost more than reading the logs.
func (c Comparison) hasSameSum(ctx context.Context, peer Peer, own storage.Fingerprints) bool {
	sum := uint64(0)
	for wanted := own.Covers; !wanted.Empty(); {
		other, err := peer.FingerprintSum(ctx, wanted)
		if err != nil || other.Covers.Start != wanted.Start || !other.Covers.Overlaps(wanted) {
			return false
		}
		// Only the manifest has this bound, so a replica that has lost it learns the bound again here.
		c.Log.InheritRemovedDeletions(other.DeletionsRemovedBelow)
		sum += other.Sum
		wanted.Start = other.Covers.End
	}
	return sum == own.Sum
}

// vote asks one peer after the other, until one confirms this part of the log. If none does, it returns the batch that
// they have outvoted, if any.
func (c Comparison) vote(
	ctx context.Context, own storage.Fingerprints,
) (wrong storage.Fingerprint, found bool, err error) {
	var against []contradiction
	var dispute, failure error
	for _, peer := range c.Peers {
		switch v, err := askPeer(ctx, peer, own); {
		case err != nil:
			failure = fmt.Errorf("it couldn't be compared with %s: %w", peer.Name, err)
		case v.contradiction != nil:
			against = append(against, *v.contradiction)
			dispute = &DisputeError{Offsets: v.contradiction.own.Offsets, Peer: peer.Name}
		case v.complete:
			return wrong, false, nil
		}
	}
	wrong, found = outvoted(against)
	if found && !slices.ContainsFunc(against, c.mayBeStaleTail) {
		return wrong, true, nil
	}
	return wrong, false, cmp.Or(dispute, failure)
}

// mayBeStaleTail reports whether a peer has other records of an older epoch in place of a batch whose epoch is as this
// log recorded it. They may be a tail that the peer had truncated, and that an older file has brought back. A replica
// that has copied them from there is no second witness.
func (c Comparison) mayBeStaleTail(a contradiction) bool {
	return a.other.LeaderEpoch < a.own.LeaderEpoch && a.other.CRC != a.own.CRC &&
		c.Log.EpochOf(a.own.Offsets.Start) == a.own.LeaderEpoch
}

// verdict is what one peer says about part of a log.
type verdict struct {
	contradiction *contradiction
	// complete is false if the peer lacks some of the offsets, because of damage or retention.
	complete bool
}

func askPeer(ctx context.Context, peer Peer, own storage.Fingerprints) (verdict, error) {
	complete := true
	for wanted := own.Covers; !wanted.Empty(); {
		other, err := peer.Fingerprints(ctx, wanted)
		if err != nil || !other.Covers.Overlaps(wanted) {
			return verdict{}, err
		}
		if c, found := firstContradiction(own, other); found {
			if other.RewindID != own.RewindID { // one replica of a mirror has yet to remove what the source has lost
				return verdict{}, nil
			}
			return verdict{contradiction: &c}, nil
		}
		complete = complete && other.Covers.Start == wanted.Start
		wanted.Start = other.Covers.End
	}
	return verdict{complete: complete}, nil
}

func isDispute(err error) bool {
	_, ok := errors.AsType[*DisputeError](err)
	return ok
}
