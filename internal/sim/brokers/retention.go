package brokers

import (
	"fmt"
	"math"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// This file has Config.Retention: the records of the log expire within seconds.

func (w *world) retentionConfig() metadata.ConfigValue {
	return metadata.ConfigValue{Key: "retention.ms", Value: new(fmt.Sprint(w.retentionMillis))}
}

// retain stands in for the node's retention task.
func (l *life) retain() {
	if !l.w.cfg.trims() || l.w.Healing || !l.leased || !l.w.Chance(0.2) {
		return
	}
	l.awaitLatestMetadata(func(err error) {
		if err != nil {
			return
		}
		for _, r := range l.sorted() {
			if r.log() != nil && !l.Dead {
				l.applyRetention(r)
			}
		}
		_ = l.manager.RemoveDeleted(l.n.wall()) // the next run tries again
	})
}

// applyRetention applies retention to a replica. checkLogStart then finds what it should not have deleted.
func (l *life) applyRetention(r *hostedReplica) {
	w, now := l.w, l.n.wall()
	w.trackSkew()
	l.checkReplica(r)
	before, expirable := r.log().LogStartOffset(), l.expirable(r, now)
	if w.cfg.Faulty.FollowersExpire {
		r.p.ApplyRetention(now)
	} else {
		r.p.ApplyLeadersRetention(now)
	}
	if l.img.Partition(r.tp.Topic, r.tp.Partition).Leader != l.n.id {
		return
	}

	start := r.log().LogStartOffset()
	if l.Dead {
		start = expirable // the next process finds out how far the deletion has come
	}
	if start > before {
		w.Note("node %d expires %v below %d", l.n.id, r.tp, start)
		w.stats.Expirations++
		w.Expired[r.tp] = max(w.Expired[r.tp], min(start, expirable))
	}
}

// expirable returns the offset below which a replica's records are committed, and older than their retention.
func (l *life) expirable(r *hostedReplica, nowMillis int64) (offset int64) {
	if r.tp.Topic != topicName || !l.w.cfg.Retention {
		return 0
	}
	isDamaged := l.n == l.w.damaged
	if !l.inCurrentHistory(r) || (l.w.cfg.Compaction && !isDamaged) {
		return l.expirableAsStored(r, nowMillis)
	}
	// A read would reveal the damage to the broker. It has the committed records that no compaction has reached.
	holes := r.log().Integrity().UnresolvedHoles()
	for offset = max(r.log().LogStartOffset(), l.n.supersededUpTo[r.tp]); offset < r.p.HighWatermark(); offset++ {
		age := nowMillis - l.w.committed[r.key][offset].millis
		if holes.Skip(offset) > offset {
			// The replica can't read this timestamp. It counts from when it wrote the file, by its own clock.
			age += l.w.maxSkewMillis
		}
		if age < l.w.retentionMillis {
			break
		}
	}
	return min(offset, r.p.HighWatermark())
}

// expirableAsStored is like expirable, for a log that needn't have all committed records. Only offsets that can't be
// read have no age.
func (l *life) expirableAsStored(r *hostedReplica, nowMillis int64) int64 {
	start, end := r.log().LogStartOffset(), r.p.HighWatermark()
	for next := start; next < end; next++ {
		var records []storedRecord
		records, next = readStored(r.log(), next, end)
		for _, stored := range records {
			if stored.offset >= start && nowMillis-stored.millis < l.w.retentionMillis {
				return stored.offset
			}
		}
	}
	return end
}

// DeleteRecords records how far a leader may delete.
func (p checkedPartition) DeleteRecords(before int64) (replica.DeletedRecords, error) {
	w, tp := p.l.w, p.Name()
	allowed := w.Expired[tp]
	w.Expired[tp] = math.MaxInt64 // the call may commit and check records, before it is known how far it deletes
	deleted, err := p.Partition.DeleteRecords(before)
	if before < 0 {
		before = p.HighWatermark()
	}
	if err == nil || p.l.Dead {
		w.Note("node %d deletes %v below %d", p.l.n.id, tp, before)
		w.stats.RecordDeletions++
		w.failSoon(p.l)
		w.damageSoon(tp)
		allowed = max(allowed, min(before, p.HighWatermark()))
	}
	w.Expired[tp] = allowed
	return deleted, err
}

// trackSkew updates maxSkewMillis.
func (w *world) trackSkew() {
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			w.maxSkewMillis = max(w.maxSkewMillis, a.wall()-b.wall())
		}
	}
}

// trackRestart updates History.Forgotten if a follower that ended at the given offset has skipped deleted records,
// or has truncated all others. Kafka loses their producers in both cases.
func (w *world) trackRestart(follower *replica.Partition, endBefore int64) {
	log, name := follower.OpenedLog(), follower.Name().String()
	if !w.cfg.trims() || log == nil {
		return
	}
	emptied := log.LogStartOffset() == log.LogEndOffset() && log.LogEndOffset() != endBefore
	if emptied || log.LogStartOffset() > endBefore {
		w.History.Forgotten[name] = max(w.History.Forgotten[name], log.LogStartOffset())
	}
}

// trackInterruptedRestart is trackRestart for a follower that has died while it skipped to an offset. Its next process
// may complete that.
func (w *world) trackInterruptedRestart(tp storage.TopicPartition, start int64) {
	w.History.Forgotten[tp.String()] = max(w.History.Forgotten[tp.String()], min(start, w.Expired[tp]))
}

// forgetDeleted updates History.Forgotten for a damaged replica. It can't learn the producers of deleted records again.
func (l *life) forgetDeleted(tp storage.TopicPartition) {
	if w := l.w; w.cfg.Swarm && l.n == w.damaged {
		w.History.Forgotten[tp.String()] = max(w.History.Forgotten[tp.String()], w.Expired[tp])
	}
}

// checkLogStart checks that a replica has deleted only what a leader's retention or DeleteRecords has.
func (l *life) checkLogStart(r *hostedReplica) {
	w := l.w
	if start, allowed := r.log().LogStartOffset(), w.firstKept(r.tp); start > allowed {
		w.Broken("Evidence", "%v starts at %d on node %d, but no leader has deleted more than the offsets below %d",
			r.tp, start, l.n.id, allowed)
	}
}

// firstKept returns the offset from which on every replica of a partition must have all committed records.
func (w *world) firstKept(tp storage.TopicPartition) int64 {
	if w.cleanedUp(tp) {
		return max(w.Expired[tp], w.removed.End)
	}
	return max(w.Expired[tp], w.uncheckedBelow(tp))
}
