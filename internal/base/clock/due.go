package clock

import (
	"fmt"
	"strings"
)

// Due counts what an advance has brought about.
type Due struct {
	MembersExpired      int `json:"membersExpired" jsonschema:"members of groups that were silent for too long"`
	Rebalances          int `json:"rebalances" jsonschema:"groups that began a rebalance"`
	TransactionsAborted int `json:"transactionsAborted" jsonschema:"transactions that were open for too long"`
	LocksEnded          int `json:"locksEnded" jsonschema:"share groups' partitions where records became available again"`
	SegmentsDeleted     int `json:"segmentsDeleted" jsonschema:"segments that retention deleted, on each broker"`
	LogsCompacted       int `json:"logsCompacted" jsonschema:"compactions of partitions, on each broker"`
	OffsetsExpired      int `json:"offsetsExpired" jsonschema:"committed offsets that expired"`
	GroupsExpired       int `json:"groupsExpired" jsonschema:"empty groups that were removed"`
	ProducersExpired    int `json:"producersExpired" jsonschema:"producers that partitions have forgotten, on each broker"`
	IDsExpired          int `json:"transactionalIdsExpired" jsonschema:"transactional ids that were idle for too long"`
	TokensExpired       int `json:"tokensExpired" jsonschema:"delegation tokens that ended"`
}

// Note counts something that time has brought about. Only an advance reports it.
func (c *Clock) Note(d Due) {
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

// words has a name for one and for more of each count.
var words = [...][2]string{
	{"member timed out", "members timed out"}, {"rebalance", "rebalances"},
	{"transaction aborted", "transactions aborted"},
	{"partition with records available again", "partitions with records available again"},
	{"segment deleted", "segments deleted"}, {"log compacted", "logs compacted"}, {"offset expired", "offsets expired"},
	{"group expired", "groups expired"}, {"producer expired", "producers expired"},
	{"transactional id expired", "transactional ids expired"}, {"token expired", "tokens expired"},
}

// String says it in words: "1 session ended, 2 transactions aborted".
func (d Due) String() string {
	var all []string
	for i, n := range d.counts() {
		switch *n {
		case 0:
		case 1:
			all = append(all, "1 "+words[i][0])
		default:
			all = append(all, fmt.Sprintf("%d %s", *n, words[i][1]))
		}
	}
	if len(all) == 0 {
		return "nothing was due"
	}
	return strings.Join(all, ", ")
}
