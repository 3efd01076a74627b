package tier

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
)

// These limit what kbroker tier check downloads, so that it takes seconds for a history of any size.
const (
	checkBudgetBytes   = 1 << 30
	checkBudgetObjects = 2000
)

// checkCursorKey is the value of metadata.Image.TieringState that holds the checkCursor, as JSON.
const checkCursorKey metadata.TieringKey = "check-cursor"

// checkCursor is a position in the order of listedSegments. The zero value is the start of a pass over all objects.
type checkCursor struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

func (c checkCursor) before(other checkCursor) bool {
	return cmp.Or(cmp.Compare(c.Topic, other.Topic), cmp.Compare(c.Partition, other.Partition),
		cmp.Compare(c.Offset, other.Offset)) < 0
}

// checkBudget is what a check has spent.
type checkBudget struct{ objects, bytes int64 }

// admits adds an object, unless the budget is used up.
func (b *checkBudget) admits(k metadata.RemoteKey) bool {
	if b.bytes >= checkBudgetBytes || b.objects == checkBudgetObjects {
		return false
	}
	b.objects, b.bytes = b.objects+1, b.bytes+k.Segment.ObjectBytes
	return true
}

// checkPlan is what one check downloads.
type checkPlan struct {
	chosen []metadata.RemoteKey
	// next is where the next check continues. covered counts the objects of this pass, including earlier checks'.
	next           checkCursor
	covered, total int
}

// planCheck continues a pass over the objects. The suspects have a budget of their own, so they can't stall the pass.
func planCheck(
	all iter.Seq2[checkCursor, metadata.RemoteKey], from checkCursor, isSuspect func(metadata.RemoteKey) bool,
) (plan checkPlan) {
	var pass, suspects checkBudget
	for position, k := range all {
		plan.total++
		switch {
		case position.before(from):
			plan.covered++
		case pass.admits(k):
			plan.covered++
			plan.chosen = append(plan.chosen, k)
			continue
		case plan.next == checkCursor{}:
			plan.next = position
		}
		if isSuspect(k) && suspects.admits(k) {
			plan.chosen = append(plan.chosen, k)
		}
	}
	if pass.objects == 0 && from != (checkCursor{}) { // the rest of the last pass has been deleted
		return planCheck(all, checkCursor{}, isSuspect)
	}
	return plan
}

// coverage returns a note for the operator.
func (p checkPlan) coverage() string {
	note := fmt.Sprintf("Downloaded and checked %d of %s.", len(p.chosen), text.Counted(p.total, "object"))
	switch {
	case len(p.chosen) == p.total:
		return note
	case p.covered == p.total:
		return note + " Together with the earlier checks, that completes a pass (100%). The next check starts a new one."
	}
	return note + fmt.Sprintf(" This pass has covered %d (%d%%); run the command again to continue it.", p.covered,
		p.covered*100/p.total)
}

func setOf(keys []metadata.RemoteKey) map[metadata.RemoteKey]bool {
	set := make(map[metadata.RemoteKey]bool, len(keys))
	for _, k := range keys {
		set[k] = true
	}
	return set
}

// check is the Check action.
func (rs *resolver) check(ctx context.Context, f *findings, report *Report) error {
	hadFindings := len(rs.checker.reportedByAny()) > 0 || CheckProblem(f.img) != ""
	checkErr := rs.checkContents(ctx, f, report)
	checkErr = errors.Join(checkErr, rs.reportFindings(ctx, f, report))
	rs.missing.set(f.img, f.missing) // some may have been put back
	lacking, err := rs.catalog.undescribed(ctx, f.img, uploadedTopics(f.img), descriptionNames(f.objects, topicsDir+"/"))
	concernsOthers := hadFindings || len(unaccepted(f.img, f.missing))+len(lacking)+len(f.conflicting) > 0
	if err == nil && concernsOthers {
		err = rs.announceResolution(ctx, f)
	}
	if err == nil && len(lacking) > 0 {
		err = rs.catalog.awaitDescriptions(ctx, f.img, lacking, report)
	}
	return errors.Join(checkErr, err)
}

// checkContents downloads as many objects as the budget allows, starting where the last check has ended.
func (rs *resolver) checkContents(ctx context.Context, f *findings, report *Report) error {
	missing, bad, losses := setOf(f.missing), setOf(rs.checker.reportedByAny()), indexLosses(f.img)
	stored := func(yield func(checkCursor, metadata.RemoteKey) bool) {
		for k := range listedSegments(f.img) {
			if !missing[k] && !yield(checkCursor{f.topicName(k.Topic), k.Partition, k.Segment.Base}, k) {
				return
			}
		}
	}
	var from checkCursor
	_ = json.Unmarshal([]byte(f.img.TieringState(checkCursorKey)), &from) // without a cursor, a pass starts
	plan := planCheck(stored, from, func(k metadata.RemoteKey) bool { return bad[k] || len(losses.of(k)) > 0 })
	_, err := rs.checker.findUnreadable(ctx, plan.chosen)
	if err == nil {
		report.Notes = append(report.Notes, plan.coverage())
	} else if !errors.Is(err, errSomeUnchecked) {
		return err
	}
	if plan.next == from {
		return err
	}
	next, _ := json.Marshal(plan.next) // cannot fail for numbers and strings
	return errors.Join(err, rs.setState(ctx, checkCursorKey, string(next)))
}

// describeUnreadable returns messages about the corrupt objects, and the lost ones of which a replica has records.
func (rs *resolver) describeUnreadable(f *findings) (messages []string) {
	missing, open, losses := setOf(f.missing), setOf(unaccepted(f.img, f.missing)), indexLosses(rs.node.Image())
	local := setOf(rs.locallyHeld())
	pending := slices.DeleteFunc(rs.unsettled(f.missing), func(k metadata.RemoteKey) bool { return open[k] })
	var corrupt, differing []metadata.RemoteKey
	for _, k := range rs.checker.suspects() {
		switch {
		case missing[k]:
		case rs.checker.differing.has(k):
			differing = append(differing, k)
		case slices.ContainsFunc(losses.of(k), isPending), local[k] && len(losses.of(k)) > 0:
			pending = append(pending, k)
		default:
			corrupt = append(corrupt, k)
		}
	}
	describe := func(keys []metadata.RemoteKey, state, advice string) {
		eachPartition(keys, func(k metadata.RemoteKey, objects string) {
			messages = append(messages, fmt.Sprintf("%s-%d: the store %s %s, such as %s. %s", f.topicName(k.Topic),
				k.Partition, state, objects, keyOf(f.img.RemoteStoreID(), k), advice))
		})
	}
	describe(corrupt, "has corrupt data in", "Reads fail there until you put them back or run kbroker tier accept-loss")
	describe(pending, "has lost", "A replica may still have their records, but hasn't uploaded them. Run kbroker tier "+
		"accept-loss on each replica's broker to see why, or delete the records")
	describe(differing, "and this broker's log have different records in", "Both are kept. "+differenceAdvice)
	return messages
}
