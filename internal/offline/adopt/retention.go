package adopt

import (
	"os"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// brokerRetention are the broker configs that determine the retention of topics without their own retention configs.
// They are usually set in server.properties, in which case Kafka's metadata log doesn't contain them.
var brokerRetention = []string{"log.retention.ms", "log.retention.minutes", "log.retention.hours", "log.cleanup.policy"}

// retentionSlack is how long Kafka may keep a record beyond its retention time, because it only checks retention
// periodically.
const retentionSlack = time.Hour

// liftUnknownRetention sets unlimited retention on the topics that inherit a retention time which nothing states.
func (r *run) liftUnknownRetention() {
	if !r.isRetentionUnknown() {
		return
	}
	var names []string
	for _, t := range r.inheritingTopics("retention.ms") {
		_, isInternal := metadata.InternalTopic(t.name, r.o.Static, &metadata.Image{})
		policy, hasPolicy := t.configs["cleanup.policy"]
		neverExpires := hasPolicy && !strings.Contains(policy, "delete")
		if !isInternal && !neverExpires {
			t.configs["retention.ms"] = "-1"
			names = append(names, t.name)
		}
	}
	if len(names) > 0 {
		r.note("Kafka's default retention is unknown, so these topics are imported with retention.ms=-1 (unlimited): %s. "+
			"To use Kafka's retention, pass its server.properties with --config, or pass --set log.retention.hours=N",
			joinNames(names))
	}
}

// isRetentionUnknown reports whether some source broker is a Kafka whose default retention time is stated neither by
// its metadata nor by the user.
func (r *run) isRetentionUnknown() bool {
	hasRetention := func(l config.Layers) bool { return l.IsSet(config.Topic, "retention.ms") }
	isFromKbroker := slices.ContainsFunc(r.sources, func(s *source) bool { return s.own })
	if !r.o.NoServerProperties || isFromKbroker || hasRetention(r.targetLayers()) {
		return false
	}
	if r.metadata == nil {
		return true
	}
	return slices.ContainsFunc(r.sourceBrokers(), func(b sourceBroker) bool { return !hasRetention(b.layers) })
}

// preserveRetention sets unlimited retention on a topic if kbroker's default retention would delete records that Kafka
// still had when it was stopped. Such records show that Kafka was configured with a longer retention. preserveRetention
// does nothing if one of the brokerRetention configs is set, either for kbroker or in Kafka's metadata log.
func (r *run) preserveRetention() error {
	if slices.ContainsFunc(brokerRetention, r.o.Static.IsSet) {
		return nil
	}
	if r.metadata != nil {
		for key := range r.metadata.configs[metadata.ConfigResource{Type: metadata.ResourceBroker}] {
			if slices.Contains(brokerRetention, key) {
				return nil
			}
		}
	}
	layers := r.targetLayers()
	retention := layers.Long(config.Topic, "retention.ms")
	if retention < 0 {
		return nil
	}
	var names []string
	for _, t := range r.topics {
		_, own := t.configs["retention.ms"]
		policy, set := t.configs["cleanup.policy"]
		if !set {
			policy = layers.Effective(config.Topic, "cleanup.policy")
		}
		if t.registered || own || !strings.Contains(policy, "delete") {
			continue
		}
		for _, p := range t.partitions {
			older, err := r.hadOlderSegment(p, time.Duration(retention)*time.Millisecond+retentionSlack)
			if err != nil {
				return err
			}
			if older {
				t.configs["retention.ms"] = "-1"
				names = append(names, t.name)
				break
			}
		}
	}
	if len(names) > 0 {
		r.note(
			"these topics have records that are older than kbroker's default retention (log.retention.*): %s. "+
				"To keep those records, the topics are imported with retention.ms=-1 (unlimited). "+
				"To use Kafka's retention, pass its server.properties with --config",
			joinNames(names))
	}
	return nil
}

// hadOlderSegment reports whether the oldest segment of a partition was already older than age when Kafka was stopped.
func (r *run) hadOlderSegment(p *partition, age time.Duration) (bool, error) {
	if remote := r.remoteLog(p); r.recovery && !remote.Empty() {
		// Unlike local files, the objects aren't copied, so their expiry can't be undone.
		oldest := remote.Segments[0].MaxTimestamp
		return oldest > 0 && time.UnixMilli(oldest).Add(age).Before(r.o.Now()), nil
	}

	if p.from == nil || len(p.sourceFiles.bases) == 0 {
		return false, nil
	}
	if !p.from.Clean && !p.sourceFiles.closedBelow(p.sourceFiles.bases[0], p.from.recoveryPoint(p.tp)) {
		return false, nil // a crash may have left the segment's time index incomplete
	}
	stopped, err := r.o.FS.Stat(p.from.dir + "/" + dirs.RecoveryPointCheckpoint)
	if err != nil {
		return false, nil // the time when Kafka was stopped isn't known
	}
	maxTimestamp, err := lastTimestamp(r.o.FS,
		p.sourceDir()+"/"+storage.SegmentFileName(p.sourceFiles.bases[0], storage.FileTimeIndex))
	return maxTimestamp > 0 && time.UnixMilli(maxTimestamp).Add(age).Before(stopped.ModTime()), err
}

// lastTimestamp returns the timestamp in the last entry of a .timeindex. For a closed segment, that is the largest
// timestamp. It is 0 if there is no entry.
func lastTimestamp(fsys vfs.FS, name string) (int64, error) {
	f, err := fsys.Open(name, os.O_RDONLY)
	if err != nil {
		return 0, nil // the index may be missing
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size < storage.TimeIndexEntrySize {
		return 0, err
	}
	b := make([]byte, storage.TimeIndexEntrySize)
	if err := readAt(f, b,
		size/storage.TimeIndexEntrySize*storage.TimeIndexEntrySize-storage.TimeIndexEntrySize); err != nil {
		return 0, err
	}
	return storage.DecodeTimeIndexEntry(b).TimestampMillis, nil
}
