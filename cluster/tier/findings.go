package tier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// findings are the differences between the store and the metadata that need an operator's decision.
type findings struct {
	*surveyed
	recovery *recovery
	// foreignClaims are the claims that the metadata doesn't know.
	foreignClaims []storedClaim
	// marks show that other clusters have taken objects over.
	marks []ownerMark
	// disputed has the unexplained objects by topic, including those that only a leader can recognize as such.
	disputed map[metadata.TopicID][]metadata.RemoteKey
	// superseded has the objects in whose place this cluster has committed others, if there are foreign claims. The other
	// cluster may have written them, with different records.
	superseded []metadata.RemoteKey
	// descriptions has the descriptions of the topics in disputed, and those that another history has written.
	descriptions map[metadata.TopicID]*description
	// badDescriptions has a message for each description that may belong in descriptions, but is corrupt.
	badDescriptions []string
	// led has the partitions that this broker leads.
	led map[partitionID]*replica.Partition
}

// maxInspections limits the attempts of inspect. The sweeper may replace a description right after it was listed.
const maxInspections = 3

func (rs *resolver) inspect(ctx context.Context) (f *findings, err error) {
	for range maxInspections {
		if f, err = rs.inspectOnce(ctx); !errors.Is(err, objectstore.ErrNotFound) {
			break
		}
	}
	return f, err
}

func (rs *resolver) inspectOnce(ctx context.Context) (*findings, error) {
	s, err := rs.identity.survey(ctx, rs.node.Image())
	if err != nil {
		return nil, err
	}
	storeID := s.img.RemoteStoreID()
	f := &findings{surveyed: s, recovery: &recovery{store: rs.cfg.Store, storeID: storeID, parallelism: rs.parallelism},
		disputed: map[metadata.TopicID][]metadata.RemoteKey{}, descriptions: map[metadata.TopicID]*description{},
		led: map[partitionID]*replica.Partition{}}
	f.recovery.addListing("", s.objects)
	claims, err := rs.ownership.listClaims(ctx, storeID)
	if err != nil {
		return nil, err
	}
	f.foreignClaims = claims.foreign
	f.marks = claims.marks
	rs.node.Partitions(func(p *replica.Partition) bool {
		info := s.img.Partition(p.Name().Topic, p.Name().Partition)
		if info != nil && info.Leader == rs.node.NodeID() && p.OpenedLog() != nil {
			f.led[partitionID{p.TopicID(), p.Name().Partition}] = p
		}
		return true
	})
	for _, k := range s.unexplained {
		f.disputed[k.Topic] = append(f.disputed[k.Topic], k)
	}
	for _, k := range s.garbage {
		if p := partitionOf(s.img, k); len(f.foreignClaims) > 0 && p != nil && k.Segment.End > p.Remote.Start {
			f.superseded = append(f.superseded, k)
		}
	}
	for _, k := range s.undecided {
		switch disputed, err := rs.disputes(ctx, f, k); {
		case err != nil:
			return nil, err
		case disputed:
			f.disputed[k.Topic] = append(f.disputed[k.Topic], k)
		}
	}
	return f, rs.readDisputedDescriptions(ctx, f)
}

// disputes reports whether an object that the metadata can't judge needs a decision.
func (rs *resolver) disputes(ctx context.Context, f *findings, k metadata.RemoteKey) (bool, error) {
	info := partitionOf(f.img, k)
	if len(f.foreignClaims) > 0 && k.Segment.Version == info.Remote.Version && k.Segment.LeaderEpoch < info.LeaderEpoch {
		return true, nil
	}
	p := f.led[partitionID{k.Topic, k.Partition}]
	if p == nil {
		return false, nil
	}
	explained, err := rs.uploader.explains(ctx, f.img, p.OpenedLog(), k)
	if classify(rs.node.Image(), k) != objectUndecided { // an upload was committed meanwhile
		return false, nil
	}
	return !explained, err
}

func (rs *resolver) readDisputedDescriptions(ctx context.Context, f *findings) error {
	names := descriptionNames(f.objects, topicsDir+"/")
	if len(f.foreignClaims) == 0 { // then the sweeper may be replacing the others
		maps.DeleteFunc(names, func(id metadata.TopicID, _ []string) bool { return f.disputed[id] == nil })
	}
	descriptions, unreadable, err := f.recovery.readDescriptions(ctx, names)
	f.badDescriptions = unreadable
	for _, d := range descriptions {
		if f.disputed[d.id] != nil || !knowsClaim(f.img, d.Claim) {
			f.descriptions[d.id] = d
		}
	}
	return err
}

// topics returns the topics that have disputed objects, or a description from another history.
func (f *findings) topics() []metadata.TopicID {
	ids := slices.AppendSeq(slices.Collect(maps.Keys(f.disputed)), maps.Keys(f.descriptions))
	slices.SortFunc(ids, compareIDs)
	return slices.Compact(ids)
}

func (f *findings) topicName(id metadata.TopicID) string {
	if t := f.img.TopicByID(id); t != nil {
		return t.Name
	}
	if d := f.descriptions[id]; d != nil && d.Tiered {
		return d.Name
	}
	return "directory " + metadata.TopicDir(id)
}

// eachPartition calls fn with the objects of each partition among keys, which are sorted by partition.
func eachPartition(keys []metadata.RemoteKey, fn func(first metadata.RemoteKey, offsets string)) {
	groups := groupByPartition(keys)
	for _, k := range keys {
		segments := groups[partitionID{k.Topic, k.Partition}]
		delete(groups, partitionID{k.Topic, k.Partition})
		if len(segments) == 0 {
			continue
		}
		from, upTo := segments[0].Base, segments[0].End
		for _, s := range segments {
			from, upTo = min(from, s.Base), max(upTo, s.End)
		}
		fn(k, fmt.Sprintf("%s among offsets %d to %d", text.Counted(len(segments), "object"), from, upTo-1))
	}
}

func (rs *resolver) describeFindings(f *findings, report *Report) {
	problem := func(format string, args ...any) {
		report.Problems = append(report.Problems, fmt.Sprintf(format, args...))
	}
	for _, mark := range f.marks {
		problem("%v", mark.conflict())
	}
	if len(f.foreignClaims) > 0 {
		problem("%v. Stop the copy if one is running. Then kbroker tier reattach or discard resumes deletions. "+
			"Only reattach restores a longer retention that a rollback has undone", ErrSharedStore)
	}
	if err := holdError(rs.node.Image()); err != nil {
		problem("%v", err)
	}
	for _, id := range f.topics() {
		eachPartition(f.disputed[id], func(k metadata.RemoteKey, objects string) {
			problem("%s-%d: the metadata can't explain %s. kbroker tier reattach adds them to the topic, and kbroker tier "+
				"discard deletes them", f.topicName(id), k.Partition, objects)
		})
	}
	conflicting := groupByPartition(f.conflicting)
	eachPartition(f.conflicting, func(k metadata.RemoteKey, _ string) {
		var keys []string
		for _, s := range conflicting[partitionID{topic: k.Topic, partition: k.Partition}] {
			keys = append(keys, s.Key(f.img.RemoteStoreID(), k.Topic, k.Partition))
		}
		problem("%s-%d: %s. kbroker tier discard deletes them", f.topicName(k.Topic), k.Partition, describeConflicting(keys))
	})
	eachPartition(f.superseded, func(k metadata.RemoteKey, objects string) {
		problem("%s-%d: this cluster doesn't use %s. They are failed uploads, or have the other history's records. "+
			"kbroker tier discard deletes them", f.topicName(k.Topic), k.Partition, objects)
	})
	eachPartition(unaccepted(f.img, f.missing), func(k metadata.RemoteKey, objects string) {
		problem("%s-%d: the store lacks %s. Put them back, or run kbroker tier accept-loss if they are lost",
			f.topicName(k.Topic), k.Partition, objects)
	})
	for _, c := range rs.uploader.stalledCopies() {
		if f.disputed[c.partition.TopicID()] == nil {
			advice := "No other replica has them, so run kbroker tier accept-loss"
			if waiting := slices.Concat(c.holders, c.silent); len(waiting) > 0 {
				advice = fmt.Sprintf("Bring brokers %v back in sync, or run kbroker tier accept-loss if they are lost", waiting)
			}
			problem("%v: offsets %d to %d are neither in the store nor in the leader's log. %s", c.partition.Name(),
				c.lacking.Start, c.lacking.End-1, advice)
		}
	}
	report.Problems = slices.Concat(report.Problems, rs.describeUncopiedDamage(), rs.describeUnreadable(f))
	for _, origin := range Origins(f.img) {
		note := fmt.Sprintf("Restored records are in the directory %s of the former cluster. Don't delete it.", origin)
		if !slices.Contains(takenOver(f.img), origin) {
			note += " Its objects don't expire until you run kbroker tier take-over."
		}
		report.Notes = append(report.Notes, note)
	}
}

// describeUncopiedDamage lists the damage in this broker's logs at which copying stops.
func (rs *resolver) describeUncopiedDamage() (problems []string) {
	rs.eachTiered(func(p *replica.Partition) bool {
		damaged := p.OpenedLog().Integrity().Damaged()
		if v, ok := p.TieredLeader(); ok && len(damaged.EndingAbove(v.Remote.Next())) > 0 {
			problems = append(problems, fmt.Sprintf("%v: offsets %v are damaged, so they can't be copied. Run kbroker "+
				"cluster scrub", p.Name(), damaged[len(damaged)-1]))
		}
		return true
	})
	slices.Sort(problems)
	return problems
}
