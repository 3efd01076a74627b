package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// commitTxnOffsets writes offsets that take effect once their transaction commits (rule OFFS-12 in kafka-rules.md).
// verified is the producer's state in the shard's log when the transaction coordinator was asked to verify the
// transaction (KIP-890). It is nil if no verification was required. done receives one error code per partition, in the
// same order as the partitions.
func (s *Shard) commitTxnOffsets(out *coord.Output, r *kmsg.TxnOffsetCommitRequest, partitions []partitionCommit,
	verified *storage.TxnPoint, done func(codes []int16)) {
	result := commitCodes{codes: make([]int16, len(partitions)), done: done}
	if invalid := s.validateTxnCommit(r, partitions); invalid != nil {
		result.reject(out, invalid.Code)
		return
	}

	options := offsetOptions{expireWall: groupRetention, hasLeaderEpoch: r.Version >= 2}
	records := s.offsetRecords(out, r.Group, partitions, result.codes, options)
	if len(records) == 0 {
		result.onWriteDone(out, nil)
		return
	}
	out.Write(coord.Write{
		Records:     records,
		Transaction: &coord.Transaction{ProducerID: r.ProducerID, Epoch: r.ProducerEpoch, Verified: verified},
		Appended:    s.scheduleCleanup,
		Done:        result.onWriteDone,
	})
}

// validateTxnCommit checks whether the client may commit in a transaction (TXN-28).
func (s *Shard) validateTxnCommit(r *kmsg.TxnOffsetCommitRequest, partitions []partitionCommit) *kerr.Error {
	if g := s.modernGroup(r.Group); g != nil {
		return s.checkModern(g, partitions, modern.Commit{
			MemberID: r.MemberID, InstanceID: r.InstanceID, Epoch: r.Generation, Version: r.Version, Transactional: true,
		})
	}
	g := s.groups[r.Group]
	if g == nil {
		return s.checkCommitWithoutGroup(r.Generation, r.Version >= txnCommitByID)
	}

	hasGeneration := r.Generation >= 0
	if !hasGeneration && g.state == empty {
		return nil
	}
	if !hasGeneration && r.MemberID == "" && r.InstanceID == nil {
		return nil // producers that predate KIP-447 don't send these fields, so there is nothing to validate
	}

	if _, invalid := g.validate(r.MemberID, r.InstanceID); invalid != nil {
		return invalid
	}
	if r.Generation != g.generation {
		return kerr.IllegalGeneration
	}
	return nil
}

// endTxnOffsets writes a transaction marker to the shard's log. The transaction's offsets then take effect, or are
// dropped if it was aborted (TXN-29). done is called once the marker is committed.
func (s *Shard) endTxnOffsets(out *coord.Output, m coord.Marker, done func(error)) {
	out.Write(coord.Write{Marker: &m, Done: func(out *coord.Output, err error) { out.Reply(func() { done(err) }) }})
}
