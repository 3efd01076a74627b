package tier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// Action is an operator's decision about the contents of the store. Each is a subcommand of kbroker tier.
type Action string

// The actions of Resolve.
const (
	// Check decides nothing. If objects are missing, the brokers keep their local copies from then on.
	Check Action = "check"
	// Reattach adds unexplained objects to their topics. Deletions stay suspended if resuming them would delete records.
	Reattach Action = "reattach"
	// ReattachAndExpire is Reattach with --drop-expired.
	ReattachAndExpire Action = "reattach-and-expire"
	// Discard lets the sweeper delete unexplained objects. It changes nothing if retention would delete others.
	Discard Action = "discard"
	// DiscardAndExpire is Discard with --drop-expired.
	DiscardAndExpire Action = "discard-and-expire"
	// AcceptLoss resumes copying although objects or uncopied records are missing.
	AcceptLoss Action = "accept-loss"
	// TakeOver lets the sweeper delete the objects in the directories of former clusters when their records expire.
	// It also takes back what another cluster has taken over. It changes nothing if objects would be deleted at once.
	TakeOver Action = "take-over"
	// TakeOverAndExpire is TakeOver with --drop-expired.
	TakeOverAndExpire Action = "take-over-and-expire"
)

func (a Action) discards() bool { return a == Discard || a == DiscardAndExpire }

// Report is the result of Resolve. Its entries are messages for the operator.
type Report struct {
	// Done is what the action has changed, and Problems is what remains to be decided.
	Done     []string `json:"done"`
	Problems []string `json:"problems"`
	Notes    []string `json:"notes"`
}

// findings are the differences between the store and the metadata that need an operator's decision.
type findings struct {
	*surveyed
	recovery *recovery
	// foreignClaims are the names of the claims that the metadata doesn't know.
	foreignClaims []string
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

// Resolve compares the store with the metadata, applies an operator's decision, and compares them again.
func (m *Manager) Resolve(ctx context.Context, action Action) (report Report, err error) {
	if err := m.resolving.acquire(ctx); err != nil {
		return report, err
	}
	defer m.resolving.release()
	if !usesStore(m.node.Image()) {
		return Report{Notes: []string{"No topic has been tiered yet."}}, m.probe(ctx)
	}
	defer m.saveBadRecord(ctx)
	if _, err := m.verify(ctx); err != nil && !errors.Is(err, ErrIncompleteStore) {
		return report, err
	}
	if action.discards() {
		if err := m.requireStopped(ctx, m.node.Image().RemoteStoreID()); err != nil {
			return report, err
		}
	}
	f, err := m.inspect(ctx)
	if err != nil {
		return report, err
	}
	switch action {
	case Check:
		err = m.check(ctx, f, &report)
		return report, err
	case Reattach, ReattachAndExpire:
		err = m.reattach(ctx, action, f, &report)
	case Discard, DiscardAndExpire:
		err = m.discardUnexplained(ctx, action, f, &report)
	case AcceptLoss:
		if err = m.acceptLoss(ctx, f, &report); err == nil && len(f.disputed) == 0 {
			err = m.replaceUnreadable(ctx, f, &report)
		}
	case TakeOver, TakeOverAndExpire:
		err = m.takeOverOrigins(ctx, action, f.img, &report)
	default:
		err = fmt.Errorf("unknown action %q", action)
	}
	if err == nil {
		f, err = m.inspect(ctx)
	}
	if err == nil && action == AcceptLoss { // the objects that this broker can't replace decide the outcome too
		err = m.checkContents(ctx, f, &report)
	}
	if err == nil {
		err = m.resumeDeletions(ctx, action, f, &report)
	}
	if err != nil {
		return report, err
	}
	m.describeFindings(f, &report)
	if err := m.announceResolution(ctx, f); err != nil {
		return report, err
	}
	report.Problems = append(report.Problems, m.describeOffline(ctx)...)
	return report, nil
}

// maxInspections limits the attempts of inspect. The sweeper may replace a description right after it was listed.
const maxInspections = 3

func (m *Manager) inspect(ctx context.Context) (f *findings, err error) {
	for range maxInspections {
		if f, err = m.inspectOnce(ctx); !errors.Is(err, objectstore.ErrNotFound) {
			break
		}
	}
	return f, err
}

func (m *Manager) inspectOnce(ctx context.Context) (*findings, error) {
	s, err := m.survey(ctx, m.node.Image())
	if err != nil {
		return nil, err
	}
	storeID := s.img.RemoteStoreID()
	f := &findings{surveyed: s, recovery: &recovery{store: m.cfg.Store, storeID: storeID, parallelism: m.parallelism()},
		disputed: map[metadata.TopicID][]metadata.RemoteKey{}, descriptions: map[metadata.TopicID]*description{},
		led: map[partitionID]*replica.Partition{}}
	f.recovery.addListing("", s.objects)
	claims, err := m.listClaims(ctx, storeID)
	if err != nil {
		return nil, err
	}
	f.foreignClaims = claims.foreign
	f.marks = claims.marks
	m.node.Partitions(func(p *replica.Partition) bool {
		info := s.img.Partition(p.Name().Topic, p.Name().Partition)
		if info != nil && info.Leader == m.node.NodeID() && p.OpenedLog() != nil {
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
		switch disputed, err := m.disputes(ctx, f, k); {
		case err != nil:
			return nil, err
		case disputed:
			f.disputed[k.Topic] = append(f.disputed[k.Topic], k)
		}
	}
	return f, m.readDisputedDescriptions(ctx, f)
}

// disputes reports whether an object that the metadata can't judge needs a decision.
func (m *Manager) disputes(ctx context.Context, f *findings, k metadata.RemoteKey) (bool, error) {
	info := partitionOf(f.img, k)
	if len(f.foreignClaims) > 0 && k.Segment.Version == info.Remote.Version && k.Segment.LeaderEpoch < info.LeaderEpoch {
		return true, nil
	}
	p := f.led[partitionID{k.Topic, k.Partition}]
	if p == nil {
		return false, nil
	}
	explained, err := m.explains(ctx, f.img, p.OpenedLog(), k)
	if classify(m.node.Image(), k) != objectUndecided { // an upload was committed meanwhile
		return false, nil
	}
	return !explained, err
}

func (m *Manager) readDisputedDescriptions(ctx context.Context, f *findings) error {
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

func (m *Manager) describeFindings(f *findings, report *Report) {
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
	if err := holdError(m.node.Image()); err != nil {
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
	for _, g := range m.gaps() {
		if f.disputed[g.partition.TopicID()] == nil {
			advice := "No other replica has them, so run kbroker tier accept-loss"
			if waiting := slices.Concat(g.holders, g.silent); len(waiting) > 0 {
				advice = fmt.Sprintf("Bring brokers %v back in sync, or run kbroker tier accept-loss if they are lost", waiting)
			}
			problem("%v: offsets %d to %d are neither in the store nor in the leader's log. %s", g.partition.Name(),
				g.lacking.Start, g.lacking.End-1, advice)
		}
	}
	report.Problems = slices.Concat(report.Problems, m.describeUncopiedDamage(), m.describeUnreadable(f))
	for _, origin := range Origins(f.img) {
		note := fmt.Sprintf("Restored records are in the directory %s of the former cluster. Don't delete it.", origin)
		if !slices.Contains(takenOver(f.img), origin) {
			note += " Its objects don't expire until you run kbroker tier take-over."
		}
		report.Notes = append(report.Notes, note)
	}
}

// describeUncopiedDamage lists the holes in this broker's logs at which copying stops.
func (m *Manager) describeUncopiedDamage() (problems []string) {
	m.eachTiered(func(p *replica.Partition) bool {
		holes := p.OpenedLog().Damaged()
		if v, ok := p.TieredLeader(); ok && len(holes) > 0 && holes[len(holes)-1].End > v.Remote.Next() {
			problems = append(problems, fmt.Sprintf("%v: offsets %v are damaged, so they can't be copied. Run kbroker "+
				"cluster scrub", p.Name(), holes[len(holes)-1]))
		}
		return true
	})
	slices.Sort(problems)
	return problems
}

// gap is a partition whose copying waits for records that its leader lacks.
type gap struct {
	replicaStarts
	partition   *replica.Partition
	leaderEpoch int32
}

// gaps returns the gaps in the partitions that this broker leads, sorted by name.
func (m *Manager) gaps() (gaps []gap) {
	m.eachTiered(func(p *replica.Partition) bool {
		if v, ok := p.TieredLeader(); ok {
			// If an in-sync follower may have the records, the leadership is about to move there.
			if s := m.starts(p, v); s.check() != nil && s.successor < 0 && !s.awaited {
				gaps = append(gaps, gap{s, p, v.LeaderEpoch})
			}
		}
		return true
	})
	slices.SortFunc(gaps, func(a, b gap) int {
		return strings.Compare(a.partition.Name().String(), b.partition.Name().String())
	})
	return gaps
}

// discardUnexplained records the decision to delete the disputed objects. The sweeper deletes them after its usual
// checks, so a copy of the cluster that is still running keeps them.
func (m *Manager) discardUnexplained(ctx context.Context, action Action, f *findings, report *Report) error {
	if len(f.marks) > 0 {
		return f.marks[0].conflict()
	}
	var tombstones []string
	for _, k := range f.conflicting {
		tombstones = append(tombstones, objectTombstone(k))
	}
	discarded := slices.Concat(f.conflicting, f.superseded)
	if f.awaitsResumption() { // a deletion after a rollback may cover objects that were unexplained until then
		discarded = append(discarded, m.forecast(f).unconfirmedGarbage()...)
	}
	for _, id := range f.topics() {
		discarded = append(discarded, f.disputed[id]...)
	}
	if err := m.requireUnused(ctx, f.img.RemoteStoreID(), discarded); err != nil {
		return err
	}
	if action == Discard {
		if err := report.reject(m.forecast(f).ofDiscard()); err != nil {
			return err
		}
	}
	for _, id := range f.topics() {
		t, versions := f.img.TopicByID(id), map[int32]int64{}
		for _, k := range f.disputed[id] {
			p := partitionOf(f.img, k)
			if p != nil && rivalMayHaveExpired(p.Remote, k.Segment) { // a skipped version is then no evidence
				tombstones = append(tombstones, objectTombstone(k))
			}
			if t != nil && p == nil {
				tombstones = append(tombstones, partitionDir(k))
			} else {
				versions[k.Partition] = max(versions[k.Partition], k.Segment.Version+1)
			}
		}
		if t == nil {
			tombstones = append(tombstones, metadata.TopicDir(id))
		} else if err := m.skipVersions(ctx, f.img, t, versions); err != nil {
			return err
		}
	}
	if len(tombstones) > 0 {
		if err := m.do(ctx, metadata.ChangeTombstones{Add: slices.Compact(tombstones)}); err != nil {
			return err
		}
	}
	eachPartition(discarded, func(k metadata.RemoteKey, objects string) {
		report.Done = append(report.Done, fmt.Sprintf("%s-%d: scheduled the deletion of %s", f.topicName(k.Topic),
			k.Partition, objects))
	})
	return nil
}

// skipVersions raises the versions of a topic's remote logs, which turns the objects of earlier versions into garbage.
func (m *Manager) skipVersions(
	ctx context.Context, img *metadata.Image, t *metadata.TopicInfo, versions map[int32]int64,
) error {
	op := metadata.AttachRemoteLogs{StoreID: img.RemoteStoreID(), TopicID: t.ID, Name: t.Name}
	for _, n := range slices.Sorted(maps.Keys(versions)) {
		p := t.Partitions[n]
		op.Logs = append(op.Logs, metadata.AttachedLog{Partition: n, OldLeaderEpoch: p.LeaderEpoch,
			OldVersion: describeLog(p).Version, Version: versions[n]})
	}
	if len(op.Logs) == 0 {
		return nil
	}
	return m.do(ctx, op)
}

func (m *Manager) acceptLoss(ctx context.Context, f *findings, report *Report) error {
	if len(f.disputed) > 0 {
		report.Problems = append(report.Problems, "no loss was accepted, because unexplained objects may hold the records")
		return nil
	}
	for _, g := range m.gaps() {
		m.updateLeadership(g.partition, g.leaderEpoch, func(l *leadership) { l.skipTo = g.lacking.End })
		m.log.Warn("accepting the loss of records that were never copied to tiered storage", "partition",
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
	if err := m.setState(ctx, metadata.TieringAcceptedLoss, strconv.FormatInt(latest, 10)); err != nil {
		return err
	}
	eachPartition(missing, func(k metadata.RemoteKey, objects string) {
		report.Done = append(report.Done, fmt.Sprintf("%s-%d: accepted the loss of %s", f.topicName(k.Topic),
			k.Partition, objects))
	})
	return nil
}

func (m *Manager) setState(ctx context.Context, key metadata.TieringKey, value string) error {
	err := m.do(ctx, metadata.SetTieringState{Key: key, Old: m.node.Image().TieringState(key), New: value})
	if err == nil && m.node.Image().TieringState(key) != value {
		err = errors.New("another kbroker tier command is running; try again")
	}
	return err
}

// removeForeignClaims ends the suspension of deletions. If the other cluster is still running, it claims the store
// again before the sweeper's grace period is over.
func (m *Manager) removeForeignClaims(ctx context.Context, f *findings, report *Report) error {
	for _, name := range f.foreignClaims {
		if err := m.deleteSmall(ctx, claimsOf(f.img.RemoteStoreID())+"/"+name); err != nil {
			return err
		}
	}
	if len(f.foreignClaims) > 0 {
		report.Done = append(report.Done, "removed the other claims on the store")
	}
	f.foreignClaims, f.superseded = nil, nil
	return nil
}

// announceResolution makes all brokers check the store again. This broker does so before the call returns, so that its
// status agrees with the report.
func (m *Manager) announceResolution(ctx context.Context, f *findings) error {
	if err := m.setState(ctx, metadata.TieringResolved, m.newToken()); err != nil {
		return err
	}
	if _, err := m.verify(ctx); err != nil {
		return nil //nolint:nilerr // the report lists the missing objects
	}
	m.setMissing(f.img, f.missing)
	m.takeOverAll(ctx)
	m.eachTiered(func(p *replica.Partition) bool {
		m.forgetCopyError(p)
		return true
	})
	m.removeIdleCopiers()
	// The stored descriptions may be those of a discarded history, which would mislead a later restore or reattachment.
	if m.sweeper.active.Load() && m.sweep(ctx) == nil && m.sweeper.surveyed.Load() {
		_ = m.publish(ctx) // this and sweep log their own errors
	}
	wake.Signal(m.startsChanged)
	return nil
}
