package lag

import (
	"fmt"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/text"
)

// maxNamed is how many partitions get their own sentence about one fact.
const maxNamed = 5

// Sentences returns the account as lines of text, without the rates. They have users' text, which isn't escaped.
func (a Account) Sentences() []string {
	lines := slices.Concat(BlockedSentences(a.Rows), a.heldSentences(), a.progressSentences(), a.ageSentences(),
		a.rebalanceSentences())
	if a.Omission != "" {
		lines = append(lines, a.Omission)
	}
	return lines
}

// perRow returns a sentence for each of the first rows that have a fact, and then the advice.
func perRow(rows []Row, sentence func(Row) string, advice ...string) (lines []string) {
	for _, r := range rows {
		if line := sentence(r); line != "" {
			lines = append(lines, line)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	if more := len(lines) - maxNamed; more > 0 {
		lines = append(lines[:maxNamed], fmt.Sprintf("The same holds for %s.", text.Counted(more, "more partition")))
	}
	return append(lines, advice...)
}

// BlockedSentences describes the transactions that block these rows.
func BlockedSentences(rows []Row) []string {
	return perRow(rows, func(r Row) string {
		if r.BlockedBy == nil {
			return ""
		}
		return fmt.Sprintf("An open transaction blocks read_committed consumers at offset %d of %s.%s", r.BlockedBy.Offset,
			r.Name(), r.BlockedBy.details())
	}, "They continue when its producer commits or aborts it, or when it times out. Skipping records doesn't help.")
}

func (t Transaction) details() string {
	if t.ID == "" {
		return ""
	}
	return fmt.Sprintf(" It began %s ago, and its transactional ID is %q.", seconds(t.AgeMillis), t.ID)
}

func seconds(millis int64) time.Duration {
	const longest = 200 * 365 * 24 * time.Hour // a Duration can't hold every difference of timestamps
	return (time.Duration(min(millis, longest.Milliseconds())) * time.Millisecond).Round(time.Second)
}

func (a Account) heldSentences() (lines []string) {
	if a.Held == nil {
		return nil
	}
	where := a.Held.First.Name()
	if a.Held.Partitions > 1 {
		where += " and " + text.Counted(a.Held.Partitions-1, "more partition")
	}
	lines = append(lines, fmt.Sprintf("An open transaction holds the group's offsets in %s.%s", where,
		a.Held.Transactions[0].details()))
	for _, t := range a.Held.Transactions[1:] {
		lines = append(lines, "Another one holds some of them."+t.details())
	}
	return append(lines,
		"A consumer that is assigned such a partition waits until the transaction ends. Skipping records doesn't help.")
}

func (a Account) progressSentences() []string {
	stalled := perRow(a.Rows, func(r Row) string {
		if r.StalledMillis == 0 {
			return ""
		}
		return fmt.Sprintf("%s is stalled: no progress for %s while the group had members.", r.Name(),
			seconds(r.StalledMillis))
	}, "The broker can't tell which record the consumer fails on, if any. Check the consumer's log.")
	waiting := perRow(a.Rows, func(r Row) string {
		if !r.Waiting {
			return ""
		}
		return r.Name() + " is waiting: its consumer is working through a backlog in another partition."
	})

	lines := slices.Concat(stalled, waiting)
	if a.Unattended {
		lines = append(lines, "The group has unread records and no members. That is normal only if its consumers are "+
			"stopped, or assign their own partitions.")
	}
	return lines
}

func (a Account) ageSentences() (lines []string) {
	for _, r := range byLag(a.Rows) {
		if r.AgeMillis != nil {
			lines = append(lines, fmt.Sprintf("The next unread record of %s is %s old, by its timestamp.", r.Name(),
				seconds(*r.AgeMillis)))
		}
	}
	return lines
}

func (a Account) rebalanceSentences() []string {
	if len(a.Rebalances) == 0 {
		return nil
	}
	lines := []string{"Latest rebalances:"}
	for _, r := range a.Rebalances {
		lines = append(lines, "  "+describeRebalance(r))
	}
	return lines
}

func describeRebalance(r groups.Rebalance) string {
	line := time.UnixMilli(r.TimeMillis).Format(time.DateTime) + "  " + r.Reason
	if r.Member != "" {
		line += ": " + r.Member
	}
	if r.LeaveReason != "" {
		line += ` ("` + r.LeaveReason + `")`
	}
	return line
}
