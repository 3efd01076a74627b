package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
)

// ExpiredPolicy is what a restore does with records that retention would delete as soon as the broker starts.
type ExpiredPolicy int

const (
	// RejectExpired fails the restore with a *LossError.
	RejectExpired ExpiredPolicy = iota
	// KeepExpired disables retention for the restored topics.
	KeepExpired
	// DropExpired leaves the records to retention.
	DropExpired
)

// logConfig returns a topic's settings, with the static ones that the restore was given. It ignores the dynamic
// settings of single brokers, so that all brokers get the same plan.
func (r *restorer) logConfig(topic string) storage.LogConfig {
	return metadata.LogConfig(r.source.Layers(r.Static, -1, topic))
}

// retentionMillis returns the retention.ms that a partition will have, or -1. The restored broker may be started with
// the former one's configuration or without it, so the shorter one counts, unless the restore was given the setting.
func (r *restorer) retentionMillis(p *partition) int64 {
	millis := int64(-1)
	if cfg := r.logConfig(p.Topic); cfg.Delete {
		millis = cfg.RetentionMillis
	}
	given := slices.ContainsFunc([]string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"},
		r.Static.IsSet)
	if former := p.RetentionMillis; !given && former != nil && *former >= 0 && (millis < 0 || *former < millis) {
		return *former
	}
	return millis
}

// expiredEnd returns the offset up to which retention may delete a restored partition at the time now.
func (pl *plan) expiredEnd(ctx context.Context, p *partition, retentionMillis, now int64) (end int64, err error) {
	end = p.Start
	for _, c := range pl.chunks(p) {
		if isExpired(c.MaxMillis, retentionMillis, now) {
			end = c.End
			continue
		}
		if retentionMillis >= 0 && (c.MinMillis <= 0 || isExpired(c.MinMillis, retentionMillis, now)) {
			for h := range pl.batches(ctx, []chunk{c}, &err) {
				if h.NextOffset() > end && !isExpired(h.MaxTimestamp, retentionMillis, now) {
					break
				}
				end = max(end, h.NextOffset())
			}
		}
		break
	}
	return min(end, pl.ends[p.TopicPartition()]), err
}

// expiring describes, for each topic, the restored records that retention may delete immediately.
func (r *restorer) expiring(ctx context.Context) (lines []string, err error) {
	now := r.env.now().UnixMilli()
	var mu sync.Mutex
	ranges, retention := map[string][]string{}, map[string]int64{}
	err = forEach(ctx, r.env, Workers, r.plan.partitions, func(ctx context.Context, p *partition) error {
		if metadata.IsInternalTopic(p.Topic) {
			return nil
		}
		millis := r.retentionMillis(p)
		end, err := r.plan.expiredEnd(ctx, p, millis, now)
		mu.Lock()
		defer mu.Unlock()
		if end > p.Start {
			ranges[p.Topic] = append(ranges[p.Topic], fmt.Sprintf("%s of partition %d", offsets(p.Start, end), p.Partition))
			retention[p.Topic] = millis
		}
		return err
	})
	for _, topic := range slices.Sorted(maps.Keys(ranges)) {
		slices.Sort(ranges[topic])
		lines = append(lines, fmt.Sprintf("%s: records are older than retention.ms=%d: %s", topic, retention[topic],
			text.Some(ranges[topic], 4)))
	}
	for _, topic := range r.oversizedTopics() {
		lines = append(lines, fmt.Sprintf("%s: with the records of the earlier backup, it is larger than "+
			"retention.bytes=%d", topic, r.logConfig(topic).RetentionBytes))
	}
	return lines, err
}

// oversizedTopics returns the topics that exceed retention.bytes because two backups were joined.
func (r *restorer) oversizedTopics() (topics []string) {
	for _, p := range r.plan.partitions {
		if r.plan.joins[p.TopicPartition()] == nil {
			continue
		}
		cfg := r.logConfig(p.Topic)
		if cfg.Delete && cfg.RetentionBytes >= 0 && totalBytes(r.plan.chunks(p)) > cfg.RetentionBytes {
			topics = append(topics, p.Topic)
		}
	}
	return slices.Compact(topics)
}

// disableRetention returns the settings of KeepExpired. They apply to all topics with records, and not only to those
// that have expired, because the brokers of a cluster are restored at different times and need the same metadata.
func (r *restorer) disableRetention() (records []metadata.Record) {
	var topics []string
	for _, p := range r.plan.partitions {
		if !metadata.IsInternalTopic(p.Topic) && len(r.plan.chunks(p)) > 0 && r.retentionMillis(p) >= 0 {
			topics = append(topics, p.Topic)
		}
	}
	disable := func(setting string, topics []string) {
		var previous []string
		for _, topic := range topics {
			resource := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: topic}
			records = append(records, metadata.ConfigRecord{Resource: resource, Key: setting, Value: new("-1")})
			if value, ok := r.source.Configs(resource)[setting]; ok {
				topic += " (was " + value + ")"
			}
			previous = append(previous, topic)
		}
		if len(topics) > 0 {
			r.note("Set %s=-1 on %s. These topics grow until you change that.", setting, text.Some(previous, len(previous)))
		}
	}
	disable("retention.ms", slices.Compact(topics))
	disable("retention.bytes", r.oversizedTopics())
	return records
}

// noteExpiringOffsets warns if the coordinators will expire the restored offsets of groups.
func (r *restorer) noteExpiringOffsets() {
	const setting = "offsets.retention.minutes"
	minutes := r.source.Layers(r.Static, -1, "").Long(config.Broker, setting)
	hasOffsets := slices.ContainsFunc(r.plan.partitions, func(p *partition) bool {
		return p.Topic == metadata.ConsumerOffsetsTopic && len(p.Chunks) > 0
	})
	if hasOffsets && r.env.now().Sub(time.UnixMilli(r.plan.millis)) >= time.Duration(minutes)*time.Minute {
		r.note("The committed offsets are older than %s=%d. To keep those of inactive groups, start the broker with a "+
			"larger value.", setting, minutes)
	}
}
