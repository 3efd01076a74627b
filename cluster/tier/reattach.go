package tier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
)

// restoreAdvice ends a message about objects that can't be reattached.
const restoreAdvice = "To read them, run kbroker restore --from-tiered-storage with another data directory. It only " +
	"refers to the objects, so consume or back up its records before you discard them"

// reattachment is the part of the Reattach action that concerns one topic.
type reattachment struct {
	rs     *resolver
	f      *findings
	action Action
	// topic is nil if the metadata doesn't have it. description is nil if the store has none, or the topic isn't tiered
	// in it.
	topic       *metadata.TopicInfo
	description *description
	op          metadata.AttachRemoteLogs
	missing     map[partitionID][]metadata.RemoteSegment
	// paused are the partitions that accept no records until op has been decided.
	paused         []*replica.Partition
	done, problems []string
}

func (rs *resolver) reattach(ctx context.Context, action Action, f *findings, report *Report) error {
	if err := rs.holdDeletions(ctx, action, f); err != nil {
		return err
	}
	if err := rs.recordRollback(ctx, f); err != nil {
		return err
	}
	if err := rs.reattachSchemas(ctx, f, report); err != nil {
		return err
	}
	for _, bad := range f.badDescriptions {
		report.Problems = append(report.Problems, bad+". It may have had a longer retention. Check the topic's configs, "+
			"then delete that description and run the command again")
	}
	missing := groupByPartition(f.missing)
	for _, id := range f.topics() {
		a := &reattachment{rs: rs, f: f, action: action, missing: missing, topic: f.img.TopicByID(id),
			op: metadata.AttachRemoteLogs{StoreID: f.img.RemoteStoreID(), TopicID: id, Name: f.topicName(id)}}
		if d := f.descriptions[id]; d != nil && d.Tiered {
			a.description = d
		}
		err := a.run(ctx)
		report.Problems = append(report.Problems, a.problems...)
		if rejected, ok := errors.AsType[*metadata.APIError](err); ok {
			report.Problems = append(report.Problems, fmt.Sprintf("%s: %s %s", a.op.Name, rejected.Message, restoreAdvice))
			continue
		}
		if err != nil {
			return fmt.Errorf("%s: %w", a.op.Name, err)
		}
		report.Done = append(report.Done, a.done...)
	}
	return nil
}

func (a *reattachment) run(ctx context.Context) error {
	tiered := a.topic != nil && a.topic.Partitions[0].Remote.Active()
	switch {
	case a.topic == nil && a.f.img.HasTombstone(metadata.TopicDir(a.op.TopicID)):
		return nil
	case a.description == nil && !tiered:
		return nil // the other history has deleted these objects' records, or never described them
	}
	if err := a.plan(ctx, tiered); err != nil || len(a.done) == 0 {
		a.resume()
		return err
	}
	// The partitions stay paused while the operation may still be committed. A repetition ends that uncertainty: if it
	// is rejected, so is any earlier attempt that hasn't succeeded already.
	for {
		err := a.rs.do(a.rs.stopped, a.op)
		if _, rejected := errors.AsType[*metadata.APIError](err); err == nil || rejected {
			a.resume()
			return err
		}
		if !wake.Sleep(ctx, retryInterval) {
			return fmt.Errorf("%w. The partitions accept no requests until their next election or restart", err)
		}
	}
}

func (a *reattachment) resume() {
	for _, p := range a.paused {
		p.ResumeLeading()
	}
}

// plan fills in the operation.
func (a *reattachment) plan(ctx context.Context, tiered bool) error {
	var existing []*metadata.PartitionInfo
	if a.topic != nil {
		existing = a.topic.Partitions
		a.op.ReplicationFactor = len(existing[0].Replicas)
	}
	var described []logState
	if d := a.description; d != nil {
		described, a.op.ReplicationFactor = d.Partitions, d.ReplicationFactor
		a.planConfigs(d, tiered)
		if err := a.f.recovery.listOrigins(ctx, d.topicState); err != nil {
			return err
		}
	}
	disputed := groupByPartition(a.f.disputed[a.op.TopicID])
	a.op.Partitions = int32(max(len(existing), len(described)))
	for id := range disputed {
		a.op.Partitions = max(a.op.Partitions, min(id.partition+1, metadata.MaxPartitionsPerCluster))
	}
	for n := range a.op.Partitions {
		id := partitionID{a.op.TopicID, n}
		var state logState
		if int(n) < len(described) {
			state = described[n]
		}
		var err error
		switch {
		case int(n) >= len(existing):
			err = a.planNewLog(ctx, id, state)
		case disputed[id] != nil:
			err = a.planExistingLog(ctx, id, existing[n], state)
		default:
			a.planStart(id, existing[n], state)
			a.requireDescribedEnd(id, existing[n], state)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// planConfigs restores the topic's configs if they were rolled back too. Either history's retention may be the outdated
// one, and the shorter would expire records, so the longer applies.
func (a *reattachment) planConfigs(d *description, tiered bool) {
	img := a.f.img
	defaults := img.Layers(a.rs.cfg.Static, a.rs.node.NodeID(), "")
	configs := d.configsFor(defaults)
	if a.topic != nil {
		keepLongerRetention(configs, img.Layers(a.rs.cfg.Static, a.rs.node.NodeID(), a.topic.Name))
	}
	current := img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: d.Name})
	switch {
	case a.topic == nil:
		a.op.Configs = configs
		a.done = append(a.done, fmt.Sprintf("%s: created the topic with %s", d.Name,
			text.Counted(len(d.Partitions), "partition")))
	case (!tiered || !knowsClaim(img, d.Claim)) && !maps.Equal(configs, current):
		a.op.Configs = configs
		var settings []string
		for _, name := range slices.Sorted(maps.Keys(configs)) {
			settings = append(settings, name+"="+configs[name])
		}
		a.done = append(a.done, fmt.Sprintf("%s: set the configs to %s", d.Name, strings.Join(settings, ", ")))
	}
	a.done = append(a.done, d.describePinned(defaults, a.op.Configs)...)
}

func (a *reattachment) planNewLog(ctx context.Context, id partitionID, state logState) error {
	l, err := a.f.recovery.recoverLog(ctx, id, state)
	if err != nil {
		return err
	}
	if len(l.Losses) > 0 { // a new partition would accept other records at these offsets
		return metadata.NewAPIError(kerr.InvalidRequest, "In partition %d, %s.", id.partition, l.Losses[0])
	}
	a.add(id, &l, nil)
	return nil
}

// deletedBelow returns the offset below which the other history has expired records and deleted their objects. What it
// has only expired stays, because that history may be a copy's.
func (a *reattachment) deletedBelow(id partitionID, described logState) (offset int64) {
	for _, s := range a.missing[id] {
		if s.End <= described.Start {
			offset = max(offset, s.End)
		}
	}
	return offset
}

// firstReadable returns the first offset that an object or a replica still has. Reattaching never deletes such records,
// because the rollback may be meant to undo their deletion. Only the leader knows what the replicas have.
func (a *reattachment) firstReadable(id partitionID, info *metadata.PartitionInfo) int64 {
	first := int64(math.MaxInt64)
	start := describeLog(info).Start
	missing := map[metadata.RemoteSegment]bool{}
	for _, s := range a.missing[id] {
		missing[s] = true
	}
	for _, s := range info.Remote.From(start) {
		if !missing[s] {
			first = min(first, s.Base)
		}
	}
	if p := a.f.led[id]; p != nil {
		l, err := p.Log()
		if err != nil {
			return start
		}
		for _, r := range append(p.FollowerStarts(), replica.FollowerStart{Offset: l.LogStartOffset()}) {
			if max(r.Offset, start) < l.LogEndOffset() { // an unknown start is negative, so it keeps everything
				first = min(first, r.Offset)
			}
		}
	}
	return max(first, start)
}

func (a *reattachment) reject(id partitionID, format string, args ...any) {
	a.problems = append(a.problems, fmt.Sprintf("%s-%d: ", a.op.Name, id.partition)+fmt.Sprintf(format, args...))
}

// leaderOf returns the partition if this broker leads it, and otherwise reports where to run the command.
func (a *reattachment) leaderOf(id partitionID, info *metadata.PartitionInfo) *replica.Partition {
	if a.f.led[id] == nil {
		a.reject(id, "only its leader can reattach its objects. Run the command with the --http address of broker %d",
			info.Leader)
	}
	return a.f.led[id]
}

// planStart expires the segments whose objects the other history has deleted.
func (a *reattachment) planStart(id partitionID, info *metadata.PartitionInfo, described logState) {
	own := describeLog(info)
	start := min(a.deletedBelow(id, described), own.End, a.firstReadable(id, info))
	if start > own.Start && a.leaderOf(id, info) != nil {
		a.op.Logs = append(a.op.Logs, metadata.AttachedLog{Partition: id.partition, OldLeaderEpoch: info.LeaderEpoch,
			OldVersion: own.Version, Start: start})
		a.done = append(a.done, fmt.Sprintf("%s-%d: the records below offset %d had expired", a.op.Name, id.partition, start))
	}
}

// requireDescribedEnd reports a partition for which the other history has uploaded more, if those objects are all gone.
func (a *reattachment) requireDescribedEnd(id partitionID, info *metadata.PartitionInfo, described logState) {
	own := describeLog(info)
	from := max(own.Start, own.End, described.Start)
	reaches := func(s metadata.RemoteSegment) bool { return s.End >= described.End }
	if from < described.End && !slices.ContainsFunc(a.f.recovery.stored[""][id], reaches) {
		a.reject(id, "offsets %d to %d were uploaded, but their objects are missing. Put them back, or run kbroker tier "+
			"discard if they are lost", from, described.End-1)
	}
}

func (a *reattachment) planExistingLog(
	ctx context.Context, id partitionID, info *metadata.PartitionInfo, described logState,
) error {
	reject := func(format string, args ...any) error {
		a.reject(id, format, args...)
		return nil
	}
	if a.leaderOf(id, info) == nil {
		return nil
	}
	own := describeLog(info)
	from := max(own.End, described.Start)
	if upTo := min(own.Start, described.End); from < upTo && a.action == Reattach {
		return reject("offsets %d to %d are deleted here, but the objects may have other records there. Pass "+
			"--drop-expired to give them up. %s", from, upTo-1, restoreAdvice)
	}
	next := max(own.Start, own.End)
	readable := a.firstReadable(id, info)
	own.Start = max(own.Start, min(a.deletedBelow(id, described), readable))
	l, err := a.f.recovery.continueLog(ctx, id, own, nil)
	if err == nil && described.Start > own.Start && (len(l.Losses) > 0 || described.End > l.End) {
		own.Start = described.Start // it has also deleted objects that this metadata never listed
		l, err = a.f.recovery.continueLog(ctx, id, own, nil)
	}
	if err != nil {
		return err
	}
	if info.Remote.Empty() && len(l.Segments) > 0 && len(l.Losses) == 0 { // a remote log starts with its first object
		l.Start = max(l.Start, l.Segments[0].Base)
	}
	if described.End > l.End {
		l.Losses = append(l.Losses, fmt.Sprintf("no object continues its log at offset %d", l.End))
	}
	if len(l.Losses) > 0 {
		return reject("%s. %s", l.Losses[0], restoreAdvice)
	}
	if len(l.Segments) == 0 {
		l.Start = own.Start
	}
	if readable < l.Start {
		return reject("its objects continue a log that starts at offset %d, so reattaching them would delete the records "+
			"from offset %d. Save those, delete them with kafka-delete-records, and run the command again", l.Start, readable)
	}
	if len(l.Segments) == 0 { // the objects are incomplete uploads, or expired
		l.Start = min(l.Start, next)
		a.add(id, &l, info)
		return nil
	}
	return a.planSegments(ctx, id, info, &l)
}

// planSegments adds the segments of l to a partition that this broker leads, unless a replica would lose records.
func (a *reattachment) planSegments(
	ctx context.Context, id partitionID, info *metadata.PartitionInfo, l *RecoveredLog,
) error {
	p := a.f.led[id]
	if p.OpenedLog().Config().Compact {
		a.reject(id, "its log may be compacted at any time. Run the command again once cleanup.policy is delete")
		return nil
	}
	local, epoch, err := p.PauseLeading()
	if err != nil || epoch != info.LeaderEpoch {
		p.ResumeLeading()
		a.reject(id, "its leadership is changing. Run the command again")
		return nil
	}
	replaced := storage.OffsetRange{Start: info.Remote.Next(), End: min(local.LogEndOffset(), l.End)}
	if ids := uncomparedFollowers(replaced, local.LogStartOffset(), p.FollowerStarts()); len(ids) > 0 {
		p.ResumeLeading()
		a.reject(id, "brokers %v may have other records than the objects at offsets %d to %d, which the leader lacks. Run "+
			"the command again once those brokers are in sync. %s", ids, replaced.Start, replaced.End-1, restoreAdvice)
		return nil
	}
	same, err := a.agrees(ctx, id, local, info.Remote.Next(), l.Segments)
	if err == nil && same && local.LogEndOffset() < l.End {
		err = a.secureLocalRecords(ctx, p, l)
	} else if err == nil && same {
		same, err = a.f.recovery.survivedCompaction(ctx, id, local, l.Segments...)
	}
	if err == nil && same {
		a.paused = append(a.paused, p)
		l.leaderEpoch = max(l.leaderEpoch, local.LatestEpoch()+1)
		a.add(id, l, info)
		return nil
	}
	p.ResumeLeading()
	if isMissingOrCorrupt(err) {
		a.reject(id, "its log may have the only copy of some records: %v. Put that object back. The others stay in the "+
			"store. %s", err, restoreAdvice)
		return nil
	}
	if err == nil {
		a.reject(id, "its log has other records than the objects with offsets %d to %d, or other transaction outcomes. %s",
			l.Segments[0].Base, l.End-1, restoreAdvice)
	}
	return err
}

// secureLocalRecords checks the objects that are about to take the place of a local log with the same history, and
// builds the corrupt ones again.
func (a *reattachment) secureLocalRecords(ctx context.Context, p *replica.Partition, l *RecoveredLog) error {
	local := storage.OffsetRange{Start: p.OpenedLog().LogStartOffset(), End: p.OpenedLog().LogEndOffset()}
	for _, s := range overlapping(&metadata.RemoteLog{Segments: l.Segments}, local) {
		k := remoteKey(p, s)
		err := a.rs.checker.download(ctx, p, keyOf(a.op.StoreID, k), k)
		if isMissingOrCorrupt(err) && hasRecordsOf(p, s) {
			if _, replaceErr := a.rs.uploader.replace(ctx, p, s); replaceErr != nil {
				return fmt.Errorf("%w; replacing it: %w", err, replaceErr)
			}
			a.done = append(a.done, fmt.Sprintf("%v: replaced the corrupt object with offsets %d to %d with the records on "+
				"this broker's disk", p.Name(), s.Base, s.End-1))
		} else if err != nil {
			return err
		}
	}
	return nil
}

// agrees reports whether attaching the segments loses none of a local log's records from the offset next on.
func (a *reattachment) agrees(
	ctx context.Context, id partitionID, local *storage.Log, next int64, segments []metadata.RemoteSegment,
) (bool, error) {
	last := min(local.LogEndOffset(), segments[len(segments)-1].End) - 1
	if last < max(next, local.LogStartOffset()) {
		return true, nil
	}
	s := (&metadata.RemoteLog{Segments: segments}).From(last)[0]
	if s.Base > last { // the objects to compare with have expired
		return false, nil
	}
	return a.f.recovery.sameHistory(ctx, id, s, local, last)
}

func (a *reattachment) add(id partitionID, l *RecoveredLog, old *metadata.PartitionInfo) {
	// Skipping the version of an object makes it garbage. Only discard may do that to records that the log lacks.
	for _, s := range a.f.recovery.stored[""][id] {
		if s.End > l.End && s.Version >= l.nextVersion {
			l.version = l.nextVersion
		}
	}
	a.op.Logs = append(a.op.Logs, l.Attached(id.partition, old))
	done := "has no complete objects to reattach"
	if len(l.Segments) > 0 {
		done = fmt.Sprintf("reattached %s with offsets %d to %d", text.Counted(len(l.Segments), "object"),
			max(l.Start, l.Segments[0].Base), l.End-1)
	}
	a.done = append(a.done, fmt.Sprintf("%s-%d: %s", a.op.Name, id.partition, done))
}
