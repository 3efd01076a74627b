package tier

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/base/parallel"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
)

// EpochIncrement is added to the leader epochs of recovered partitions. Clients that have kept running may have seen
// higher epochs than the store records, and would ignore metadata with lower ones.
const EpochIncrement = 1000

// Recovered is what a cluster's directory in the store holds.
type Recovered struct {
	ClusterID string
	// WrittenMillis is the time of the latest description.
	WrittenMillis int64
	// Topics are sorted by name.
	Topics []*RecoveredTopic
	// TopicIDs are those of all topics that have a description, including the unwanted ones. They are sorted.
	TopicIDs []metadata.TopicID
	// Losses describes the objects that belong to no topic, because its description is missing or corrupt.
	Losses []string
}

// RecoveredTopic is a tiered topic that was rebuilt from the store.
type RecoveredTopic struct {
	Name string
	ID   metadata.TopicID
	// Index is the metadata.Image.Index from which the topic's configs are.
	Index uint64
	// Logs is indexed by partition.
	Logs []RecoveredLog

	state topicState
}

// RecoveredLog is a remote log that was rebuilt from the store.
type RecoveredLog struct {
	// Start is the log start offset, and End the offset after the last record. They are equal if there are no segments.
	Start, End int64
	Segments   []metadata.RemoteSegment
	// Losses describes the records that should be in the store, but aren't.
	Losses []string
	// Described are the log's offsets according to its description, even if its first or last objects are lost.
	Described storage.OffsetRange
	// Unused counts the objects that don't continue the log, or conflict with it. Losses mentions them.
	Unused int

	// version and leaderEpoch are higher than those of all the partition's objects.
	version     int64
	leaderEpoch int32
	// nextVersion is the version of an upload that continues Segments.
	nextVersion int64
}

// Lacks reports whether the log has lost objects with offsets in the range [from, upTo).
func (l *RecoveredLog) Lacks(from, upTo int64) bool {
	if len(l.Losses) == 0 { // any gap was there before the upload
		return false
	}
	next := max(l.Described.Start, from)
	for _, s := range (&metadata.RemoteLog{Segments: l.Segments}).From(next) {
		if next >= upTo || s.Base > next {
			return next < upTo
		}
		next = s.End
	}
	return next < min(l.Described.End, upTo)
}

// Attach returns the operation that creates the topic with its configs, and without any of its logs. defaults are the
// config layers of the broker that will host it.
func (t *RecoveredTopic) Attach(storeID string, defaults config.Layers) metadata.AttachRemoteLogs {
	return metadata.AttachRemoteLogs{StoreID: storeID, TopicID: t.ID, Name: t.Name, Configs: t.state.configsFor(defaults),
		Partitions: int32(len(t.state.Partitions)), ReplicationFactor: t.state.ReplicationFactor}
}

// Replicated reports whether the topic had several replicas.
func (t *RecoveredTopic) Replicated() bool { return t.state.ReplicationFactor > 1 }

// DescribePinned returns a message for each former default that Attach adds to the configs, if final still has it.
func (t *RecoveredTopic) DescribePinned(defaults config.Layers, final map[string]string) []string {
	return t.state.describePinned(defaults, final)
}

// Attached returns the entry of AttachRemoteLogs for this log. old is nil if the partition doesn't exist yet.
func (l *RecoveredLog) Attached(partition int32, old *metadata.PartitionInfo) metadata.AttachedLog {
	a := metadata.AttachedLog{Partition: partition, OldLeaderEpoch: -1, LeaderEpoch: l.leaderEpoch, Version: l.version,
		Start: l.Start, Segments: l.Segments}
	if old != nil {
		a.OldLeaderEpoch, a.OldVersion = old.LeaderEpoch, describeLog(old).Version
		a.LeaderEpoch = max(a.LeaderEpoch, old.LeaderEpoch+1)
	}
	return a
}

// recovery rebuilds remote logs from one cluster's directory. It only reads. It sends two small requests per object,
// and keeps only the objects' metadata in memory.
type recovery struct {
	store       objectstore.Store
	storeID     string
	parallelism int
	// stored has the objects by Origin, where "" is the cluster's own directory, and by partition.
	stored map[string]map[partitionID][]metadata.RemoteSegment
}

// Recover rebuilds the tiered topics of the cluster with the given store ID. If only is not empty, it lists the names
// or directories of the wanted topics. The segments of the result have an Origin.
func Recover(ctx context.Context, store objectstore.Store, storeID string, only []string) (*Recovered, error) {
	if err := readMarker(ctx, store, storeID); errors.Is(err, ErrWrongStore) {
		return nil, fmt.Errorf("the location has no cluster directory %s, or that directory has lost its marker. In "+
			"that case, create the object %[1]s/%s with the line %q", storeID, markerName, strings.TrimSpace(markerText))
	} else if err != nil {
		return nil, err
	}

	// The descriptions come first. If the cluster is running, every object that they mention then exists or has expired.
	objects, err := list(ctx, store, storeID+"/"+topicsDir)
	if err != nil {
		return nil, err
	}
	r, names := &recovery{store: store, storeID: storeID, parallelism: parallelRequests}, descriptionNames(objects, "")
	descriptions, unreadable, err := r.readDescriptions(ctx, names)
	if err != nil {
		return nil, err
	}
	if objects, err = list(ctx, store, storeID); err != nil {
		return nil, err
	}
	r.addListing("", objects)

	result := &Recovered{TopicIDs: slices.SortedFunc(maps.Keys(names), compareIDs)}
	isUndescribed := func(name string) bool {
		return !slices.ContainsFunc(descriptions, func(d *description) bool {
			return d.Name == name || metadata.TopicDir(d.id) == name
		})
	}
	if len(only) == 0 || slices.ContainsFunc(only, isUndescribed) { // a lost description may be that of a wanted topic
		result.Losses = append(unreadable, r.undescribed(names)...)
	}

	slices.SortStableFunc(descriptions, func(a, b *description) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(b.Index, a.Index))
	})
	for _, d := range descriptions {
		result.ClusterID, result.WrittenMillis = d.ClusterID, max(result.WrittenMillis, d.WrittenMillis)
		dir, n := metadata.TopicDir(d.id), len(result.Topics)
		wanted := len(only) == 0 || slices.Contains(only, d.Name) || slices.Contains(only, dir)
		if !d.Tiered || !wanted {
			continue
		}

		// Of the topics with one name, the one with the latest description comes first.
		if n > 0 && result.Topics[n-1].Name == d.Name {
			result.Losses = append(result.Losses, fmt.Sprintf("%s: the directory %s holds another topic with this name. "+
				"To restore that one, pass --only-topic=%[2]s", d.Name, dir))
			continue
		}
		result.Topics = append(result.Topics, d.recoveredTopic())
	}

	if err := r.recoverLogs(ctx, result.Topics); err != nil {
		return nil, err
	}
	for _, t := range result.Topics {
		for _, l := range t.Logs {
			for i := range l.Segments {
				l.Segments[i].Origin = cmp.Or(l.Segments[i].Origin, storeID)
			}
		}
	}
	return result, nil
}

func (d *description) recoveredTopic() *RecoveredTopic {
	return &RecoveredTopic{Name: d.Name, ID: d.id, Index: d.Index, Logs: make([]RecoveredLog, len(d.Partitions)),
		state: d.topicState}
}

func compareIDs(a, b metadata.TopicID) int { return bytes.Compare(a[:], b[:]) }

// readDescriptions returns the latest description of each topic, and a message for each one that is corrupt.
func (r *recovery) readDescriptions(
	ctx context.Context, names map[metadata.TopicID][]string,
) (descriptions []*description, unreadable []string, err error) {
	ids := slices.SortedFunc(maps.Keys(names), compareIDs)
	descriptions, unreadable = make([]*description, len(ids)), make([]string, len(ids))
	err = parallel.ForEach(ctx, r.parallelism, len(ids), func(_ context.Context, i int) (err error) {
		descriptions[i], err = readDescription(ctx, r.store, r.storeID, names[ids[i]])
		switch {
		case errors.Is(err, errBadDescription):
			unreadable[i] = err.Error()
			return nil
		case errors.Is(err, objectstore.ErrNotFound):
			return fmt.Errorf("%w. A running broker has just replaced it; run the command again", err)
		}
		return err
	})
	return slices.DeleteFunc(descriptions, func(d *description) bool { return d == nil }),
		slices.DeleteFunc(unreadable, func(s string) bool { return s == "" }), err
}

func (r *recovery) addListing(origin string, objects []objectstore.Object) {
	byPartition := map[partitionID][]metadata.RemoteSegment{}
	for _, o := range objects {
		if k, ok := storedSegment(cmp.Or(origin, r.storeID), o); ok {
			k.Segment.Origin = origin
			id := partitionID{k.Topic, k.Partition}
			byPartition[id] = append(byPartition[id], k.Segment)
		}
	}
	if r.stored == nil {
		r.stored = map[string]map[partitionID][]metadata.RemoteSegment{}
	}
	r.stored[origin] = byPartition
}

// undescribed returns a message for each topic that has objects and no description.
func (r *recovery) undescribed(names map[metadata.TopicID][]string) (losses []string) {
	counts := map[metadata.TopicID]int{}
	for id, segments := range r.stored[""] {
		if names[id.topic] == nil {
			counts[id.topic] += len(segments)
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(counts), compareIDs) {
		losses = append(losses, fmt.Sprintf("the directory %s/%s has %s, but no description of their topic", r.storeID,
			metadata.TopicDir(id), text.Counted(counts[id], "object")))
	}
	return losses
}

// recoverLogs fills in the logs of the topics.
func (r *recovery) recoverLogs(ctx context.Context, topics []*RecoveredTopic) error {
	type task struct {
		topic     *RecoveredTopic
		partition int
	}
	var tasks []task
	partitions := map[metadata.TopicID]int{}
	for id := range r.stored[""] {
		if id.partition < metadata.MaxPartitionsPerCluster {
			partitions[id.topic] = max(partitions[id.topic], int(id.partition)+1)
		}
	}
	for _, t := range topics {
		if err := r.listOrigins(ctx, t.state); err != nil {
			return err
		}
		for len(t.Logs) < partitions[t.ID] { // partitions that were added after the description was written
			t.Logs, t.state.Partitions = append(t.Logs, RecoveredLog{}), append(t.state.Partitions, logState{})
		}
		for n := range t.Logs {
			tasks = append(tasks, task{t, n})
		}
	}
	return parallel.ForEach(ctx, r.parallelism, len(tasks), func(_ context.Context, i int) (err error) {
		t, n := tasks[i].topic, tasks[i].partition
		id := partitionID{topic: t.ID, partition: int32(n)}
		if t.Logs[n], err = r.recoverLog(ctx, id, t.state.Partitions[n]); err != nil {
			return err
		}
		if err := r.noteCorruptEnd(ctx, id, &t.Logs[n]); err != nil {
			return err
		}
		return r.noteConflicting(ctx, id, &t.Logs[n])
	})
}

// noteCorruptEnd adds a corrupt object after the end of a recovered log to its losses. It may have been committed since
// the description was written.
func (r *recovery) noteCorruptEnd(ctx context.Context, id partitionID, l *RecoveredLog) error {
	for _, s := range r.stored[""][id] {
		if s.End <= l.End || s.Version != l.nextVersion {
			continue
		}
		if _, err := r.readFooter(ctx, id, s); errors.Is(err, object.ErrCorrupt) {
			l.noteCorrupt(s)
		} else if err != nil && !errors.Is(err, objectstore.ErrNotFound) { // a running broker deletes its failed uploads
			return err
		}
	}
	return nil
}

func (l *RecoveredLog) noteCorrupt(s metadata.RemoteSegment) {
	l.Losses = append(l.Losses, fmt.Sprintf("the object with offsets %d to %d is corrupt", s.Base, s.End-1))
}

func (r *recovery) listOrigins(ctx context.Context, topic topicState) error {
	for _, p := range topic.Partitions {
		for _, run := range p.Runs {
			if origin := run.Last.Origin; r.stored[origin] == nil {
				objects, err := list(ctx, r.store, origin)
				if err != nil {
					return err
				}
				r.addListing(origin, objects)
			}
		}
	}
	return nil
}

// recoverLog rebuilds the described segments of a partition, and those that were uploaded after the description.
func (r *recovery) recoverLog(ctx context.Context, id partitionID, state logState) (RecoveredLog, error) {
	var described []metadata.RemoteSegment
	var losses []string
	from := int64(0)
	for _, run := range state.Runs {
		c := newCandidates(r.stored[run.Last.Origin][id], func(s metadata.RemoteSegment) bool {
			return s.Version >= run.FirstVersion && s.End > state.Start && s.Base >= from
		})
		chain := c.before(run.Last)
		if last, ok := c.find(run.Last); ok {
			chain = append(chain, last)
		}
		if len(chain) < run.Segments {
			losses = append(losses, fmt.Sprintf("%d of its objects are missing, among offsets %s",
				run.Segments-len(chain), missingOffsets(chain, max(from, state.Start), run.Last.End)))
		}
		described, from = append(described, chain...), run.Last.End
	}
	l, err := r.continueLog(ctx, id, state, described)
	l.Losses = append(losses, l.Losses...)
	return l, err
}

func missingOffsets(chain []metadata.RemoteSegment, from, upTo int64) string {
	var ranges []string
	for _, s := range append(slices.Clip(chain), metadata.RemoteSegment{Base: upTo}) {
		if s.Base > from {
			ranges = append(ranges, fmt.Sprintf("%d to %d", from, s.Base-1))
		}
		from = s.End
	}
	return text.Some(ranges, 4)
}

// continueLog finds the objects that were uploaded after a partition was in the given state, and appends them to
// earlier. It reads the footers of all of them.
func (r *recovery) continueLog(
	ctx context.Context, id partitionID, state logState, earlier []metadata.RemoteSegment,
) (RecoveredLog, error) {
	l := RecoveredLog{Start: state.Start, version: state.Version, leaderEpoch: state.LeaderEpoch}
	l.Described = storage.OffsetRange{Start: state.Start, End: state.End}
	later, err := r.findLater(ctx, id, state)
	if err != nil {
		return l, err
	}
	for _, gap := range state.gapsBefore(later) {
		l.Losses = append(l.Losses, fmt.Sprintf("no object has offsets %d to %d", gap[0], gap[1]))
	}
	l.nextVersion = state.Version
	if len(later) > 0 {
		l.nextVersion = later[len(later)-1].Version + 1
	}
	for _, s := range r.stored[""][id] {
		l.version, l.leaderEpoch = max(l.version, s.Version+1), max(l.leaderEpoch, s.LeaderEpoch)
		if s.Version > l.nextVersion && s.End > state.Start {
			l.Unused++
		}
	}
	if l.Unused > 0 {
		l.Losses = append(l.Losses, fmt.Sprintf("%d later objects don't continue its log. A copy of the cluster may have "+
			"written them", l.Unused))
	}
	l.leaderEpoch += EpochIncrement
	l.Segments = append(earlier, later...)
	if err := r.readFooters(ctx, id, &l); err != nil {
		return l, err
	}
	if len(l.Segments) == 0 {
		l.Start = max(l.Start, state.End)
		l.End = l.Start
		return l, nil
	}
	if state.End == 0 || len(earlier) > 0 {
		l.Start = max(l.Start, l.Segments[0].Base)
	}
	l.End = l.Segments[len(l.Segments)-1].End
	return l, r.readEpochs(ctx, id, &l)
}

// findLater returns the longest chain of objects that continues a log and ends with a complete upload. That upload may
// not have been committed, but like every upload it has only committed records.
func (r *recovery) findLater(ctx context.Context, id partitionID, state logState) ([]metadata.RemoteSegment, error) {
	c := newCandidates(r.stored[""][id], state.mayBeLater)
	for _, head := range c.heads() {
		chain := append(c.before(head), head)
		if !state.continuedBy(chain) {
			continue
		}
		footer, err := r.readFooter(ctx, id, head)
		if err != nil && !isMissingOrCorrupt(err) {
			return nil, err
		}
		if err == nil && footer.StateBytes > 0 {
			return chain, nil
		}
	}
	return nil, nil
}

// readFooter repeats a request whose response is corrupt, so that one bad response doesn't count as a lost object.
func (r *recovery) readFooter(ctx context.Context, id partitionID, s metadata.RemoteSegment) (*object.Footer, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		footer, err := object.ReadFooter(ctx, r.store, s.Key(r.storeID, id.topic, id.partition), s)
		if !isMissingOrCorrupt(err) {
			return footer, err
		}
		if attempt == stateAttempts {
			return nil, cmp.Or(readMarker(ctx, r.store, r.storeID), err)
		}
	}
}

// readFooters completes the segments of l, which have only the fields of their names. It drops the corrupt ones.
func (r *recovery) readFooters(ctx context.Context, id partitionID, l *RecoveredLog) error {
	err := parallel.ForEach(ctx, r.parallelism, len(l.Segments), func(_ context.Context, i int) error {
		s := &l.Segments[i]
		footer, err := r.readFooter(ctx, id, *s)
		if err == nil {
			s.Bytes, s.MaxTimestamp = footer.Bytes, footer.MaxTimestamp
		} else if !isMissingOrCorrupt(err) {
			return err
		}
		return nil
	})
	l.Segments = slices.DeleteFunc(l.Segments, func(s metadata.RemoteSegment) bool {
		if s.Bytes == 0 {
			l.noteCorrupt(s)
		}
		return s.Bytes == 0
	})
	return err
}

// readEpochs sets the LastEpoch of each segment from the leader epochs that the last object has.
func (r *recovery) readEpochs(ctx context.Context, id partitionID, l *RecoveredLog) error {
	last := l.Segments[len(l.Segments)-1]
	end, err := ReadRemoteEnd(ctx, r.store, last.Key(r.storeID, id.topic, id.partition), last)
	var epochs []storage.EpochStart
	switch {
	case err == nil:
		epochs = end.State.Epochs
		if end.State.Producers == nil {
			l.Losses = append(l.Losses, fmt.Sprintf("the producer state at offset %d is missing", l.End))
		}
	case isMissingOrCorrupt(err):
		l.Losses = append(l.Losses, fmt.Sprintf("the producer state at offset %d is missing or corrupt", l.End))
	default:
		return err
	}
	epoch := int32(-1)
	for i := range l.Segments {
		for ; len(epochs) > 0 && epochs[0].StartOffset < l.Segments[i].End; epochs = epochs[1:] {
			epoch = epochs[0].Epoch
		}
		l.Segments[i].LastEpoch = epoch
	}
	return nil
}
