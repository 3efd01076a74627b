package tier

import (
	"context"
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

// checkPriority is the order in which objects get a share of the budget.
type checkPriority int8

const (
	priorityKnownBad checkPriority = iota
	// priorityLocal is for objects that this broker could still replace.
	priorityLocal
	priorityOther
	priorityNever
)

// chooseChecks returns the objects that fit the budget.
func chooseChecks(
	all iter.Seq[metadata.RemoteKey], priorityOf func(metadata.RemoteKey) checkPriority,
) (chosen []metadata.RemoteKey) {
	bytes := int64(0)
	for priority := range priorityNever {
		for k := range all {
			if priorityOf(k) != priority {
				continue
			}
			if bytes >= checkBudgetBytes || len(chosen) == checkBudgetObjects {
				return chosen
			}
			bytes += k.Segment.ObjectBytes
			chosen = append(chosen, k)
		}
	}
	return chosen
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
	checkErr := rs.checkContents(ctx, f, report)
	rs.describeFindings(f, report)
	rs.missing.set(f.img, f.missing) // some may have been put back
	lacking, err := rs.catalog.undescribed(ctx, f.img, uploadedTopics(f.img), descriptionNames(f.objects, topicsDir+"/"))
	if err == nil && len(unaccepted(f.img, f.missing))+len(lacking)+len(f.conflicting) > 0 {
		err = rs.announceResolution(ctx, f)
	}
	if err == nil && len(lacking) > 0 {
		err = rs.catalog.awaitDescriptions(ctx, f.img, lacking, report)
	}
	return errors.Join(checkErr, err)
}

// checkContents downloads as many objects as the budget allows, and notes how many it leaves out.
func (rs *resolver) checkContents(ctx context.Context, f *findings, report *Report) error {
	missing := setOf(f.missing)
	bad, losses := setOf(rs.checker.reportedByAny()), indexLosses(f.img)
	local := setOf(rs.locallyHeld())
	chosen := chooseChecks(listedSegments(f.img), func(k metadata.RemoteKey) checkPriority {
		switch {
		case missing[k]:
			return priorityNever
		case bad[k] || len(losses.of(k)) > 0:
			return priorityKnownBad
		case local[k]:
			return priorityLocal
		}
		return priorityOther
	})
	if _, err := rs.checker.findUnreadable(ctx, chosen); err != nil {
		return err
	}
	stored := f.img.NumRemoteSegments() - len(missing)
	note := fmt.Sprintf("Downloaded and checked %d of %s.", len(chosen), text.Counted(stored, "object"))
	if len(chosen) < stored {
		note += " The others have the right size, but their contents were not checked; kbroker log verify " +
			"--tiered-storage does that."
	}
	report.Notes = append(report.Notes, note)
	return nil
}

// describeUnreadable returns messages about the corrupt objects, and the lost ones of which a replica has records.
func (rs *resolver) describeUnreadable(f *findings) (messages []string) {
	missing, open, losses := setOf(f.missing), setOf(unaccepted(f.img, f.missing)), indexLosses(rs.node.Image())
	local, isPending := setOf(rs.locallyHeld()), func(l metadata.Loss) bool { return !l.Acknowledged }
	pending := slices.DeleteFunc(rs.unsettled(f.missing), func(k metadata.RemoteKey) bool { return open[k] })
	var corrupt []metadata.RemoteKey
	for _, k := range rs.checker.suspects() {
		switch {
		case missing[k]:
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
	return messages
}
