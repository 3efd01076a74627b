// Package lag gives the one account of why a group lags, for the console, kbroker group describe and the failure
// report. It states facts, of which several may hold together. It never says that a record is the cause, because a
// committed offset doesn't identify the record that a consumer fails on.
//
// Some facts need only one Look: long transactions, the latest rebalances, and the age of the next records. Others need
// Samples: rates, and whether a partition is stalled or only waiting.
//
// Observations come from a Source. Client is the one that speaks Kafka's protocol. The decisions of samples.go,
// stall.go and backlog.go have no clock and do no I/O.
package lag

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/unread"
)

// ID identifies a partition.
type ID struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// Name returns the partition's name in Kafka's notation.
func (id ID) Name() string { return fmt.Sprintf("%s-%d", id.Topic, id.Partition) }

// Position is where a group is in a partition. Committed, End and Lag may be groups.Unknown.
type Position struct {
	ID
	Committed int64 `json:"committed"`
	// Next is the offset at which the group resumes: the committed offset, or the log start offset if there is none.
	Next int64 `json:"next"`
	// End is the high watermark.
	End int64 `json:"end"`
	Lag int64 `json:"lag"`
	// Owner is a member that is assigned the partition, or nil.
	Owner *groups.Member `json:"-"`
}

// Group is a group at one moment.
type Group struct {
	ID         string
	HasMembers bool
	Positions  []Position
	// Watched is set if a user is looking at this group. It is sampled before all others.
	Watched bool
}

// Account has the facts about a group.
type Account struct {
	// Rows has a row for each position, in the same order.
	Rows []Row `json:"-"`
	Held *Held `json:"heldOffsets,omitempty"`
	// Unattended is set if the group has unread records, but no members and no offset that is known to advance.
	Unattended bool `json:"unattended,omitempty"`
	// Rebalances are the latest ones, oldest first. Only kbroker reports them.
	Rebalances []groups.Rebalance `json:"rebalances,omitempty"`
	// Omission is a sentence that says which facts are missing, and why. Whoever has built the Source sets it.
	Omission string `json:"omission,omitempty"`
}

// Row has the facts about a partition. Its Lag is 0 if it is known to consist of transaction markers and aborted
// records.
type Row struct {
	Position
	// StalledMillis is how long the offset hasn't moved while the group had members and unread records. It is 0 below
	// stalledAfter.
	StalledMillis int64 `json:"stalledMillis,omitempty"`
	// Waiting is set instead of StalledMillis while the owner commits in an overdue backlog of another partition.
	Waiting bool `json:"waiting,omitempty"`
	// CauseUnknown is set in a stalled partition if neither a record nor an open transaction has been found ahead.
	CauseUnknown bool `json:"causeUnknown,omitempty"`
	// BlockedBy is a long transaction that may withhold the next record from read_committed consumers.
	BlockedBy *Transaction `json:"blockedBy,omitempty"`
	// AgeMillis is the age of the next unread record, by its timestamp. No other fact depends on it, because producers
	// choose timestamps.
	AgeMillis *int64 `json:"ageMillis,omitempty"`
	Rates     *Rates `json:"rates,omitempty"`

	// advancing is set if the committed offset has risen within stalledAfter.
	advancing bool
	search    unread.Search
	cause     unread.Cause
}

// Rates are how many offsets a second were appended and committed, in the last OverMillis.
type Rates struct {
	Arriving   float64 `json:"arriving"`
	Committed  float64 `json:"committed"`
	OverMillis int64   `json:"overMillis"`
}

// Transaction is an open transaction.
type Transaction struct {
	// Offset is its first offset in a partition. In Held, it is groups.Unknown.
	Offset int64 `json:"offset"`
	// ID is the transactional ID. It is "" if the caller may not describe it, or no coordinator knows the producer.
	ID string `json:"id,omitempty"`
	// AgeMillis is how long it is known to have been open, or 0.
	AgeMillis int64 `json:"ageMillis,omitempty"`
}

// Held says that long transactions hold some of a group's offsets. A transaction holds the offsets that were sent in it
// until it ends, and a consumer that is assigned such a partition waits for that.
type Held struct {
	// Partitions counts the partitions whose offsets are held, and First is one of them.
	Partitions   int           `json:"partitions"`
	First        ID            `json:"first"`
	Transactions []Transaction `json:"transactions"`
}

// isUnattended reports whether nothing seems to read a group's unread records. Consumers that assign their own
// partitions aren't members, so only their commits show them.
func isUnattended(g Group, rows []Row) bool {
	hasRecords := false
	for _, r := range rows {
		if r.advancing {
			return false
		}
		hasRecords = hasRecords || r.Lag > maxMarkers || r.cause == unread.Record || r.cause == unread.OpenTransaction
	}
	return hasRecords && !g.HasMembers
}
