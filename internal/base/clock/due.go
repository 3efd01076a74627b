package clock

import (
	"fmt"
	"strings"
)

// Due counts the events that an advance has triggered.
type Due struct {
	MembersExpired      int `json:"membersExpired" jsonschema:"group members whose session expired"`
	Rebalances          int `json:"rebalances" jsonschema:"groups that started a rebalance"`
	TransactionsAborted int `json:"transactionsAborted" jsonschema:"transactions that timed out"`
	LocksEnded          int `json:"locksEnded" jsonschema:"share partitions in which acquisition locks expired"`
	SegmentsDeleted     int `json:"segmentsDeleted" jsonschema:"segments deleted by retention, summed over all brokers"`
	LogsCompacted       int `json:"logsCompacted" jsonschema:"log compactions, summed over all brokers"`
	OffsetsExpired      int `json:"offsetsExpired" jsonschema:"committed offsets that expired"`
	GroupsExpired       int `json:"groupsExpired" jsonschema:"empty groups that were removed"`
	ProducersExpired    int `json:"producersExpired" jsonschema:"producer states that expired, summed over all brokers"`
	IDsExpired          int `json:"transactionalIdsExpired" jsonschema:"transactional IDs that expired"`
	TokensExpired       int `json:"tokensExpired" jsonschema:"delegation tokens that expired"`
}

// RecordDue counts events that timers have triggered, so that Advance can return them. Outside an advance, it does
// nothing.
func (c *Clock) RecordDue(d Due) {
	if d == (Due{}) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.advancing {
		c.due.add(d)
		c.changes++
	}
}

func (d *Due) add(e Due) {
	counts := e.counts()
	for i, n := range d.counts() {
		*n += *counts[i]
	}
}

func (d *Due) counts() []*int {
	return []*int{&d.MembersExpired, &d.Rebalances, &d.TransactionsAborted, &d.LocksEnded, &d.SegmentsDeleted,
		&d.LogsCompacted, &d.OffsetsExpired, &d.GroupsExpired, &d.ProducersExpired, &d.IDsExpired, &d.TokensExpired}
}

// descriptions holds the singular and plural description of each count.
var descriptions = [...][2]string{
	{"member timed out", "members timed out"}, {"rebalance", "rebalances"},
	{"transaction aborted", "transactions aborted"},
	{"partition with records available again", "partitions with records available again"},
	{"segment deleted", "segments deleted"}, {"log compacted", "logs compacted"}, {"offset expired", "offsets expired"},
	{"group expired", "groups expired"}, {"producer expired", "producers expired"},
	{"transactional id expired", "transactional ids expired"}, {"token expired", "tokens expired"},
}

// String describes the counts, for example "1 member timed out, 2 transactions aborted".
func (d Due) String() string {
	var all []string
	for i, n := range d.counts() {
		switch *n {
		case 0:
		case 1:
			all = append(all, "1 "+descriptions[i][0])
		default:
			all = append(all, fmt.Sprintf("%d %s", *n, descriptions[i][1]))
		}
	}
	if len(all) == 0 {
		return "nothing was due"
	}
	return strings.Join(all, ", ")
}
