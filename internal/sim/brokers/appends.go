package brokers

import (
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// This file remembers what the leaders of a Config.Swarm append, whether or not it becomes committed.

// appendedBatch is a client's batch in a leader's log.
type appendedBatch struct {
	tp          storage.TopicPartition
	leaderEpoch int32
	lastOffset  int64
	header      batch.Header
	records     []record
	// late is set if the batch or, in a transaction, its predecessor was older than the producer's expiry.
	late bool
}

func (w *world) trackAppend(tp storage.TopicPartition, r replica.AppendRequest, info storage.AppendInfo) {
	if !w.cfg.Swarm || !w.Recorded(tp.Topic) {
		return
	}
	records, _, _ := parseRecords(r.Batch.Bytes()) // the log has validated them
	for i := range records {
		records[i].offset = info.FirstOffset + int64(i)
	}
	h := r.Batch.Header
	w.Note("%v has %v in epoch %d: producer %d epoch %d sequence %d", tp, records, info.LeaderEpoch, h.ProducerID,
		h.ProducerEpoch, h.BaseSequence)
	late := w.mayHaveExpired(h.MaxTimestamp)
	if h.IsTransactional() && h.BaseSequence > 0 && w.cfg.swarm.expiryMillis > 0 {
		late = late || w.mayHaveForgotten(tp, info.FirstOffset, h.ProducerID)
	}
	w.appended = append(w.appended, appendedBatch{tp: tp, leaderEpoch: info.LeaderEpoch, lastOffset: info.LastOffset,
		header: h, records: records, late: late})
}

// trackInterrupted tracks the batches of an append in which the process has died. They may be on disk.
func (p checkedPartition) trackInterrupted(rs []replica.AppendRequest, offset int64) {
	for _, r := range rs {
		last := offset + int64(r.Batch.Header.LastOffsetDelta)
		p.l.w.trackAppend(p.Name(), r, storage.AppendInfo{FirstOffset: offset, LastOffset: last,
			LeaderEpoch: p.LeaderEpoch()})
		offset = last + 1
	}
}

// appendsOf returns the batches that begin with a value.
func (w *world) appendsOf(value string) (batches []appendedBatch) {
	for _, a := range w.appended {
		if a.records[0].value == value {
			batches = append(batches, a)
		}
	}
	return batches
}

func (w *world) isCommitted(a appendedBatch) bool {
	return w.committed[a.tp][a.records[0].offset] == a.records[0]
}

// excuseAppends marks the writes that an unclean election may have dropped, or an expired producer may have repeated.
func (w *world) excuseAppends() {
	dropped, late := map[string]bool{}, map[string]bool{}
	type producerIn struct {
		tp storage.TopicPartition
		id int64
	}
	// As in Kafka, a log that has lost all of a producer's batches accepts any sequence number from it.
	allDropped := map[producerIn]bool{}
	for _, a := range w.appended {
		producer := producerIn{a.tp, a.header.ProducerID}
		isUnknown, hasEarlier := allDropped[producer]
		for _, r := range a.records {
			dropped[r.value] = dropped[r.value] || w.mayHaveDropped(a)
			late[r.value] = late[r.value] || a.late || (isUnknown && a.header.BaseSequence > 0)
		}
		allDropped[producer] = (isUnknown || !hasEarlier) && w.mayHaveDropped(a)
	}
	superseded := map[string]bool{}
	for tp, loss := range w.losses {
		for _, c := range loss.cuts {
			for _, value := range w.supersededByDropped(tp, c) {
				superseded[value] = true
			}
		}
	}
	for _, x := range w.History.Writes {
		x.Dropped, x.SupersededByDropped, x.Expired = dropped[x.Value], superseded[x.Value], late[x.Value]
	}
}

// checkLeaderAcks checks the writes with acks=1. One may be lost, but only with all that its leader appended later.
func (w *world) checkLeaderAcks() {
	committedTo := map[leadership]int64{}
	for _, a := range w.appended {
		if w.isCommitted(a) && len(w.appendsOf(a.records[0].value)) == 1 {
			committedTo[leadership{a.tp, a.leaderEpoch}] = a.lastOffset
		}
	}
	for _, ack := range w.LeaderAcks {
		appends := w.appendsOf(ack.Value)
		if len(appends) != 1 || appends[0].lastOffset != ack.Offset {
			w.Broken("Durable", "%q was acknowledged at offset %d, and appended as %v", ack.Value, ack.Offset, appends)
			continue
		}
		a := appends[0]
		if w.replacesUnchecked(a) {
			continue
		}
		other, known := w.committed[a.tp][ack.Offset]
		if known && !w.isCommitted(a) && ack.Offset < committedTo[leadership{a.tp, a.leaderEpoch}] {
			w.Broken("Durable", "%v has %v instead of %q, although its leader didn't fail", a.tp, other, ack.Value)
		}
	}
}

// markedPartition wraps a partition for the writer of transaction markers.
type markedPartition struct {
	*replica.Partition
	l *life
}

// Append checks the markers with which a leader replaces lost ones. It may abort a committed transaction whose outcome
// is unknown, but must never commit an aborted one.
func (p markedPartition) Append(r replica.AppendRequest) (storage.AppendInfo, error) {
	w, rules := p.l.w, p.l.producerRulesOf(p.Partition)
	info, err := p.Partition.Append(r)
	if err != nil || !w.cfg.Swarm {
		return info, err
	}
	w.checkAccepted(p.Name(), rules, r)
	markers, _, _ := parseRecords(r.Batch.Bytes()) // the log has validated it
	marker, replacesLost := markers[0], r.Verified != nil
	w.Note("%v has a marker at %d in epoch %d: producer %d epoch %d, commit %v", p.Name(), info.LastOffset,
		info.LeaderEpoch, marker.producer, r.Batch.Header.ProducerEpoch, marker.commits())
	marker.offset = info.LastOffset
	w.markers[p.Name()] = append(w.markers[p.Name()], marker)
	w.excuseMisdirectedMarker(p.Name(), info.LeaderEpoch, marker.producer)
	if !replacesLost {
		return info, nil
	}

	w.stats.LostMarkers++
	t := p.lastTransactionOf(marker.producer)
	if marker.commits() && t != nil && !t.CanBeSeen(w.Now) {
		w.Broken("Aborted unseen", "the leader of %v commits %s, which its producer hasn't", p.Name(), t.Name)
	}
	if !marker.commits() && t != nil && w.mustAwaitProducer(p.Name(), t) {
		w.Broken("Atomic", "the leader of %v aborts the committed %s without waiting for its timeout", p.Name(), t.Name)
	}
	return info, nil
}

// mustAwaitProducer reports whether it is too early to abort a transaction whose marker an unclean election has
// dropped. The coordinator can't know of a later abort if the transaction is the commit that ends a job.
func (w *world) mustAwaitProducer(tp storage.TopicPartition, t *history.Transaction) bool {
	loss := w.losses[tp]
	endsJob := t.Outcome == history.Done && strings.Contains(t.Name, jobPrefix)
	if loss == nil || loss.elections > 1 || !endsJob || w.stats.Damages > 0 {
		return false
	}
	const fastestClock = 1.05
	return float64(w.Now-loss.electedAt)*fastestClock < float64(w.txnTimeoutMillis*events.Millisecond)
}

// lastTransactionOf returns the transaction of a producer's last batch in the log, or nil.
func (p markedPartition) lastTransactionOf(producer int64) *history.Transaction {
	w, offset := p.l.w, p.OpenedLog().LastOffsetOf(producer)
	for _, a := range w.appended {
		if a.tp == p.Name() && a.lastOffset == offset && a.leaderEpoch == p.OpenedLog().EpochOf(offset) {
			isFirst := func(x *history.Write) bool { return x.Value == a.records[0].value }
			return w.History.Writes[slices.IndexFunc(w.History.Writes, isFirst)].Transaction
		}
	}
	return nil
}
