package backup

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
)

// RestoreRequest describes what to restore.
type RestoreRequest struct {
	// Name is the backup to restore. If it is empty, the default is the first backup that was taken after Until, or the
	// latest backup if there is none or Until is not set.
	Name string
	// Until is the target time of a point-in-time restore: later records are omitted. The zero value omits nothing.
	Until time.Time
	// Topics are the topics to restore; empty means all. Internal topics and SchemasTopic are always restored.
	Topics       []string
	SchemasTopic string
	// AcceptLoss lets the restore proceed even if some of the requested records are not in any backup.
	AcceptLoss bool
	Expired    ExpiredPolicy
	// NodeID is the broker to restore, or -1 if the backup has only one broker.
	NodeID int32
	// Alone restores all partitions of a cluster's backup to a single standalone broker.
	Alone bool
	// Static is the configuration of the broker that will be started.
	Static *config.Static
	// Tiered, if set, adds the topics in tiered storage. A backup is then optional, and Until must not be set.
	Tiered *TieredSource
}

func (r RestoreRequest) wantsTopic(name string) bool {
	return len(r.Topics) == 0 || slices.Contains(r.Topics, name) || metadata.IsInternalTopic(name) ||
		name == r.SchemasTopic
}

// firstCandidate returns the index of the first backup that may be the requested one.
func (r RestoreRequest) firstCandidate(names []string) (int, error) {
	switch {
	case r.Name != "" || len(names) == 0:
		return indexOf(names, r.Name)
	case r.Until.IsZero():
		return len(names) - 1, nil
	}
	after, _ := slices.BinarySearch(names, nameAfter("", r.Until))
	return min(len(names)-1, after), nil
}

// prefersLater reports whether a candidate backup was taken before the target time, so that a later backup should be
// used. It checks the manifest's time, because a backup's name shows a later time than its manifest if a clock was set
// back (see nameAfter).
func (r RestoreRequest) prefersLater(m *Manifest) bool {
	return r.Name == "" && m.Time.Before(r.Until.Truncate(time.Millisecond))
}

// rewinds reports whether the requested time is before a backup's consistent point.
func (r RestoreRequest) rewinds(m *Manifest) bool {
	return !r.Until.IsZero() && r.Until.Truncate(time.Millisecond).Before(m.Time)
}

// missingTopicError means that the chosen backup doesn't have a requested topic.
type missingTopicError struct{ backup, topic string }

func (e *missingTopicError) Error() string {
	return fmt.Sprintf("backup %s has no topic %q", e.backup, e.topic)
}

// planner decides what a restore writes, and compares that with the request. It does no I/O: its inputs are the
// manifests, the current time, and the batches that the caller passes to its scans.
type planner struct {
	RestoreRequest
	now    time.Time
	backup *Manifest
	// earlier is the last backup before Until, or nil.
	earlier *Manifest
	// source is the cluster metadata that the backup contains, with the pinned configs.
	source *metadata.Image
	// brokers are the node IDs of the restored cluster.
	brokers []int32
	plan    *plan
	splits  splitPoints
	// losses describes the requested records that are not in any backup. expiring describes those that retention would
	// delete.
	losses, expiring []string
	// outOfOrder is history.outOfOrder.
	outOfOrder []string
	pinned     pinnedDefaults
	// raised has, by topic, a longer retention.ms from tiered storage that replaces the backup's.
	raised map[string]int64
	notes  []string
}

// scanner runs scans to completion, and reports whether it succeeded.
type scanner func([]*scan) bool

// newPlanner checks a request against the chosen backup. earlier is needed only if the target time is before the chosen
// backup's consistent point.
func newPlanner(r RestoreRequest, backup, earlier *Manifest, now time.Time) (*planner, error) {
	source, err := metadata.DecodeSnapshot(backup.Metadata)
	if err != nil {
		return nil, fmt.Errorf("the backup's metadata is %w: %w", errCorrupt, err)
	}
	pl := &planner{RestoreRequest: r, now: now, backup: backup, earlier: earlier, source: source,
		plan: newPlan(backup, r.wantsTopic), splits: splitPoints{}}
	if err := pl.chooseBrokers(); err != nil {
		return nil, err
	}
	for _, topic := range r.Topics {
		if source.Topic(topic) == nil {
			return nil, &missingTopicError{backup.Name, topic}
		}
	}
	if err := pl.pinDefaults(); err != nil {
		return nil, err
	}
	pl.losses = (&Manifest{Partitions: pl.plan.partitions}).Missing()
	return pl, nil
}

func (pl *planner) chooseBrokers() error {
	switch all := pl.backup.Brokers; {
	case pl.Alone || len(all) == 1:
		if pl.NodeID < 0 {
			pl.NodeID = all[0]
		}
		pl.brokers = []int32{pl.NodeID}
	case slices.Contains(all, pl.NodeID):
		pl.brokers = all
	default:
		return fmt.Errorf("the backup was taken from a cluster with brokers %v. Restore each broker with its --node-id, or "+
			"pass --standalone to restore all partitions to a standalone broker", all)
	}
	return nil
}

// rounds is an iterator over the scans that planning needs. Each round depends on the results of the previous ones, so
// the caller must run a round's scans to completion before it continues. After the last round, the caller calls finish.
func (pl *planner) rounds(yield func([]*scan) bool) {
	if pl.findDecisions(yield) && pl.rewind(yield) && pl.Expired != KeepExpired {
		pl.findExpiring(yield)
	}
}

// findDecisions reads the commit decisions from __transaction_state.
func (pl *planner) findDecisions(run scanner) bool {
	var scans []*scan
	var results []*decisionScan
	for _, p := range pl.plan.partitions {
		if p.Topic == metadata.TransactionStateTopic {
			s := &decisionScan{partition: p, until: pl.Until.UnixMilli(), splits: splitPoints{},
				pending: map[string]kmsg.TxnMetadataValue{}}
			scans, results = append(scans, &scan{chunks: p.Chunks, visit: s.visit}), append(results, s)
		}
	}
	if !run(scans) {
		return false
	}
	for _, s := range results {
		for _, d := range s.pending {
			pl.plan.decided[d.ProducerID] = d
		}
		maps.Copy(pl.splits, s.splits) // no conflicts: each producer has one coordinator
		if s.loss != "" {
			pl.losses = append(pl.losses, s.loss)
		}
	}
	return true
}

// rewind changes the plan to restore the target time, if Until is set.
func (pl *planner) rewind(run scanner) bool {
	if until := pl.Until.Truncate(time.Millisecond); until.After(pl.backup.Time) {
		pl.losses = append(pl.losses, fmt.Sprintf("backup %s ends at %s, so everything written from then until %s is "+
			"missing", pl.backup.Name, pl.backup.Time.Format(time.RFC3339Nano), until.UTC().Format(time.RFC3339Nano)))
	}
	if !pl.rewinds(pl.backup) {
		pl.losses = append(pl.losses, pl.uncopiedRecords(pl.backup)...)
		return true
	}
	h := &history{plan: pl.plan, until: pl.Until.UnixMilli(), splitPoints: pl.splits}
	if pl.earlier != nil {
		pl.losses = slices.Concat(pl.losses, pl.deletedTopics(), pl.uncopiedRecords(pl.earlier))
		// If the cluster was restored between the two backups, the same offsets can hold different records.
		if img, err := metadata.DecodeSnapshot(pl.earlier.Metadata); err == nil && img.Formation() == pl.source.Formation() {
			h.earlier = pl.earlier.byPartition()
		} else {
			pl.losses = append(pl.losses, fmt.Sprintf("the cluster was restored after backup %s. If that happened after the "+
				"requested time, the records come from the restored cluster, not the original one", pl.earlier.Name))
		}
	}
	if !h.rewind(run) {
		return false
	}
	var joined []string
	for _, p := range pl.plan.partitions {
		if pl.plan.joins[p.TopicPartition()] != nil {
			joined = append(joined, p.Topic)
		}
	}
	if len(joined) > 0 {
		pl.note("Records that were deleted or compacted after the requested time were taken from "+
			"backup %s: %s.", pl.earlier.Name,
			text.Some(slices.Compact(joined), 10))
	}
	pl.losses = append(pl.losses, h.losses...)
	pl.outOfOrder = h.outOfOrder
	if pl.earlier == nil {
		pl.noteNoEarlierBackup()
	}
	return true
}

// noteNoEarlierBackup explains what a restore can't know about a time before the first backup.
func (pl *planner) noteNoEarlierBackup() {
	pl.note("The requested time is before the first backup (%s). Topics that were deleted in between are missing.",
		pl.backup.Time.Format(time.RFC3339))
	emptied, restored := map[string]bool{}, map[string]bool{}
	for _, p := range pl.plan.partitions {
		if pl.plan.ends[p.TopicPartition()] > p.Start {
			restored[p.Topic] = true
		} else if p.End > p.Start && !metadata.IsInternalTopic(p.Topic) {
			emptied[p.Topic] = true
		}
	}
	maps.DeleteFunc(emptied, func(topic string, _ bool) bool { return restored[topic] })
	if len(emptied) > 0 {
		pl.note("These topics are empty, because all their records in the backup are later than the requested time: %s.",
			text.Some(slices.Sorted(maps.Keys(emptied)), 10))
	}
}

// deletedTopics describes the requested topics that the earlier backup has, but the chosen one doesn't.
func (pl *planner) deletedTopics() (losses []string) {
	remaining := pl.backup.byPartition()
	for _, p := range pl.earlier.Partitions {
		if p.Partition == 0 && remaining[p.PartitionID] == nil && pl.wantsTopic(p.Topic) {
			losses = append(losses, fmt.Sprintf("%[1]s: the topic was deleted before the backup, and may have existed at the "+
				"requested time; --backup %[2]s --only-topic %[1]s restores it", p.Topic, pl.earlier.Name))
		}
	}
	return losses
}

// uncopiedRecords describes the requested records that a backup lacks because it was still running at the target time.
func (pl *planner) uncopiedRecords(m *Manifest) (losses []string) {
	if pl.Until.IsZero() {
		return nil
	}
	afterPointMillis := pl.Until.Sub(m.Time).Milliseconds()
	for _, p := range m.Partitions {
		if p.Uncopied != nil && afterPointMillis <= p.Uncopied.WithinMillis && pl.wantsTopic(p.Topic) {
			losses = append(losses, fmt.Sprintf("%v: %s may have existed at the requested time, but deletion removed records "+
				"in that range before backup %s could copy them", p, offsets(p.Uncopied.Start, p.Start), m.Name))
		}
	}
	return losses
}

// finish returns the metadata to write. It returns a *LossError if records are missing or would expire, and the request
// doesn't accept that.
func (pl *planner) finish() (*metadata.Image, error) {
	var rejected, remedies []string
	if len(pl.losses) > 0 && !pl.AcceptLoss {
		rejected = pl.losses
		remedies = append(remedies, "records are missing from the backups. Pass --accept-loss to restore the rest")
	}
	if len(pl.outOfOrder) > 0 && !pl.AcceptLoss {
		rejected = slices.Concat(rejected, pl.outOfOrder)
		remedies = append(remedies, "records from before the requested time would be dropped, because they follow a later "+
			"timestamp. That timestamp may be wrong; a replay of old records after the requested time looks the same. Pass "+
			"--accept-loss to drop them, or choose a time after that timestamp")
	}
	if len(pl.expiring) > 0 && pl.Expired == RejectExpired {
		rejected = slices.Concat(rejected, pl.expiring)
		remedies = append(remedies, "retention would delete restored records as soon as the broker starts. Pass "+
			"--keep-expired to disable retention for the restored topics, or --drop-expired to let the broker delete "+
			"those records")
	}
	if len(rejected) > 0 {
		return nil, &LossError{Differences: rejected, Summary: "nothing was restored: " + strings.Join(remedies, ". Also, ")}
	}
	for _, losses := range byBackup(pl.backup.Losses) {
		pl.note("Backup %s has records that the cluster had lost by the time of this one, such as %v of %v.",
			losses[0].Backup, describeSet(losses[0].Offsets), losses[0].PartitionID)
	}
	pl.noteExpiringOffsets()
	pl.noteTiering()
	return pl.restoredImage()
}

func (pl *planner) note(format string, args ...any) {
	pl.notes = append(pl.notes, fmt.Sprintf(format, args...))
}
