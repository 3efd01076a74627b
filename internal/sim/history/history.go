// Package history checks the history that clients observed against Kafka's guarantees. It is independent of how the
// history was recorded: a simulation and a test with real processes record the same things, and the same rules check
// them.
//
// A client's values are unique in the whole history, so each value identifies its writer. Times may come from any clock
// that all clients share and that is monotonic. An operation lasts from Begin to End. It took effect at some moment in
// between, or not at all.
//
// Check returns the violations of these invariants:
//
//	Durable          an acknowledged record is at the offset in its acknowledgement
//	One value        an offset never has two values, nor a value that nobody wrote or that was rejected; a log's start
//	                 offset never decreases
//	End offset       the high watermark is above every record that was acknowledged before the request for it
//	Dedup survives   a batch that is sent again is acknowledged at the same offset
//	Duplicate        a value is at one offset only
//	Order            a producer's values are in the order in which it wrote them; a sequential consumer never goes back
//	Lost write       a consumer that read past an acknowledged record got it
//	Unseen           in the end, every acknowledged and committed record can be read
//	Aborted unseen   read_committed returns nothing that was aborted, or whose commit wasn't requested yet
//	Beginning        if a transaction's record is in a partition, all its earlier records there are, too
//	Atomic           if one record of a transaction can be read, all can
//	LSO              the last stable offset rises, stays at or below the high watermark, and reaches the end when all
//	                 transactions have ended
//	One leader       the high watermark never decreases
//	EOS copy         consume-transform-produce neither loses nor duplicates records
//	Commit register  OffsetFetch returns the latest commit, or a concurrent one; offsets of a transaction take effect
//	                 when it is committed
//	No reset         a committed offset doesn't disappear
//	Fencing          no commit of a generation succeeds if it begins after a member has learned of a later generation;
//	                 an instance of a transactional ID commits nothing behind the records of a later one
//	One owner        once a partition is reassigned, the coordinator no longer treats the previous member as its
//	                 owner
//
// A History is not safe for concurrent use.
package history

import (
	"math"
	"slices"
)

// Never is the End of an operation that never got a response.
const Never = int64(math.MaxInt64)

// Outcome is the result of an operation as the client sees it.
type Outcome int8

const (
	// Unknown means that the operation may have taken effect, or may still do so.
	Unknown Outcome = iota
	// Done means that the operation was acknowledged.
	Done
	// Rejected means that, according to the response, the operation had no effect. It is never retried.
	Rejected
)

func (o Outcome) String() string { return [...]string{"unknown", "done", "refused"}[o] }

// Write is one value that a producer writes to a partition. Retries belong to the same Write.
type Write struct {
	Partition, Key, Value string
	// Producer identifies one producer instance. Seq numbers its writes to the partition, in the intended order.
	Producer string
	Seq      int
	// Transaction is the transaction that the write is part of; nil for none.
	Transaction *Transaction
	Begin, End  int64
	Outcome     Outcome
	// Offset is the offset in the acknowledgement, or -1 if it had none. Offsets are those of all acknowledgements, if
	// there was more than one.
	Offset  int64
	Offsets []int64
	// LastAckAt is the time of the latest acknowledgement.
	LastAckAt int64
	// Dropped is set if an unclean election may have removed the record. Its offset may then have another value too.
	Dropped bool
	// SupersededByDropped is set if compaction may have removed the record in favor of one that was then dropped.
	SupersededByDropped bool
	// Expired is set if the log may have expired or lost the producer when the record arrived. The record may then be
	// stored twice, or overtake earlier ones.
	Expired bool
}

// Acked records an acknowledgement.
func (w *Write) Acked(at, offset int64) {
	if w.Outcome != Done {
		w.Outcome, w.End, w.Offset = Done, at, offset
	}
	w.LastAckAt = at
	if offset >= 0 {
		w.Offsets = append(w.Offsets, offset)
	}
}

// Transaction is one transaction of a producer.
type Transaction struct {
	// Name identifies the producer in messages.
	Name string
	// ID is the transactional ID, or empty if its instances aren't compared. An instance with a higher number fences those
	// with lower ones.
	ID       string
	Instance int
	Begin    int64
	// CommitRequestedAt is when the commit was first requested, or Never. Without a request, it can only be aborted.
	CommitRequestedAt int64
	// End is when the commit or the abort was acknowledged.
	End int64
	// Outcome is the commit's: Done, Rejected (the transaction was aborted, by any client) or Unknown.
	Outcome Outcome
	Writes  []*Write
	Commits []*Commit
}

// CanBeSeen reports whether a read_committed reader may see the transaction's writes at a time.
func (t *Transaction) CanBeSeen(at int64) bool {
	return t.Outcome != Rejected && t.CommitRequestedAt <= at
}

// Read is one value that a consumer got.
type Read struct {
	Consumer, Partition string
	Committed           bool // isolation level read_committed
	Offset              int64
	Key, Value          string
	At                  int64
}

// Position records that a consumer has read a range of offsets in a partition. The end is exclusive. The consumer's
// Reads are the records that it received.
type Position struct {
	Consumer, Partition string
	Committed           bool
	From, Next          int64
}

// Marks are a partition's offsets in one response. Offsets that the response didn't have are -1. The Marks of a
// partition are in the order in which the broker returned them.
type Marks struct {
	Partition                           string
	LogStart, LastStable, HighWatermark int64
	// Begin is when the request was sent, and At when the response arrived.
	Begin, At int64
}

// Commit is an offset commit by a consumer or a transaction.
type Commit struct {
	Group, Partition string
	Offset           int64
	// Generation is the generation in which the member committed; -1 for none.
	Generation  int32
	Transaction *Transaction
	Begin, End  int64
	Outcome     Outcome
}

// OffsetRead is a response to OffsetFetch. Offset is -1 if there was none. Stable means that the request waited for
// open transactions.
type OffsetRead struct {
	Group, Partition string
	Offset           int64
	Stable           bool
	Begin, End       int64
}

// Generation is a generation of a group, as a member learned of it.
type Generation struct {
	Group, Member string
	Generation    int32
	At            int64
}

// Holding is a group member's ownership of a partition, from the assignment until the member revokes it or learns that
// it was removed from the group.
type Holding struct {
	Group, Partition, Member string
	// Epoch is the member's epoch, or the generation, in which it got the partition.
	Epoch       int32
	From, Until int64
	// Confirmed is when the member last sent a request for which the coordinator treated it as the partition's owner, or
	// -1.
	Confirmed int64
}

// Final is the content of a partition after the last fault was healed and all transactions have ended, as both
// isolation levels see it.
type Final struct {
	Partition              string
	LogStart               int64
	LastStable, End        int64
	Uncommitted, Committed []Read
}

// Copy declares that consume-transform-produce copied each value from one set of partitions to another. Value returns
// the value that was read for a value that was written.
type Copy struct {
	From, To []string
	Value    func(copied string) (original string)
	// Committed has the group's committed offsets, if it may not have finished: exactly the values below them are copied.
	// If it is nil, all values are.
	Committed map[string]int64
	// Required is set if records may leave the source before or after they are copied. It reports whether a record that
	// is left must have been copied. The others may have one copy or none.
	Required func(Read) bool
}

// Place is one offset of a partition.
type Place struct {
	Partition string
	Offset    int64
}

// Truncation is what an unclean election has done to a partition's offsets. Write.Dropped and History.MarkerLost say
// which records it affects.
type Truncation struct {
	// Begin is the time of the election. End is when the new log could no longer get shorter, or Never. The offsets in
	// responses may fall in between.
	Begin, End int64
	// The offsets from From on were given to other records. Those below To were readable before, so a consumer may have
	// passed them.
	From, To int64
}

// History is what the clients of a run saw.
type History struct {
	Writes      []*Write
	Reads       []Read
	Positions   []Position
	Marks       []Marks
	Commits     []*Commit
	OffsetReads []OffsetRead
	Generations []Generation
	Holdings    []*Holding
	Finals      []Final
	Copies      []Copy
	// Compacted holds the compacted partitions. They keep the last record of each key, and maybe more.
	Compacted map[string]bool
	// Lost holds the offsets that every replica has lost to a storage fault. MarkerLost holds those of the transactions
	// whose marker was among them: read_committed may return such a record or not, whatever its transaction's outcome.
	Lost, MarkerLost map[Place]bool
	// LostAt is the time of that fault. It excuses no record that is acknowledged later, even as a duplicate.
	LostAt int64
	// Forgotten has the offset at which a replica of a partition has started over, because its leader's retention had
	// deleted the records before. As in Kafka, that replica can't deduplicate them.
	Forgotten map[string]int64
	// Truncations has each partition's unclean elections, the oldest first.
	Truncations map[string][]*Truncation
	// Sequential holds the read_committed consumers that read each partition once from its start, and never seek. They
	// need no Positions, and must not read partitions that lose records to retention or compaction.
	Sequential map[string]bool
	// Lossy means that partitions may lose any suffix of their acknowledged records. Only the invariant Beginning holds
	// then.
	Lossy bool
}

// MayHavePassed reports whether a consumer may have read past an offset before an unclean election gave it to another
// record.
func (h *History) MayHavePassed(p Place) bool {
	return slices.ContainsFunc(h.Truncations[p.Partition], func(t *Truncation) bool {
		return t.End == Never || (t.From <= p.Offset && p.Offset < t.To)
	})
}

// isTruncating reports whether a response may be from a log that an unclean election has yet to shorten.
func (h *History) isTruncating(m *Marks) bool {
	return slices.ContainsFunc(h.Truncations[m.Partition], func(t *Truncation) bool {
		return t.Begin <= m.At && m.Begin <= t.End
	})
}

// Violation is an invariant that doesn't hold.
type Violation struct {
	Invariant, Detail string
}

func (v Violation) String() string { return v.Invariant + ": " + v.Detail }

// Result is the outcome of a run.
type Result[Stats any] struct {
	// Hash covers all events and the history. It is the same for all runs of a seed.
	Hash uint64
	// Digest is the vfs.Digest of all disks, or 0 if the simulation has none.
	Digest     uint64
	Violations []Violation
	// Stats is a struct of ints. It counts events, so that a run that does nothing is noticed.
	Stats Stats
}
