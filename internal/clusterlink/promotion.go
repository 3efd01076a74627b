package clusterlink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// promotionInterval is how often a promotion compares the two clusters.
	promotionInterval = 50 * time.Millisecond
	// forcedTimeout is how long a forced promotion waits for a source that may be gone.
	forcedTimeout = 8 * time.Second
	// txnImportTimeout is how long a promotion waits, after it has sealed its topics (frozen their end offsets), for the
	// transaction coordinators to import the source's transactional IDs.
	txnImportTimeout = 5 * time.Second

	// notPromoted is the prefix of the reason that is recorded for a topic whose latest promotion failed.
	notPromoted = "not promoted: "
)

// runPromotions executes promotions while this broker is the coordinator: it moves topics from the Promoting state to
// the Promoted state. It also removes a link whose removal has been requested.
func (l *link) runPromotions(ctx context.Context) {
	attempts := map[metadata.Promotion]*attempt{}
	for {
		changed, img := l.changed.Wait(), l.Node.Image()
		l.firstSeen.observe(img, l.Name)
		wait := l.interval()
		if !l.isCoordinator(img) {
			clear(attempts)
		} else if l.stepPromotions(ctx, img, attempts) {
			wait = promotionInterval
		}
		if !wake.SleepOr(ctx, wait, changed) {
			return
		}
	}
}

// promotionsOf returns the topics that are being promoted but are not sealed yet, grouped by promotion.
func promotionsOf(img *metadata.Image, link string) map[metadata.Promotion][]string {
	promotions := map[metadata.Promotion][]string{}
	for _, name := range img.LinkState(link).TopicsIn(metadata.Promoting) {
		f, _ := img.MirrorTopic(name)
		promotions[f.Promotion] = append(promotions[f.Promotion], name)
	}
	return promotions
}

// stepPromotions advances each promotion by one step. It returns false if there is nothing to do.
func (l *link) stepPromotions(ctx context.Context, img *metadata.Image, attempts map[metadata.Promotion]*attempt) bool {
	promotions, sealed := promotionsOf(img, l.Name), img.LinkState(l.Name).TopicsIn(metadata.Sealed)
	maps.DeleteFunc(attempts, func(p metadata.Promotion, _ *attempt) bool { return promotions[p] == nil })
	var failures []error
	for p, topics := range promotions {
		if attempts[p] == nil {
			attempts[p] = &attempt{Promotion: p}
		}
		failures = append(failures, l.advance(ctx, attempts[p], topics))
	}
	if len(sealed) > 0 {
		failures = append(failures, l.makeWritable(ctx, img, sealed))
	}
	busy := len(promotions)+len(sealed) > 0
	if l.Ending {
		if mirrors := img.LinkState(l.Name).TopicsIn(metadata.Following, metadata.Stopped); len(mirrors) > 0 {
			failures = append(failures, l.detach(ctx, mirrors, "the link was stopped"))
		} else if !busy {
			_, err := l.do(ctx, metadata.RemoveLink{Name: l.Name})
			failures = append(failures, err)
		}
	}
	if err := errors.Join(failures...); err != nil && ctx.Err() == nil {
		l.log.Debug("promotion will be retried", "error", err)
	}
	return busy || l.Ending
}

// detach starts a forced promotion of topics, without contacting the source. why is recorded as the reason.
func (l *link) detach(ctx context.Context, topics []string, why string) error {
	_, err := l.do(ctx, l.state().DetachTopics(topics, time.Now().UnixMilli(), why))
	return err
}

// advance runs one step of a promotion. It seals the topics, which freezes their end offsets, if that is safe or if the
// promotion is forced. It abandons the promotion when the deadline passes, or as soon as it finds differences from the
// source.
func (l *link) advance(ctx context.Context, a *attempt, topics []string) error {
	giveUp := func(reason string) error {
		_, err := l.do(ctx, l.state().AbandonPromotion(topics, a.Promotion, notPromoted+reason))
		return err
	}
	deadline := l.firstSeen.toLocal(a.Promotion, a.DeadlineMillis)
	var ends []metadata.MovedTopic
	var accepted []string
	var err error
	switch {
	case a.Force:
		ends, accepted, err = l.prepareForced(ctx, a, topics)
	case l.Ending:
		return giveUp("the link is being stopped")
	case !l.runs(contactSource):
		return giveUp("the link was restored from a backup or snapshot")
	case len(topics) < a.Topics:
		return giveUp("one of the topics was stopped or promoted separately. Check the link's status")
	case time.Now().After(deadline):
		return giveUp(a.waitsFor)
	default:
		limited, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		ends, accepted, err = l.prepare(limited, a, topics)
		if err != nil && (limited.Err() == nil || a.waitsFor == "") { // if the step timed out, keep the earlier reason
			a.waitsFor = err.Error()
		}
	}
	if _, permanent := errors.AsType[differencesError](err); permanent {
		return giveUp(err.Error())
	}
	if err == nil {
		err = l.recordAccepted(ctx, a.BegunMillis, accepted)
	}
	if err == nil {
		_, err = l.do(ctx, l.state().SealTopics(ends, a.Promotion))
	}
	return err
}

func (l *link) recordAccepted(ctx context.Context, begunMillis int64, differences []string) error {
	text := strings.Join(firstOf(differences, maxDifferences), "\n")
	return l.change(ctx, l.state().SetReport(metadata.ReportAccepted, strconv.FormatInt(begunMillis, 10), text))
}

// prepare checks whether the topics can be sealed. If all of the source's records are mirrored, it returns the topics
// with their end offsets, and the differences that were accepted. Otherwise, its error describes what the promotion is
// waiting for.
func (l *link) prepare(ctx context.Context, a *attempt, topics []string) ([]metadata.MovedTopic, []string, error) {
	if err := l.includeNewTopics(ctx, a); err != nil {
		return nil, nil, err
	}
	reports, err := l.drainReports(a.Promotion)
	if err != nil {
		return nil, nil, err
	}
	partitions := partitionsOf(l.Node.Image(), topics)
	if err := l.checkQuiet(ctx, a, partitions); err != nil {
		return nil, nil, err
	}
	ends, local := a.ends, l.listLocal(ctx, partitions, offsetspec.Latest)
	if err := a.checkCaughtUp(local); err != nil {
		return nil, nil, err
	}
	if err := a.checkNoDirectWrites(time.Now(), reports); err != nil {
		return nil, nil, err
	}
	differences, err := l.compare(ctx, topics, a.All, true)
	if err != nil {
		return nil, nil, err
	}
	if err := rejectDifferences(a.Promotion, differences); err != nil {
		return nil, nil, err
	}
	if err := l.recordTransactions(ctx, partitions); err != nil {
		return nil, nil, fmt.Errorf("copying the source's transactional IDs: %s", describe(err))
	}
	// Check again: the comparison took time, and may have found new topics.
	if err := l.includeNewTopics(ctx, a); err != nil {
		return nil, nil, err
	}
	if err := l.checkQuiet(ctx, a, partitions); err != nil {
		return nil, nil, err
	}
	return withEnds(topics, ends), differences, nil
}

// includeNewTopics adds newly created mirrors to a promotion that covers all topics. If there are any, it returns an
// error, so that the promotion waits for them to catch up.
func (l *link) includeNewTopics(ctx context.Context, a *attempt) error {
	added := l.state().TopicsIn(metadata.Following)
	if !a.All || len(added) == 0 {
		return nil
	}
	_, err := l.do(ctx, l.state().BeginPromotion(added, a.Promotion))
	return errors.Join(err, fmt.Errorf("topic %s has just appeared at the source and must be mirrored before the "+
		"promotion can finish", added[0]))
}

func (l *link) checkQuiet(ctx context.Context, a *attempt, partitions map[partition]int32) error {
	stable := listOffsets{partitions: partitions, timestamp: offsetspec.Latest, readCommitted: true}.send(ctx, l.source)
	ends := l.listSource(ctx, partitions, offsetspec.Latest)
	return a.checkQuiet(time.Now(), stable, ends)
}

// withEnds returns topics with their end offsets. The controller rejects a topic that has gained partitions in the
// meantime.
func withEnds(topics []string, ends map[partition]listed) []metadata.MovedTopic {
	moved, numbers := make([]metadata.MovedTopic, len(topics)), byTopic(ends)
	for i, name := range topics {
		moved[i].Name = name
		for _, n := range numbers[name] {
			moved[i].Ends = append(moved[i].Ends, ends[partition{Topic: name, Partition: n}].offset)
		}
	}
	return moved
}

// compare syncs everything except records once more, and returns how the topics would differ from the source if they
// were promoted. If all is set, the result also lists the link's topics that are stopped or not mirrored. If final is
// set, compare fails while a transaction has pending offset commits, and it reads the compatibility levels of all
// subjects. A returned error may be transient.
func (l *link) compare(ctx context.Context, topics []string, all, final bool) ([]string, error) {
	differences, err := l.compareWithSource(ctx, topics, all, final)
	return append(l.describeUnverified(topics, l.unverifiedProblem()), differences...), err
}

// compareWithSource is the part of compare that needs the source.
func (l *link) compareWithSource(ctx context.Context, topics []string, all,
	final bool) (differences []string, err error) {
	add := func(prefix string, items ...string) {
		for _, item := range items {
			differences = append(differences, prefix+item)
		}
	}
	synced, err := l.syncTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("topics: %s", describe(err))
	}
	if all {
		late, err := l.lateTopics(ctx)
		if err != nil {
			return nil, fmt.Errorf("topics: %s", describe(err))
		}
		maps.Copy(synced.rejected, late)
	}
	img := l.Node.Image()
	for _, name := range mapkeys.Sorted(synced.rejected) {
		if all || slices.Contains(topics, name) {
			add("topic "+name+" is not mirrored: ", synced.rejected[name])
		}
	}
	if all {
		add("", synced.unmatchedPatterns()...)
		if len(synced.skipped) > 0 {
			add("", l.skippedNotice(nameList(synced.skipped)))
		}
		for _, name := range img.LinkState(l.Name).TopicsIn(metadata.Stopped) {
			f, _ := img.MirrorTopic(name)
			add("topic "+name+" is stopped: ", f.Reason)
		}
	}
	add("settings of ", synced.settingsOf(topics)...)
	if l.Groups {
		groups, err := l.syncGroups(ctx, topics, groupSyncOptions{stable: final})
		if err != nil && !isAuthError(err) {
			return differences, fmt.Errorf("groups: %s", describe(err))
		}
		if err != nil {
			add("groups: ", describe(err))
		}
		add("", groups.problems()...)
	}
	if copiesRights(l.Node.Image(), l.Link) {
		rights, err := l.compareRights(ctx)
		add("", rights...)
		if err != nil {
			return differences, err
		}
	}
	if l.importsSchemas(img) {
		conflicts, err := l.syncSchemas(ctx, final)
		if err != nil {
			conflicts = append(conflicts, describe(err))
		}
		add("schemas: ", conflicts...)
	}
	return differences, ctx.Err()
}

// prepareForced returns the topics with their local end offsets, and any differences from the source that can still be
// determined. Force accepts all differences, with one exception: a transaction that may be only partly mirrored also
// requires AcceptLoss.
func (l *link) prepareForced(ctx context.Context, a *attempt,
	topics []string) ([]metadata.MovedTopic, []string, error) {
	partitions := partitionsOf(l.Node.Image(), topics)
	local := l.listLocal(ctx, partitions, offsetspec.Latest)
	if err := firstError(local, "in this cluster"); err != nil {
		return nil, nil, err
	}
	if !a.observe(time.Now(), local) || time.Since(a.unchangedSince) < promotionInterval {
		return nil, nil, errors.New("the mirror's end offsets are not stable yet: the fetchers may still be running")
	}
	moved := withEnds(topics, local)
	if a.Why != "" {
		for i := range moved {
			moved[i].Reason = a.Why
		}
		return moved, nil, nil
	}
	producers, err := l.localProducers(ctx, partitions)
	if err != nil {
		return nil, nil, err
	}
	limited, cancel := context.WithTimeout(ctx, forcedTimeout)
	defer cancel()
	source := l.listSource(limited, partitions, offsetspec.Latest)
	differences := splitTransactions(producers, local, source)
	if err := rejectDifferences(a.Promotion, differences); err != nil {
		return nil, nil, err
	}
	for i, t := range moved {
		if difference := forcedDifference(t, source); difference != "" {
			moved[i].Reason = "forced; " + difference
			differences = append(differences, "topic "+t.Name+": "+difference)
		}
	}
	for _, p := range producers {
		if p.openFrom >= 0 {
			differences = append(differences, fmt.Sprintf("the open transaction of producer %d in %v, from offset %d, was "+
				"aborted", p.id, p.tp, p.openFrom))
		}
	}
	others, err := l.compareWithSource(limited, topics, a.All, false)
	if err != nil {
		others = append(others, "topics, topic configs and groups were not fully compared with the source: "+describe(err))
	}
	_ = l.recordTransactions(limited, partitions) // best effort: the source may be gone

	// Unverified topics come first, because only maxDifferences are listed.
	return moved, slices.Concat(l.describeUnverified(topics, unverifiedCauses), differences, others), nil
}

// makeWritable makes sealed topics writable. First it aborts the transactions that were open at the source, and lowers
// any committed offsets that are beyond the end offset, because consumers would otherwise skip new records.
func (l *link) makeWritable(ctx context.Context, img *metadata.Image, topics []string) error {
	partitions, forced, recent := map[partition]int32{}, false, false
	requested, all := false, false
	for _, name := range topics {
		f, _ := img.MirrorTopic(name)
		forced = forced || f.Promotion.Force
		requested = requested || f.Promotion.Why == ""
		all = all || f.Promotion.All
		recent = recent || time.Since(l.firstSeen.at(f.SealedMillis)) < txnImportTimeout
		for n, p := range img.Topic(name).Partitions {
			partitions[partition{Topic: name, Partition: int32(n)}] = p.LeaderEpoch
		}
	}
	// The request carries the leader epochs that were assigned when the topics were sealed, so a successful response
	// proves that the leader has stopped mirroring.
	ends := l.listLocal(ctx, partitions, offsetspec.Latest)
	if err := firstError(ends, "in this cluster"); err != nil {
		return err
	}
	if err := l.abortTransactions(ctx, partitions); err != nil {
		return err
	}
	if forced && l.Groups {
		if err := l.lowerOffsets(ctx, ends); err != nil {
			return err
		}
	}
	if recent && len(img.LinkState(l.Name).PendingProducers()) > 0 {
		return errors.New("the source's transactional IDs are still being imported")
	}
	if requested { // before the topics can be deleted
		_ = l.recordPromotion(ctx, all) // if the write fails, the command or the next sync repeats it
	}
	_, err := l.do(ctx, l.state().FinishPromotion(topics))
	if err == nil {
		l.log.Info("promoted topics", "topics", firstOf(topics, maxListed), "count", len(topics))
	}
	return err
}

// lowerOffsets caps committed group offsets at the log end offsets. A committed offset can exceed the end offset only
// if the mirror was truncated.
func (l *link) lowerOffsets(ctx context.Context, ends map[partition]listed) error {
	img := l.Node.Image()
	if img.Topic(metadata.ConsumerOffsetsTopic) == nil {
		return nil
	}
	for _, b := range slices.DeleteFunc(img.Brokers(), func(b *metadata.BrokerInfo) bool { return b.Fenced }) {
		listed, err := (&kmsg.ListGroupsRequest{Version: 4}).RequestWith(ctx, localBroker{l.Service, b.ID})
		if err != nil {
			return err
		}
		for _, g := range listed.Groups {
			if g.GroupState != "Empty" || g.ProtocolType == "share" {
				continue // active consumers detect the truncation through the leader epoch
			}
			coordinator, offsets, err := l.localOffsets(ctx, g.Group)
			if err != nil {
				return err
			}
			lowered := groupOffsets{}
			for tp, o := range offsets {
				if end, ok := ends[tp]; ok && o.offset > end.offset {
					lowered[tp] = committed{end.offset, o.metadata}
				}
			}
			if err := commit(ctx, coordinator, g.Group, lowered); err != nil {
				return err
			}
		}
	}
	return nil
}

// Promoting reports whether a promotion is in progress on any link.
func (s *Service) Promoting() bool {
	img := s.Node.Image()
	return slices.ContainsFunc(mapkeys.Sorted(s.runningLinks()), func(name string) bool {
		return len(img.LinkState(name).TopicsIn(metadata.Promoting, metadata.Sealed)) > 0
	})
}
