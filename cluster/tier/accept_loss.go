package tier

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/cluster/metadata"
)

func (rs *resolver) acceptLoss(ctx context.Context, f *findings, report *Report) error {
	if len(f.disputed) > 0 {
		report.Problems = append(report.Problems, "no loss was accepted, because unexplained objects may hold the records")
		return nil
	}
	for _, g := range rs.uploader.gaps() {
		rs.uploader.updateLeadership(g.partition, g.leaderEpoch, func(l *leadership) { l.skipTo = g.lacking.End })
		rs.log.Warn("accepting the loss of records that were never copied to tiered storage", "partition",
			g.partition.Name().String(), "first_offset", g.lacking.Start, "last_offset", g.lacking.End-1)
		report.Done = append(report.Done, fmt.Sprintf("%v: consumers skip offsets %d to %d from the next upload on",
			g.partition.Name(), g.lacking.Start, g.lacking.End-1))
	}
	missing := unaccepted(f.img, f.missing)
	if len(missing) == 0 {
		return nil
	}
	latest := missing[0].Segment.CopiedMillis
	for _, k := range missing {
		latest = max(latest, k.Segment.CopiedMillis)
	}
	if err := rs.setState(ctx, metadata.TieringAcceptedLoss, strconv.FormatInt(latest, 10)); err != nil {
		return err
	}
	eachPartition(missing, func(k metadata.RemoteKey, objects string) {
		report.Done = append(report.Done, fmt.Sprintf("%s-%d: accepted the loss of %s", f.topicName(k.Topic),
			k.Partition, objects))
	})
	return nil
}

// replaceUnreadable replaces the missing and corrupt objects whose records this broker has. Each one that it can't
// replace is a problem in the report.
func (rs *resolver) replaceUnreadable(ctx context.Context, f *findings, report *Report) error {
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
	return err
}
