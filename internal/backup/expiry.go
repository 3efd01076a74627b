package backup

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// ExpiredPolicy is what a restore does with records that retention would delete as soon as the broker starts.
type ExpiredPolicy int

const (
	// RejectExpired fails the restore with a *LossError.
	RejectExpired ExpiredPolicy = iota
	// KeepExpired disables retention for the restored topics.
	KeepExpired
	// DropExpired restores the records and lets retention delete them.
	DropExpired
)

// logConfig returns a topic's log config, based on the static configs that were passed to the restore. It ignores
// per-broker dynamic configs, so that the restores of all brokers of a cluster compute the same plan.
func (pl *planner) logConfig(topic string) storage.LogConfig {
	return metadata.LogConfig(pl.source.Layers(pl.Static, -1, topic))
}

// retentionMillis returns the retention.ms that a partition will have after the restore, or -1. If no retention config
// was passed to the restore, the broker may later be started with either the defaults or the original broker's
// configuration, so the shorter of these two retention times is returned.
func (pl *planner) retentionMillis(p *partition) int64 {
	if millis, ok := pl.raised[p.Topic]; ok {
		return millis
	}
	millis := int64(-1)
	if cfg := pl.logConfig(p.Topic); cfg.Delete {
		millis = cfg.RetentionMillis
	}
	given := slices.ContainsFunc([]string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"},
		pl.Static.IsSet)
	if former := p.RetentionMillis; !given && former != nil && *former >= 0 && (millis < 0 || *former < millis) {
		return *former
	}
	return millis
}

// expiryScan finds the offset up to which retention may delete a partition's records at the time in the now field.
type expiryScan struct {
	partition            *partition
	retentionMillis, now int64
	end                  int64
	// found is set once a chunk with an unexpired batch has been seen.
	found bool
}

func (s *expiryScan) expired(timestamp int64) bool {
	return isExpired(timestamp, s.retentionMillis, s.now)
}

// skip reports whether the scan can skip a chunk without reading it. At most one chunk is read: the first one that has
// an unexpired batch, and only if it may also have expired batches.
func (s *expiryScan) skip(c chunk) bool {
	if s.found {
		return true
	}
	if s.expired(c.MaxMillis) {
		s.end = c.End
		return true
	}
	s.found = true
	return c.MinMillis > 0 && !s.expired(c.MinMillis)
}

func (s *expiryScan) visit(h batch.Header, _ []byte) bool {
	if h.NextOffset() > s.end && !s.expired(h.MaxTimestamp) {
		return false
	}
	s.end = max(s.end, h.NextOffset())
	return true
}

// findExpiring describes, for each topic, the restored records that retention may delete immediately.
func (pl *planner) findExpiring(run scanner) {
	var scans []*scan
	var results []*expiryScan
	for _, p := range pl.plan.partitions {
		s := &expiryScan{partition: p, retentionMillis: pl.retentionMillis(p), now: pl.now.UnixMilli(), end: p.Start}
		if !metadata.IsInternalTopic(p.Topic) && s.retentionMillis >= 0 {
			scans, results = append(scans, &scan{chunks: pl.plan.chunks(p), skip: s.skip, visit: s.visit}), append(results, s)
		}
	}
	if !run(scans) {
		return
	}
	ranges, retention := map[string][]string{}, map[string]int64{}
	for _, s := range results {
		p := s.partition
		if end := min(s.end, pl.plan.ends[p.TopicPartition()]); end > p.Start {
			ranges[p.Topic] = append(ranges[p.Topic], fmt.Sprintf("%s of partition %d", offsets(p.Start, end), p.Partition))
			retention[p.Topic] = s.retentionMillis
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(ranges)) {
		pl.expiring = append(pl.expiring, fmt.Sprintf("%s: records are older than retention.ms=%d: %s", topic,
			retention[topic], text.Some(ranges[topic], 4)))
	}
	for _, topic := range pl.oversizedTopics(pl.isJoined) {
		pl.expiring = append(pl.expiring, fmt.Sprintf("%s: including the records from the earlier backup, the topic is "+
			"larger than retention.bytes=%d", topic, pl.logConfig(topic).RetentionBytes))
	}
	if topics := pl.oversizedTopics(pl.inheritsSizeLimit); len(topics) > 0 {
		pl.note("These topics exceed log.retention.bytes, so their oldest records may expire when the broker starts: %s. "+
			"To keep them, restore with --keep-expired.", text.Some(topics, 10))
	}
}

// isJoined reports whether a partition is restored from two backups.
func (pl *planner) isJoined(p *partition) bool { return pl.plan.joins[p.TopicPartition()] != nil }

// inheritsSizeLimit reports whether a partition gets its retention.bytes from a broker's default.
func (pl *planner) inheritsSizeLimit(p *partition) bool {
	if _, pinned := pl.pinned[p.Topic]["retention.bytes"]; pinned {
		return true
	}
	_, own := pl.source.Layers(pl.Static, -1, p.Topic).Topic["retention.bytes"]
	return !own && !metadata.IsInternalTopic(p.Topic) && pl.Static.IsSet("log.retention.bytes")
}

// oversizedTopics returns the topics of which a selected partition exceeds retention.bytes.
func (pl *planner) oversizedTopics(selected func(*partition) bool) (topics []string) {
	for _, p := range pl.plan.partitions {
		if !selected(p) {
			continue
		}
		cfg := pl.logConfig(p.Topic)
		if cfg.Delete && cfg.RetentionBytes >= 0 && totalBytes(pl.plan.chunks(p)) > cfg.RetentionBytes {
			topics = append(topics, p.Topic)
		}
	}
	return slices.Compact(topics)
}

// disableRetention returns the config records for KeepExpired. They apply to all non-empty topics, not only to topics
// with expired records, because the brokers of a cluster are restored at different times and need identical metadata.
func (pl *planner) disableRetention() (records []metadata.Record) {
	var topics []string
	for _, p := range pl.plan.partitions {
		if !metadata.IsInternalTopic(p.Topic) && len(pl.plan.chunks(p)) > 0 && pl.retentionMillis(p) >= 0 {
			topics = append(topics, p.Topic)
		}
	}
	disable := func(setting string, topics []string) {
		var previous []string
		for _, topic := range topics {
			resource := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: topic}
			records = append(records, metadata.ConfigRecord{Resource: resource, Key: setting, Value: new("-1")})
			_, inherited := pl.pinned[topic][setting]
			if value, ok := pl.source.Configs(resource)[setting]; ok && !inherited {
				topic += " (was " + value + ")"
			}
			previous = append(previous, topic)
		}
		if len(topics) > 0 {
			pl.note("The restore set %s=-1 on %s. These topics will keep growing until you set a "+
				"limit again.", setting, text.Some(previous, len(previous)))
		}
	}
	disable("retention.ms", slices.Compact(topics))
	disable("retention.bytes",
		pl.oversizedTopics(func(p *partition) bool { return pl.isJoined(p) || pl.inheritsSizeLimit(p) }))
	return records
}

// noteExpiringOffsets adds a note if the group coordinator will expire the restored committed offsets.
func (pl *planner) noteExpiringOffsets() {
	const setting = "offsets.retention.minutes"
	minutes := pl.source.Layers(pl.Static, -1, "").Long(config.Broker, setting)
	hasOffsets := slices.ContainsFunc(pl.plan.partitions, func(p *partition) bool {
		return p.Topic == metadata.ConsumerOffsetsTopic && len(p.Chunks) > 0
	})
	if hasOffsets && pl.now.Sub(time.UnixMilli(pl.plan.millis)) >= time.Duration(minutes)*time.Minute {
		pl.note("The committed offsets are older than %s=%d. To keep the offsets of inactive groups, start the broker with "+
			"a larger value.", setting, minutes)
	}
}

func (t *tieredPlanner) logConfig(topic string) storage.LogConfig {
	return metadata.LogConfig(t.image.Layers(t.Static, -1, topic))
}

// keepRetention returns the records that undo a shorter retention from tiered storage. The backup's records were
// checked for expiry only against the backup's configs.
func (t *tieredPlanner) keepRetention(
	topic metadata.ConfigResource, backedUp storage.LogConfig,
) (records []metadata.Record) {
	keep := func(key string, earlier, later int64) {
		if later >= 0 && (earlier < 0 || later < earlier) {
			records = append(records, metadata.ConfigRecord{Resource: topic, Key: key, Value: new(fmt.Sprint(earlier))})
			t.note("%s keeps %s=%d, because the later value %d could expire the backup's records.", topic.Name, key,
				earlier, later)
		}
	}
	stored := t.logConfig(topic.Name)
	keep("retention.ms", backedUp.RetentionMillis, stored.RetentionMillis)
	keep("retention.bytes", backedUp.RetentionBytes, stored.RetentionBytes)
	return records
}

// checkRetentionBytes names the partitions that exceed retention.bytes. KeepExpired lifts that limit even if none
// does, because new records would displace the restored ones.
func (t *tieredPlanner) checkRetentionBytes(topic metadata.ConfigResource, partitions []TieredPartition) error {
	cfg := t.logConfig(topic.Name)
	var oversized []string
	for _, p := range partitions {
		bytes := p.Bytes
		if p.FromBackup {
			bytes += totalBytes(t.overlaps[p.TopicPartition].backup.Chunks)
		}
		if bytes > cfg.RetentionBytes {
			oversized = append(oversized, p.String())
		}
	}
	switch {
	case !cfg.Delete || cfg.RetentionBytes < 0:
	case t.Expired == KeepExpired:
		t.note("The restore set retention.bytes=-1 on %s (was %d).", topic.Name, cfg.RetentionBytes)
		return t.apply([]metadata.Record{metadata.ConfigRecord{Resource: topic, Key: "retention.bytes", Value: new("-1")}})
	case len(oversized) > 0:
		t.note("These partitions exceed retention.bytes=%d, so their oldest records may expire when the broker starts: %s. "+
			"To keep them, restore with --keep-expired.", cfg.RetentionBytes, text.Some(oversized, 10))
	}
	return nil
}
