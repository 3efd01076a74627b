package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

var errDifferentRecords = errors.New("the object and the local log have different records")

const differenceAdvice = "Compare them with kbroker log dump. If the local log is wrong, stop the broker and move " +
	"that segment away. If the object is wrong, move it away and run kbroker tier accept-loss"

// verifyLocal adds what is wrong with some offsets of a log to its damage.
func (e *env) verifyLocal(l *storage.Log, offsets storage.OffsetRange) error {
	return l.Verify(storage.VerifyRequest{NowMillis: e.cfg.Clock.NowMillis(), VerifiedBeforeMillis: math.MaxInt64,
		Within: offsets})
}

// checkSegment verifies the segment and compares it with the other replicas, which will delete theirs once it is
// uploaded. The batches' checksums aren't enough, because they cover neither offsets nor epochs.
func (u *upload) checkSegment(ctx context.Context) error {
	l := u.leader.Log
	if err := u.checkDamage(); err != nil {
		return err
	}
	offsets := storage.OffsetRange{Start: u.base, End: u.segment.End}
	err := u.up.verifyLocal(l, offsets)
	if err == nil && u.up.cfg.Dispute != nil {
		err = u.up.cfg.Dispute(ctx, u.p, offsets)
	}
	return cmp.Or(err, u.checkDamage())
}

// indexMatches reports whether an object exists, and its index has the checksums of this replica's batches. It skips
// the blocks that start below the local log.
func (ck *checker) indexMatches(ctx context.Context, p *replica.Partition, k metadata.RemoteKey) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	footer, err := object.ReadFooter(ctx, ck.cfg.Store, keyOf(ck.node.Image().RemoteStoreID(), k), k.Segment)
	if err != nil || footer.Bytes != k.Segment.Bytes {
		return false
	}
	l := p.OpenedLog()
	for sum := range footer.Sums() {
		if sum.Offsets.Start >= l.LogStartOffset() && !hasBlock(l, sum) {
			return false
		}
	}
	return true
}

// compareWithLocal checks an object's batches against this replica's. The object may come from a bad replica, or have
// no label that binds it to its name. A difference doesn't count as corruption, because the local copy may be the wrong
// one and must not replace the object. p is nil if this broker has no replica.
func (ck *checker) compareWithLocal(p *replica.Partition, k metadata.RemoteKey, batches []byte) error {
	if p == nil || !isOpenTiered(p) {
		return nil
	}
	wanted := storage.OffsetRange{Start: k.Segment.Base, End: min(k.Segment.End, p.CopiedEnd())}
	for !wanted.Empty() {
		local, err := p.OpenedLog().Fingerprints(wanted)
		if err != nil || local.Covers.End <= max(wanted.Start, local.Covers.Start) {
			return nil //nolint:nilerr // a local copy that can't be read is no evidence against the object
		}
		if batches, err = matchBatches(batches, local.Batches); err != nil {
			_ = ck.verifyLocal(p.OpenedLog(), local.Covers) // the next attempt skips local damage
			return err
		}
		wanted.Start = local.Covers.End
	}
	return nil
}

// matchBatches compares stored batches with local ones, and returns the stored batches that later ones may match. It
// ignores what compaction or another leader epoch explains.
func matchBatches(stored []byte, local storage.FingerprintList) (rest []byte, _ error) {
	for len(stored) > 0 && len(local) > 0 {
		h, err := batch.ParseHeader(stored)
		if err != nil {
			return nil, err
		}
		_, rewritten := h.DeleteHorizonMillis()
		whole := !rewritten && h.NumRecords == h.LastOffsetDelta+1
		switch l := local[0]; {
		case h.NextOffset() <= l.Offsets.Start:
			stored = stored[min(h.Size(), len(stored)):]
		case h.BaseOffset < l.Offsets.End && whole && l.Whole && h.LeaderEpoch == l.LeaderEpoch && h.CRC != l.CRC:
			return nil, fmt.Errorf("%w at offset %d, so both are kept. %s", errDifferentRecords, l.Offsets.Start,
				differenceAdvice)
		default:
			local = local[1:]
		}
	}
	return stored, nil
}
