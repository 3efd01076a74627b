package tier

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
)

// settleTimeout is how long accept-loss waits for the other replicas to upload or give up the lost objects.
const settleTimeout = 30 * time.Second

// acceptLoss is the AcceptLoss action.
func (rs *resolver) acceptLoss(ctx context.Context, f *findings, report *Report) error {
	if len(f.disputed) > 0 {
		report.Problems = append(report.Problems, "no loss was accepted, because unexplained objects may hold the records")
		return nil
	}
	if err := rs.acceptUncopied(ctx, report); err != nil {
		return err
	}
	replaced, err := rs.replaceUnreadable(ctx, f, report)
	if err != nil {
		return err
	}
	// Only the corrupt objects that a broker has already reported are given up.
	missing, reported := setOf(f.missing), setOf(rs.checker.reportedByAny())
	maps.DeleteFunc(reported, func(k metadata.RemoteKey, _ bool) bool { return missing[k] })
	corrupt, err := rs.checker.findUnreadable(ctx, listedAmong(f.img, reported))
	if err != nil {
		return err
	}
	lost := slices.DeleteFunc(slices.Concat(rs.unsettled(f.missing), corrupt),
		func(k metadata.RemoteKey) bool { return replaced[k] })
	if err := rs.recordLosses(ctx, lost, missing); err != nil {
		return err
	}
	if err := rs.updateState(ctx, metadata.TieringAcceptedLoss, ""); err != nil || len(lost) == 0 {
		return err
	}
	return rs.awaitSettled(ctx, f, lost, report)
}

// acceptUncopied gives up the records that were never copied, in the partitions that this broker leads.
func (rs *resolver) acceptUncopied(ctx context.Context, report *Report) error {
	for _, c := range rs.uploader.stalledCopies() {
		name := c.partition.Name()
		err := rs.do(ctx, metadata.ChangeLosses{TopicID: c.partition.TopicID(), Partition: name.Partition,
			Add: []metadata.Loss{{Loss: storage.Loss{OffsetRange: c.lacking, Acknowledged: true}}}})
		if err != nil {
			return fmt.Errorf("recording the loss in %v: %w", name, err)
		}
		rs.log.Warn("accepting the loss of records that were never copied to tiered storage", "partition", name.String(),
			"first_offset", c.lacking.Start, "last_offset", c.lacking.End-1)
		report.Done = append(report.Done, fmt.Sprintf("%v: consumers skip offsets %d to %d", name, c.lacking.Start,
			c.lacking.End-1))
	}
	return nil
}

// recordLosses records what can't be read of each object.
func (rs *resolver) recordLosses(
	ctx context.Context, lost []metadata.RemoteKey, missing map[metadata.RemoteKey]bool,
) (err error) {
	var ops []metadata.ChangeLosses
	for _, k := range lost {
		ranges := []storage.OffsetRange{k.Segment.Offsets()}
		if !missing[k] {
			if ranges, err = rs.checker.lostOffsets(ctx, k); err != nil {
				return err
			}
		}
		if n := len(ops); n == 0 || ops[n-1].TopicID != k.Topic || ops[n-1].Partition != k.Partition {
			ops = append(ops, metadata.ChangeLosses{TopicID: k.Topic, Partition: k.Partition})
		}
		op, key := &ops[len(ops)-1], keyOf(rs.node.Image().RemoteStoreID(), k)
		for _, r := range ranges {
			op.Add = append(op.Add, metadata.Loss{Loss: storage.Loss{OffsetRange: r}, Object: key})
		}
	}
	for _, op := range ops {
		if err := rs.do(ctx, op); err != nil {
			return fmt.Errorf("recording the loss of %s: %w", op.Add[0].Object, err)
		}
	}
	return nil
}

// awaitSettled waits until each lost object is replaced or given up, and reports the outcomes.
func (rs *resolver) awaitSettled(ctx context.Context, f *findings, lost []metadata.RemoteKey, report *Report) error {
	if err := rs.announce(ctx); err != nil {
		return err
	}
	rs.uploader.reviewLosses(ctx)
	var replaced, skipped []metadata.RemoteKey
	var losses lossIndex
	for deadline := time.Now().Add(settleTimeout); ; {
		replaced, skipped, losses = nil, nil, indexLosses(rs.node.Image())
		for _, k := range lost {
			if len(losses.of(k)) == 0 {
				replaced = append(replaced, k)
			} else if !slices.ContainsFunc(losses.of(k), isPending) {
				skipped = append(skipped, k)
			}
		}
		done := len(replaced)+len(skipped) == len(lost) || len(report.Problems) > 0
		if done || time.Now().After(deadline) || !wake.Sleep(ctx, publishSpacing) {
			break
		}
	}
	eachPartition(replaced, func(k metadata.RemoteKey, objects string) {
		report.Done = append(report.Done, fmt.Sprintf("%s-%d: another replica has uploaded %s again",
			f.topicName(k.Topic), k.Partition, objects))
	})
	byPartition := groupByPartition(skipped)
	eachPartition(skipped, func(k metadata.RemoteKey, objects string) {
		var ranges []string
		for _, k.Segment = range byPartition[partitionID{k.Topic, k.Partition}] {
			for _, l := range losses.of(k) {
				if l.Start < l.End {
					ranges = append(ranges, fmt.Sprintf("offsets %d to %d", l.Start, l.End-1))
				}
			}
		}
		report.Done = append(report.Done, fmt.Sprintf("%s-%d: accepted the loss of %s. Consumers skip %s",
			f.topicName(k.Topic), k.Partition, objects, cmp.Or(text.Some(ranges, maxNamedConflicts), "nothing")))
	})
	return nil
}

// replaceUnreadable replaces the missing and corrupt objects whose records this broker has, and returns them. Each
// one that it can't replace is a problem in the report.
func (rs *resolver) replaceUnreadable(
	ctx context.Context, f *findings, report *Report,
) (map[metadata.RemoteKey]bool, error) {
	hosted := rs.hostedByID()
	missing := setOf(f.missing)
	var lost, stored []metadata.RemoteKey
	for _, k := range rs.locallyHeld() {
		if missing[k] {
			lost = append(lost, k)
		} else {
			stored = append(stored, k)
		}
	}
	corrupt, err := rs.checker.findUnreadable(ctx, stored)
	var replaced, stateless []metadata.RemoteKey
	for _, k := range slices.Concat(lost, corrupt) {
		p := hosted[partitionID{topic: k.Topic, partition: k.Partition}]
		if p == nil {
			continue
		}
		hasProducers, err := rs.uploader.replace(ctx, p, k.Segment)
		if err != nil {
			report.Problems = append(report.Problems, fmt.Sprintf("%v: cannot replace the object with offsets %d to "+
				"%d: %v", p.Name(), k.Segment.Base, k.Segment.End-1, err))
			continue
		}
		replaced = append(replaced, k)
		if !hasProducers {
			stateless = append(stateless, k)
		}
	}
	eachPartition(replaced, func(k metadata.RemoteKey, objects string) {
		report.Done = append(report.Done, fmt.Sprintf("%s-%d: replaced %s with the records on this broker's disk",
			f.topicName(k.Topic), k.Partition, objects))
	})
	eachPartition(stateless, func(k metadata.RemoteKey, objects string) {
		report.Notes = append(report.Notes, fmt.Sprintf("%s-%d: the producer state of %s is lost. Later objects have "+
			"a newer one.", f.topicName(k.Topic), k.Partition, objects))
	})
	return setOf(replaced), err
}
