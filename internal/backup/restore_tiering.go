package backup

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/backup/restored"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// TieredSource is a tiered storage location from which a restore takes the tiered topics. The restore only reads it.
type TieredSource struct {
	Store objectstore.Store
	// StoreID selects one of the clusters in the location. It may be empty if there is only one, or a backup names it.
	StoreID string
	// Brokers are the node IDs of the cluster to create if there is no backup, sorted. Empty means a standalone broker.
	Brokers []int32
}

// TieredPartition describes how far a partition that was restored from tiered storage reaches.
type TieredPartition struct {
	storage.TopicPartition
	// Start is the log start offset, and End the offset after the last record.
	Start, End int64
	Objects    int
	Bytes      int64
	// NewestMillis is the largest timestamp, or -1.
	NewestMillis int64
	// FromBackup is set if the partition is restored to disk from the backup. Any objects were downloaded and appended.
	FromBackup bool
	// RetentionMillis and RetentionBytes are the limits that the restored broker applies, or -1.
	RetentionMillis, RetentionBytes int64
}

func (p *TieredPartition) addObjects(segments []metadata.RemoteSegment) {
	for _, s := range segments {
		p.Objects++
		p.Bytes += s.Bytes
		p.NewestMillis = max(p.NewestMillis, s.MaxTimestamp)
	}
}

func (pl *planner) isTiered(p *partition) bool {
	info := pl.source.Partition(p.Topic, p.Partition)
	return info != nil && info.Remote.Active()
}

// needsNoStore reports whether tiered topics are restored for a temporary broker, from which they are copied back. They
// keep their configs, so that the copies are tiered too.
func (pl *planner) needsNoStore() bool {
	return len(pl.Topics) > 0 && pl.Alone && pl.Tiered == nil && slices.ContainsFunc(pl.plan.partitions, pl.isTiered)
}

// noteTiering adds notes that explain what happens to tiered topics. A backup contains all their records. The restored
// metadata has neither the lists of remote segments nor the ID of the cluster's directory in tiered storage, so the
// restored cluster never reads or deletes the original cluster's objects.
func (pl *planner) noteTiering() {
	var topics []string
	for _, p := range pl.plan.partitions {
		if pl.isTiered(p) {
			topics = append(topics, p.Topic)
		}
	}
	if len(topics) == 0 || pl.Tiered != nil {
		return
	}
	names := text.Some(slices.Compact(topics), 10)
	if pl.needsNoStore() {
		pl.note("All records of these tiered topics were restored to local disk: %s. Without --tiered-storage, the broker "+
			"keeps them there, regardless of their retention.", names)
	} else {
		pl.note("The broker needs --tiered-storage, because these topics are tiered: %s. All their records were restored "+
			"to local disk, and the broker will upload them again.", names)
	}
	if id := pl.source.RemoteStoreID(); id != "" {
		pl.note("Keep the former cluster's directory %s in tiered storage: it may hold the only copy of records that are "+
			"newer than the backup. To include them, restore again with --from-tiered-storage.", id)
	}
}

// raiseRetention finds the topics whose retention.ms was raised after the backup.
func (pl *planner) raiseRetention(topics []*tier.RecoveredTopic) {
	pl.raised = map[string]int64{}
	for _, topic := range topics {
		if known := pl.source.Topic(topic.Name); known == nil || known.ID != topic.ID || topic.Index <= pl.source.Index {
			continue
		}
		layers := pl.source.Layers(pl.Static, -1, "")
		layers.Topic = topic.Attach("", layers).Configs
		earlier, later := pl.logConfig(topic.Name).RetentionMillis, metadata.LogConfig(layers).RetentionMillis
		if earlier >= 0 && (later < 0 || later > earlier) {
			pl.raised[topic.Name] = later
		}
	}
}

// tieredPlanner adds the topics of tiered storage to a restore. The restored cluster gets a directory of its own in the
// store. It reads the recovered objects where they are, and never changes them unless an operator takes them over.
type tieredPlanner struct {
	*restorer
	// source is the metadata in the backup, or an empty image.
	source  *metadata.Image
	storeID string
	// losses describes the records that tiered storage lacks, and conflicts the partitions in which it contradicts the
	// backup. diverged has the topics of those partitions.
	losses, conflicts []string
	diverged          map[string]bool
	// overlaps has the partitions of both sources, and replaced the partitions that are taken from tiered storage.
	overlaps map[storage.TopicPartition]*overlap
	replaced map[storage.TopicPartition]bool
	// onDisk are the objects whose records are restored to disk.
	onDisk []metadata.RemoteKey
	// raised is planner.raised.
	raised map[string]int64
}

// prepareTiered replaces prepare if Tiered is set. From may be nil.
func (r *restorer) prepareTiered(ctx context.Context) (err error) {
	t := &tieredPlanner{restorer: r, source: &metadata.Image{}, diverged: map[string]bool{},
		overlaps: map[storage.TopicPartition]*overlap{}, replaced: map[storage.TopicPartition]bool{}}
	var pl *planner
	if r.From != nil {
		if pl, err = r.startPlan(ctx); err != nil {
			return err
		}
		t.source = pl.source
	}
	if t.storeID, err = t.chooseCluster(ctx); err != nil {
		return err
	}
	found, err := tier.Recover(ctx, r.Tiered.Store, t.storeID, r.Topics)
	if err != nil {
		return fmt.Errorf("reading tiered storage: %w", err)
	}
	if r.From == nil {
		err = t.startEmpty(found)
	} else if found.ClusterID != "" && found.ClusterID != t.source.ClusterID {
		err = fmt.Errorf("the backup is of cluster %s, but the directory %s in tiered storage is of cluster %s",
			t.source.ClusterID, t.storeID, found.ClusterID)
	} else if err = t.checkDirectory(found); err == nil {
		pl.raiseRetention(found.Topics)
		t.raised = pl.raised
		err = r.finishPlan(ctx, pl)
	}
	if err != nil {
		return err
	}
	t.losses = append(t.losses, found.Losses...)
	if err := t.planSchemas(ctx, found); err != nil {
		return err
	}
	if err := t.combine(ctx, found.Topics); err != nil {
		return err
	}
	if err := t.checkLosses(); err != nil {
		return err
	}
	if err := dirs.CheckTopicNames(r.FS, r.DataDirs, r.image.TopicNames()); err != nil {
		return err
	}
	t.reportRetention()
	t.note("Start the broker with this location as --tiered-storage.")
	if len(t.onDisk) > 0 && len(tier.Origins(r.image)) == 0 {
		t.note("Once the former cluster is gone for good, run kbroker tier take-over, so that its objects expire.")
	}
	for _, origin := range tier.Origins(r.image) {
		t.note("Don't delete the directory %s there: the restored records stay in it. The broker only reads it. Once the "+
			"former cluster is gone for good, run kbroker tier take-over, so that its objects expire.", origin)
	}
	return nil
}

func (t *tieredPlanner) reportRetention() {
	for i := range t.result.Tiered {
		p := &t.result.Tiered[i]
		p.RetentionMillis, p.RetentionBytes = -1, -1
		if cfg := t.logConfig(p.Topic); cfg.Delete {
			p.RetentionMillis, p.RetentionBytes = cfg.RetentionMillis, cfg.RetentionBytes
		}
	}
}

// combine adds the recovered topics to the backup's, if there is one.
func (t *tieredPlanner) combine(ctx context.Context, topics []*tier.RecoveredTopic) error {
	t.plan.merges = map[storage.TopicPartition]*merge{}
	overlaps, err := t.compareLogs(ctx, topics)
	if err != nil {
		return err
	}
	for _, o := range overlaps {
		t.overlaps[o.backup.TopicPartition()] = o
	}
	open, err := t.findOutcomes(ctx, overlaps)
	if err != nil {
		return err
	}
	if err := t.addTopics(topics); err != nil {
		return err
	}
	t.applyOutcomes(open)
	ends := maps.Clone(t.plan.ends)
	for _, p := range t.result.Tiered {
		ends[p.TopicPartition] = p.End
	}
	if err := t.apply(t.image.LoweredEndRecords(ends)); err != nil {
		return err
	}
	adoption, err := tier.RecordAdoption(t.image, t.onDisk...).Decide(t.image, metadata.Env{})
	if err == nil {
		err = t.apply(adoption.Records)
	}
	if err != nil {
		return err
	}

	// The brokers of a cluster compare this ID, which shows whether the store changed between their restores.
	id, digest := t.image.Formation(), sha256.New()
	digest.Write(t.image.EncodeSnapshot())
	fmt.Fprint(digest, t.plan.committedLater)
	for _, r := range t.schemas {
		fmt.Fprintf(digest, "%d %s %s\n", r.Millis, r.Key, r.Value)
	}
	for _, p := range t.result.Tiered {
		fmt.Fprintln(digest, p.End)
	}
	if id == "" {
		id = restored.IDPrefix + "none"
	}
	id = fmt.Sprintf("%s with tiered storage (%x)", id, digest.Sum(nil)[:8])
	return t.apply([]metadata.Record{metadata.FormationRecord(id)})
}

// checkLosses returns a *LossError if records would be left out, and the request doesn't accept that.
func (t *tieredPlanner) checkLosses() error {
	var remedies []string
	if len(t.conflicts) > 0 {
		remedies = append(remedies, divergenceSummary)
	}
	if len(t.losses) > 0 {
		remedies = append(remedies, "records are missing from "+t.lackingSource()+". Pass --accept-loss to restore the rest")
	}
	all := slices.Concat(t.conflicts, t.losses)
	if len(all) > 0 && !t.AcceptLoss {
		return &LossError{Differences: all, Summary: "nothing was restored: " + strings.Join(remedies, ". Also, ")}
	}
	t.result.Accepted = append(t.result.Accepted, all...)
	return nil
}

func (t *tieredPlanner) lackingSource() string {
	for _, o := range t.overlaps {
		if len(o.onlyStored) > 0 {
			return "the backup"
		}
	}
	return "tiered storage"
}

func (t *tieredPlanner) note(format string, args ...any) {
	t.result.Notes = append(t.result.Notes, fmt.Sprintf(format, args...))
}

// startEmpty plans a cluster without topics, for a restore without a backup.
func (t *tieredPlanner) startEmpty(found *tier.Recovered) error {
	index := uint64(1)
	for _, topic := range found.Topics {
		index = max(index, topic.Index)
	}
	for _, name := range t.Topics {
		named := func(topic *tier.RecoveredTopic) bool {
			return topic.Name == name || metadata.TopicDir(topic.ID) == name
		}
		if !slices.ContainsFunc(found.Topics, named) {
			return fmt.Errorf("tiered storage has no topic %q", name)
		}
	}
	if len(found.Topics) == 0 {
		return &LossError{Differences: found.Losses, Summary: fmt.Sprintf("nothing was restored: the directory %s "+
			"describes no tiered topics", t.storeID)}
	}
	if err := t.chooseBrokers(found); err != nil {
		return err
	}
	minISR := strconv.Itoa(metadata.InitialMinISR(len(t.result.Brokers), t.Static))
	format, err := metadata.FormatCluster{ClusterID: found.ClusterID, MinInSyncReplicas: minISR}.Decide(t.source,
		metadata.Env{})
	if err != nil {
		return err
	}
	t.image, _, err = t.source.Apply(index, append(format.Records, restoredBrokers(t.result.Brokers, index)...))
	// All brokers must write the same batches, so their timestamps can't come from the clock.
	t.plan = newPlan(&Manifest{Time: time.UnixMilli(found.WrittenMillis)}, t.wantsTopic)
	return err
}

// chooseBrokers decides which brokers a restore without a backup has.
func (t *tieredPlanner) chooseBrokers(found *tier.Recovered) error {
	brokers, replicated := t.Tiered.Brokers, slices.ContainsFunc(found.Topics, (*tier.RecoveredTopic).Replicated)
	switch {
	case slices.Contains(brokers, t.NodeID):
		t.result = Restored{NodeID: t.NodeID, Brokers: brokers}
		return nil
	case len(brokers) > 0:
		return fmt.Errorf("--node-id must be one of the --broker-ids %v", brokers)
	case t.NodeID < 0:
		t.NodeID = 1
	}
	t.result = Restored{NodeID: t.NodeID, Brokers: []int32{t.NodeID}}
	switch {
	case t.Alone:
	case replicated:
		t.note("Tiered storage is from a cluster, but this is a standalone broker. If you restore several this way, each " +
			"becomes a cluster of its own. For one cluster, pass the node IDs of all brokers, such as --broker-ids 1,2,3.")
	default:
		t.note("This is a standalone broker. For a cluster, restore each broker with --broker-ids and its --node-id.")
	}
	return nil
}

// addTopics adds the recovered topics to the metadata, and drops the backup's records of the partitions that they
// continue.
func (t *tieredPlanner) addTopics(topics []*tier.RecoveredTopic) (err error) {
	// Replicas are placed only on active brokers, and those of a restored cluster are fenced until they register.
	var active, asRestored []metadata.Record
	for _, b := range t.image.Brokers() {
		unfenced := *b
		unfenced.Fenced = false
		active = append(active, metadata.BrokerRecord{BrokerInfo: unfenced})
		asRestored = append(asRestored, metadata.BrokerRecord{BrokerInfo: *b})
	}
	if err := t.apply(active); err != nil {
		return err
	}
	for _, topic := range topics {
		if err := t.addTopic(topic); err != nil {
			return fmt.Errorf("topic %s: %w", topic.Name, err)
		}
		t.notePinned(topic)
	}
	for _, p := range t.result.Tiered {
		if info := *t.image.Partition(p.Topic, p.Partition); len(t.result.Brokers) > 1 && info.Leader >= 0 {
			info.Leader = -1
			asRestored = append(asRestored, metadata.PartitionRecord{TopicID: t.image.Topic(p.Topic).ID,
				Partition: p.Partition, PartitionInfo: info})
		}
	}
	t.plan.partitions = slices.DeleteFunc(t.plan.partitions, func(p *partition) bool {
		return t.replaced[p.TopicPartition()]
	})
	return t.apply(asRestored)
}

// notePinned names the former brokers' defaults that have become configs of a topic.
func (t *tieredPlanner) notePinned(topic *tier.RecoveredTopic) {
	if topic.Index <= t.source.Index { // the configs are the backup's
		return
	}
	configs := t.image.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: topic.Name})
	for _, message := range topic.DescribePinned(t.image.Layers(t.Static, -1, ""), configs) {
		t.note("%s.", message)
	}
}

func (t *tieredPlanner) apply(records []metadata.Record) error {
	img, _, err := t.image.Apply(t.image.Index, records)
	if err == nil {
		t.image = img
	}
	return err
}

func (t *tieredPlanner) addTopic(topic *tier.RecoveredTopic) error {
	op := topic.Attach("", t.image.Layers(t.Static, -1, ""))
	existing, newer := t.image.Topic(topic.Name), topic.Index > t.source.Index
	resource := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: topic.Name}
	switch same := existing != nil && existing.ID == topic.ID; {
	case t.diverged[topic.Name]:
		if millis, ok := t.raised[topic.Name]; ok && t.Expired != KeepExpired { // expiry was checked against this value
			t.note("%s gets the longer retention.ms=%d from tiered storage.", topic.Name, millis)
			return t.apply([]metadata.Record{
				metadata.ConfigRecord{Resource: resource, Key: "retention.ms", Value: new(fmt.Sprint(millis))}})
		}
		return nil
	case !newer && (!same || !existing.Partitions[0].Remote.Active()):
		t.note("The objects of %s were left out, because the backup is newer and has no such tiered topic. If it wasn't "+
			"deleted and its tiering wasn't disabled, restore it without the backup.", topic.Name)
		return nil
	case !newer:
		op.Configs = nil
	case existing != nil && !same:
		t.losses = append(t.losses, fmt.Sprintf("%s: the topic was re-created after the backup, and only the backup's "+
			"topic is restored. To get the new one, restore without the backup", topic.Name))
		return nil
	}
	usesBackup := false
	for n := range topic.Logs {
		tp := storage.TopicPartition{Topic: topic.Name, Partition: int32(n)}
		if o := t.overlaps[tp]; o != nil && o.usesBackup() {
			t.useBackup(o, &op)
			usesBackup = usesBackup || o.backup.Start < o.backup.End
		} else {
			t.useStore(tp, &topic.Logs[n], &op)
		}
	}
	backedUp := t.logConfig(topic.Name)
	d, err := op.Decide(t.image, metadata.Env{NodeID: -1, Static: t.Static})
	if err == nil {
		err = t.apply(d.Records)
	}
	if err == nil && usesBackup {
		err = t.apply(t.keepRetention(resource, backedUp))
	}
	if err == nil {
		err = t.checkRetentionBytes(resource, t.result.Tiered[len(t.result.Tiered)-len(topic.Logs):])
	}
	if err != nil {
		return err
	}
	cfg := t.logConfig(topic.Name)
	expires := cfg.Delete && cfg.RetentionMillis >= 0
	if t.Expired == KeepExpired { // even if the topic inherits -1, because the broker may be started without that setting
		if expires {
			t.note("The restore set retention.ms=-1 on %s (was %d).", topic.Name, cfg.RetentionMillis)
		}
		return t.apply([]metadata.Record{metadata.ConfigRecord{Resource: resource, Key: "retention.ms", Value: new("-1")}})
	}
	if expires {
		t.noteExpiring(topic.Name, op.Logs, cfg.RetentionMillis)
	}
	return nil
}

// useStore plans a partition whose records stay in tiered storage.
func (t *tieredPlanner) useStore(tp storage.TopicPartition, l *tier.RecoveredLog, op *metadata.AttachRemoteLogs) {
	p := TieredPartition{TopicPartition: tp, Start: l.Start, End: l.End, NewestMillis: -1}
	p.addObjects(l.Segments)
	for _, loss := range l.Losses {
		t.losses = append(t.losses, fmt.Sprintf("%v: %s", tp, loss))
	}
	t.result.Tiered = append(t.result.Tiered, p)
	t.replaced[tp] = true
	op.Logs = append(op.Logs, l.Attached(tp.Partition, t.image.Partition(tp.Topic, tp.Partition)))
}

// noteExpiring adds a note if retention will expire recovered records at once. That loses nothing, because their
// objects are kept.
func (t *tieredPlanner) noteExpiring(topic string, logs []metadata.AttachedLog, retentionMillis int64) {
	var ranges []string
	for _, l := range logs {
		end := l.Start
		for _, s := range l.Segments {
			if !isExpired(s.MaxTimestamp, retentionMillis, t.env.now().UnixMilli()) {
				break
			}
			end = s.End
		}
		if end > l.Start {
			ranges = append(ranges, fmt.Sprintf("%s of partition %d", offsets(l.Start, end), l.Partition))
		}
	}
	if len(ranges) > 0 {
		t.note("These records of %s are older than retention.ms=%d, and expire when the broker starts: %s. To keep them, "+
			"restore with --keep-expired.", topic, retentionMillis, text.Some(ranges, 4))
	}
}

// writeTieredLogs writes an empty log that starts at the end of the remote log, for each of this broker's partitions
// that comes from tiered storage.
func (r *restorer) writeTieredLogs(ctx context.Context, manager *dirs.Manager) error {
	own := slices.DeleteFunc(slices.Clone(r.result.Tiered), func(p TieredPartition) bool {
		return p.FromBackup || !slices.Contains(r.image.Partition(p.Topic, p.Partition).Replicas, r.NodeID)
	})
	if len(own) == 0 {
		return nil
	}
	r.result.Partitions += len(own)
	return forEach(ctx, r.env, Workers, own, func(ctx context.Context, p TieredPartition) error {
		if err := r.writeTieredLog(ctx, manager, p.TopicPartition); err != nil {
			return fmt.Errorf("%v: %w", p.TopicPartition, err)
		}
		return nil
	})
}

func (r *restorer) writeTieredLog(ctx context.Context, manager *dirs.Manager, tp storage.TopicPartition) error {
	topic := r.image.Topic(tp.Topic)
	l, err := manager.Open(tp, topic.ID, metadata.LogConfig(r.image.Layers(r.Static, r.NodeID, tp.Topic)))
	if err != nil {
		return err
	}
	remote := topic.Partitions[tp.Partition].Remote
	end := &replica.RemoteEnd{Offset: remote.Next()}
	if !remote.Empty() {
		last := remote.Segments[len(remote.Segments)-1]
		end, err = tier.ReadRemoteEnd(ctx, r.Tiered.Store, last.Key("", topic.ID, tp.Partition), last)
		if err != nil && (end == nil || !r.AcceptLoss) {
			return err
		}
	}
	if err := l.ResetTo(end.Offset, end.State); err != nil {
		return err
	}
	if err := replica.WriteLostMarkers(l, remote, end, max(l.LatestEpoch(), 0), r.plan.millis); err != nil {
		return err
	}
	l.SetHighWatermark(l.LogEndOffset())
	return nil
}
