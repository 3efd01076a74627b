package tier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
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
	// AcceptLoss replaces or gives up missing and corrupt objects, and gives up lost records that were never copied.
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

// resolver runs the operators' commands.
type resolver struct {
	*env
	deleter   smallDeleter
	queue     *deletionQueue
	missing   *missingObjects
	identity  *storeIdentity
	ownership *ownership
	checker   *checker
	resetter  *logResetter
	catalog   *catalog
	schemas   *schemaSaver
	uploader  *uploader
	sweeper   *sweeper

	// busy is held while a command runs.
	busy lock
	// resolved signals that an operator's command may have solved the problems that this broker has recorded.
	resolved chan struct{}
}

func (rs *resolver) resolve(ctx context.Context, action Action) (report Report, err error) {
	if err := rs.busy.acquire(ctx); err != nil {
		return report, err
	}
	defer rs.busy.release()
	if !usesStore(rs.node.Image()) {
		return Report{Notes: []string{"No topic has been tiered yet."}}, rs.identity.probe(ctx)
	}
	defer rs.checker.saveBadRecord(ctx)
	if _, err := rs.identity.verify(ctx); err != nil && !errors.Is(err, ErrIncompleteStore) {
		return report, err
	}
	if action.discards() {
		if err := rs.checkDiscardEarly(ctx, action, &report); err != nil {
			return report, err
		}
		if err := rs.ownership.requireStopped(ctx, rs.node.Image().RemoteStoreID()); err != nil {
			return report, err
		}
	}
	f, err := rs.inspect(ctx)
	if err != nil {
		return report, err
	}
	switch action {
	case Check:
		err = rs.check(ctx, f, &report)
		return report, err
	case Reattach, ReattachAndExpire:
		err = rs.reattach(ctx, action, f, &report)
	case Discard, DiscardAndExpire:
		err = rs.discardUnexplained(ctx, action, f, &report)
	case AcceptLoss:
		err = rs.acceptLoss(ctx, f, &report)
	case TakeOver, TakeOverAndExpire:
		err = rs.takeOverOrigins(ctx, action, f.img, &report)
	default:
		err = fmt.Errorf("unknown action %q", action)
	}
	if err == nil {
		f, err = rs.inspect(ctx)
	}
	if err == nil && action == AcceptLoss { // the objects that this broker can't replace decide the outcome too
		err = rs.checkContents(ctx, f, &report)
	}
	if err == nil {
		err = rs.resumeDeletions(ctx, action, f, &report)
	}
	if err != nil {
		return report, err
	}
	if err := rs.reportFindings(ctx, f, &report); err != nil {
		return report, err
	}
	if err := rs.announceResolution(ctx, f); err != nil {
		return report, err
	}
	report.Problems = append(report.Problems, rs.resetter.describeOffline(ctx)...)
	return report, nil
}

// checkDiscardEarly rejects what it can before the long wait for another cluster.
func (rs *resolver) checkDiscardEarly(ctx context.Context, action Action, report *Report) error {
	f, err := rs.inspect(ctx)
	if err == nil {
		_, err = rs.planDiscard(ctx, action, f, report)
	}
	return err
}

// planDiscard returns the objects to delete, or the reason why nothing may be discarded.
func (rs *resolver) planDiscard(
	ctx context.Context, action Action, f *findings, report *Report,
) ([]metadata.RemoteKey, error) {
	if len(f.marks) > 0 {
		return nil, f.marks[0].conflict()
	}
	discarded := slices.Concat(f.conflicting, f.superseded)
	if f.awaitsResumption() { // a deletion after a rollback may cover objects that were unexplained until then
		discarded = append(discarded, rs.forecast(f).unconfirmedGarbage()...)
	}
	for _, id := range f.topics() {
		discarded = append(discarded, f.disputed[id]...)
	}
	if err := rs.requireUnused(ctx, f.img.RemoteStoreID(), discarded); err != nil {
		return nil, err
	}
	if action == Discard {
		if err := report.reject(rs.forecast(f).ofDiscard()); err != nil {
			return nil, err
		}
	}
	return discarded, nil
}

// maxTombstonesPerChange keeps a metadata change far below its size limit, however many objects are discarded.
const maxTombstonesPerChange = 10_000

// discardUnexplained records the decision to delete the disputed objects. The sweeper deletes them after its usual
// checks, so a copy of the cluster that is still running keeps them.
func (rs *resolver) discardUnexplained(ctx context.Context, action Action, f *findings, report *Report) error {
	discarded, err := rs.planDiscard(ctx, action, f, report)
	if err != nil {
		return err
	}
	if err := rs.recordRollback(ctx, f); err != nil {
		return err
	}
	var tombstones []string
	for _, k := range f.conflicting {
		tombstones = append(tombstones, objectTombstone(k))
	}
	for _, id := range f.topics() {
		t, versions := f.img.TopicByID(id), map[int32]int64{}
		for _, k := range f.disputed[id] {
			p := partitionOf(f.img, k)
			if p != nil { // a skipped version is no evidence once the earlier segments have expired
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
		} else if err := rs.skipVersions(ctx, f.img, t, versions); err != nil {
			return err
		}
	}
	if err := rs.addTombstones(ctx, tombstones); err != nil {
		return err
	}
	eachPartition(discarded, func(k metadata.RemoteKey, objects string) {
		report.Done = append(report.Done, fmt.Sprintf("%s-%d: scheduled the deletion of %s", f.topicName(k.Topic),
			k.Partition, objects))
	})
	return nil
}

// skipVersions raises the versions of a topic's remote logs, which turns the objects of earlier versions into garbage.
func (rs *resolver) skipVersions(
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
	return rs.do(ctx, op)
}

// removeForeignClaims ends the suspension of deletions. If the other cluster is still running, it claims the store
// again before the sweeper's grace period is over.
func (rs *resolver) removeForeignClaims(ctx context.Context, f *findings, report *Report) error {
	for _, c := range f.foreignClaims {
		if err := rs.deleter.deleteSmall(ctx, c.key); err != nil {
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
func (rs *resolver) announceResolution(ctx context.Context, f *findings) error {
	if err := rs.announce(ctx); err != nil {
		return err
	}
	if _, err := rs.identity.verify(ctx); err != nil {
		return nil //nolint:nilerr // the report lists the missing objects
	}
	rs.missing.set(f.img, f.missing)
	rs.resetter.resetAll(ctx)
	rs.eachTiered(func(p *replica.Partition) bool {
		rs.uploader.forgetCopyError(p)
		return true
	})
	rs.uploader.removeIdleCopiers()
	// The stored descriptions may be those of a discarded history, which would mislead a later restore or reattachment.
	if rs.queue.active.Load() && rs.sweeper.sweep(ctx) == nil && rs.queue.surveyed.Load() {
		_ = rs.catalog.publish(ctx) // this and sweep log their own errors
	}
	wake.Signal(rs.uploader.startsChanged)
	return nil
}

// addTombstones records the tombstones in changes of a limited size.
func (rs *resolver) addTombstones(ctx context.Context, tombstones []string) error {
	for some := range slices.Chunk(slices.Compact(tombstones), maxTombstonesPerChange) {
		if err := rs.do(ctx, metadata.ChangeTombstones{Add: some}); err != nil {
			return err
		}
	}
	return nil
}
