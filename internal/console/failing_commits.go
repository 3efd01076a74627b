package console

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/journal"
	"github.com/kbroker/kbroker/internal/control/message"
)

// maxExaminedCommits is how many of a group's latest commits are examined for failures.
const maxExaminedCommits = 100

// failingCommit is a way in which a group's commits fail.
type failingCommit struct {
	errorDescription
	// Request is the number of the latest such commit in the request log.
	Request uint64 `json:"request"`
}

// connectionClosed describes a commit that has no response.
var connectionClosed = errorDescription{Name: "a closed connection",
	Meaning: "The broker closed the connection instead of responding."}

// failingCommits returns the distinct failures of the commits in some partitions, since each partition's last
// successful commit. It returns none if the caller may not see the request log.
func (c *call) failingCommits(g *group, in []progressRow) (failing []failingCommit, err error) {
	if len(in) == 0 || c.cfg.Journal == nil || !c.isAdmin() {
		return nil, nil
	}
	// A former coordinator's log ends with a failure, and lacks the commits that have succeeded elsewhere since.
	entries, err := c.loggedRequests(journal.Filter{Group: g.Name, Broker: &g.Node})
	if err != nil {
		return nil, err
	}

	uncommitted := make(map[partitionID]bool, len(in))
	for _, p := range in {
		uncommitted[partitionID(p.ID)] = true
	}
	examined := 0
	for e := range entries {
		isCommit := e.Key == int16(kmsg.OffsetCommit) || e.Key == int16(kmsg.TxnOffsetCommit)
		if !isCommit || !e.Matches() {
			continue
		}
		for _, failure := range commitFailures(e, uncommitted) {
			if !slices.ContainsFunc(failing, func(f failingCommit) bool { return f.Name == failure.Name }) {
				failing = append(failing, failingCommit{failure, e.Number})
			}
		}
		if examined++; examined == maxExaminedCommits || len(uncommitted) == 0 {
			break
		}
	}
	return failing, nil
}

// commitFailures returns a commit's failures in the uncommitted partitions, and removes those in which it succeeded.
func commitFailures(e journal.Entry, uncommitted map[partitionID]bool) (failures []errorDescription) {
	for _, r := range e.Rows() {
		id := partitionID{r.Topic, r.Partition}
		switch {
		case !uncommitted[id]:
		case e.Closed():
			failures = append(failures, connectionClosed)
		case r.ErrorCode == nil: // a row of the request
		case *r.ErrorCode == 0:
			delete(uncommitted, id)
		default:
			failure := explain(message.ErrorName(*r.ErrorCode))
			if *r.ErrorCode == e.Injected() {
				failure.Meaning = "A fault or scenario injected this error."
			}
			failures = append(failures, failure)
		}
	}
	return failures
}
