package brokers

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// checkReplica checks the invariants of a replica. Its high watermark and epochs never decrease. The records below a
// leader's high watermark are the same on all in-sync replicas, and never change.
func (l *life) checkReplica(r *hostedReplica) {
	w := l.w
	if l.Dead || r.p.Stopped() || r.log() == nil || r.log().Err() != nil {
		return
	}
	l.measureLoss(r)
	if l.n == w.damaged || !l.inCurrentHistory(r) {
		return
	}
	damaged := r.log().Integrity().Damaged()
	if len(damaged) > 0 && w.stats.Damages+w.stats.CleanUps+w.stats.UncleanElections == 0 {
		w.Broken("No false alarm", "%v on node %d has the holes %v, but no file was damaged", r.tp, l.n.id, damaged)
	}
	if r.tp == lossy {
		l.trackLossy(r)
		return
	}
	if r.tp == mirrored { // see mirror_check.go
		return
	}
	l.checkLogStart(r)
	_, highWatermark, _ := r.p.Offsets()
	// An empty log that starts within a batch goes back to that batch's base offset.
	if highWatermark < r.highWatermark && r.highWatermark > w.Expired[r.tp] {
		w.Broken("High watermark", "%v on node %d: it fell from %d to %d", r.tp, l.n.id, r.highWatermark, highWatermark)
	}
	if highWatermark == r.highWatermark {
		return
	}
	from := max(r.highWatermark, r.log().LogStartOffset(), w.uncheckedBelow(r.tp))
	r.highWatermark = highWatermark
	if w.cleanedUp(r.tp) {
		from = max(from, w.removed.End)
	}
	if w.committed[r.key] == nil {
		w.committed[r.key] = map[int64]record{}
	}
	for _, found := range w.contents(l, r, from, highWatermark) {
		switch committed, known := w.committed[r.key][found.offset]; {
		case !known:
			w.committed[r.key][found.offset] = found
			w.checkOnAllISR(l, r, found)
		case committed != found:
			w.Broken("One value", "%v: %v on node %d, and %v was committed", r.tp, found, l.n.id, committed)
		}
	}
}

// forgetFutureEpochBelowHighWatermark is called before a follower truncates records with a corrupt leader epoch. If the
// broker on which the simulation has falsified a batch becomes the leader, undamaged followers copy that batch and
// remove it again. Their high watermarks may fall across that batch, and no further.
func (l *life) forgetFutureEpochBelowHighWatermark(tp storage.TopicPartition) {
	r := l.replicas[tp]
	if r == nil || !l.isUndamaged(r) {
		return
	}
	for r.highWatermark > r.log().LogStartOffset() && r.log().BatchEpoch(r.highWatermark-1) == futureEpoch {
		r.highWatermark--
	}
}

// checkEpochs checks that a replica's leader epochs describe its last batch. Only a leader has a later one.
func (l *life) checkEpochs(r *hostedReplica) {
	if !l.isSound(r) || l.w.stats.Damages > 0 || r.log().LogStartOffset() == r.log().LogEndOffset() {
		return
	}
	log, last := r.log(), r.log().LogEndOffset()-1
	stored := log.BatchEpoch(last)
	_, follows := r.p.Following()
	hasLaterEpoch := follows && r.truncations > 0 && log.LatestEpoch() != stored
	if stored >= 0 && (log.EpochOf(last) != stored || hasLaterEpoch) {
		l.w.Broken("Leader epochs", "%v on node %d ends with epoch %d, but its epochs have %d there, and end with %d", r.tp,
			l.n.id, stored, log.EpochOf(last), log.LatestEpoch())
	}
}

// record is a record in a log. A tombstone's value is empty.
type record struct {
	offset     int64
	key, value string
	millis     int64
	// producer is the ID of the producer whose transaction the record belongs to, or ends if it is a marker.
	producer              int64
	transactional, marker bool
}

// parseRecords returns the records of whole batches, and the offset after them. On an error, it returns those before.
func parseRecords(batches []byte) (records []record, next int64, err error) {
	err = clients.EachBatch(batches, func(raw []byte, h batch.Header) error {
		next = h.NextOffset()
		if !batch.ValidCRC(raw) {
			return errors.New("bad checksum")
		}
		return batch.EachRecord(raw, 1<<20, func(_ int, r batch.Record) error {
			records = append(records, record{
				offset: h.BaseOffset + int64(r.OffsetDelta), key: string(r.Key), value: string(r.Value), millis: h.MaxTimestamp,
				producer: h.ProducerID, transactional: h.IsTransactional(), marker: h.IsControl(),
			})
			return nil
		})
	})
	return records, next, err
}

// commits reports whether a marker is a commit marker.
func (r record) commits() bool {
	kind, err := batch.ParseControl([]byte(r.key))
	return err == nil && kind == batch.ControlCommit
}

func (r record) String() string { return fmt.Sprintf("%q at %d", r.value, r.offset) }

// checkOnAllISR checks that a record that was just committed is on every replica in the leader's ISR. For a node that
// is down, it checks the node's disk.
func (w *world) checkOnAllISR(l *life, r *hostedReplica, committed record) {
	offset := committed.offset
	info := l.img.Partition(r.tp.Topic, r.tp.Partition)
	if info == nil || info.Leader != l.n.id {
		return
	}
	for _, id := range info.ISR {
		o := w.nodes[id-1].life
		if o == nil || o.Dead || id == l.n.id || o.n == w.damaged {
			continue
		}
		other := w.counterpart(id, r)
		if other == nil || other.log() == nil || !o.inCurrentHistory(other) || offset < other.log().LogStartOffset() {
			continue
		}
		// The leader may not know yet that the replica was removed and has been re-created since.
		if own := o.img.Partition(r.tp.Topic, r.tp.Partition); own.LeaderEpoch > info.LeaderEpoch &&
			!slices.Contains(own.ISR, id) {
			continue
		}
		if other.log().LogEndOffset() <= offset {
			w.Broken("In sync", "%v at %d is committed by node %d, and node %d of the ISR %v ends at %d", r.tp, offset, l.n.id,
				id, info.ISR, other.log().LogEndOffset())
			continue
		}
		if got := w.contents(o, other, offset, offset+1); len(got) == 1 && got[0] != committed {
			w.Broken("In sync", "%v has %v on node %d, and %v on node %d of the ISR", r.tp, committed, l.n.id, got[0], id)
		}
	}
}

// contents reads a replica's log, committed or not. Only a compacted log may have gaps.
func (w *world) contents(l *life, r *hostedReplica, from, to int64) (values []record) {
	wanted := storage.OffsetRange{Start: from, End: to}
	const bytesPerOffset = 128 // a guess, so that little is read beyond the wanted records
	for from < to {
		result, err := r.p.Read(replica.ReadRequest{Offset: from, MaxBytes: (to - from) * bytesPerOffset, AtLeastOne: true,
			CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, Reader: replica.ReaderCoordinator})
		if err != nil {
			if !l.Dead && !errors.Is(err, replica.ErrShuttingDown) {
				w.Broken("Durable", "%v can't be read at %d on node %d: %v", r.tp, from, l.n.id, err)
			}
			return values
		}
		found, next, err := parseRecords(clients.BytesOf(result.Records))
		values = append(values, slices.DeleteFunc(found, func(r record) bool { return r.offset < from || r.offset >= to })...)
		if err != nil || next <= from {
			w.Broken("Durable", "%v at %d of %d on node %d: %v", r.tp, from, to, l.n.id, err)
			return values
		}
		from = next
	}
	if !w.cfg.Compaction && int64(len(values)) < storage.OffsetSetOf(wanted).Minus(w.unreplicated[r.key]).Count() {
		w.Broken("Durable", "%v has only %d records at %v on node %d", r.tp, len(values), wanted, l.n.id)
	}
	return values
}

// settled describes what has not yet recovered from the last fault, or returns "" if everything has.
func (w *world) settled() string {
	nodes := w.present()
	for _, n := range w.nodes {
		if !n.gone && n.voters == nil {
			return "a node isn't let in"
		}
	}
	for _, n := range nodes {
		if !n.ready() {
			return "a node isn't back"
		}
	}
	if w.damaged != nil {
		return "a node's storage isn't repaired"
	}
	if left := w.checkVoters(); left != "" {
		return left
	}
	for _, t := range w.Tasks {
		if !t.Done && (strings.HasPrefix(t.Name, "producer") || strings.HasPrefix(t.Name, "txn")) {
			return t.Name + " isn't done"
		}
	}
	for _, tp := range w.partitions() {
		var ends []int64
		for _, node := range nodes {
			info := node.life.img.Partition(tp.Topic, tp.Partition)
			if info == nil || info.Leader < 0 || len(info.ISR) < len(info.Replicas) || len(info.Adding)+len(info.Removing) > 0 {
				return tp.String() + " has a leader and an ISR that aren't whole"
			}
			if r := node.life.replicas[tp]; r != nil {
				if r.log() != nil && len(r.log().Integrity().Unresolved()) > 0 {
					return tp.String() + " has damage that is neither repaired nor skipped"
				}
				_, highWatermark, lastStable := r.p.Offsets()
				ends = append(ends, r.p.LogEndOffset(), highWatermark)
				if !w.hasSkippedMarker(r) && !w.mayKeepCompactedTransaction(r) {
					ends = append(ends, lastStable)
				}
			}
		}
		if loss := w.losses[tp]; loss != nil && !loss.measured {
			return tp.String() + " hasn't committed the log of an unclean election's winner"
		}
		slices.Sort(ends)
		if len(slices.Compact(ends)) > 1 {
			return tp.String() + " isn't equally long everywhere, or has an open transaction"
		}
		l := w.serving(tp)
		if l == nil {
			return "nobody serves " + tp.String()
		}
		if left := w.Unread(l.replicas[tp].p); left != "" {
			return left
		}
		if w.WithLoss[tp] && awaitsReplay(l.replicas[tp].p) {
			return tp.String() + " is still replaying a partly lost segment"
		}
	}
	return w.done()
}

// awaitsReplay reports whether a read_committed consumer has to wait. Like its first fetch, it starts the replay.
func awaitsReplay(p *replica.Partition) bool {
	start, _, _ := p.Offsets()
	result, err := p.Read(replica.ReadRequest{Offset: start, AtLeastOne: true, Isolation: replica.ReadCommitted,
		CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
	if err == nil {
		result.Records.Release()
	}
	return errors.Is(err, replica.ErrRemotePending)
}

// done describes what the group has yet to copy or read, or returns "" if the group has caught up.
func (w *world) done() (left string) {
	group := copyGroup
	if w.reads() {
		group = readGroup
	} else if !w.copying {
		return ""
	}
	w.looking = true
	defer func() { w.looking = false }()
	groups := w.serving(clients.OffsetsPartition).coordinators.groups
	if w.cfg.Streams && !w.Over {
		left = w.Unsettled(groups, readGroup)
	}
	for _, tp := range w.read() {
		if !w.Over { // afterwards the group has stopped, and timeouts can still add markers
			_, w.groupGoal[tp], _ = w.serving(tp).replicas[tp].p.Offsets()
		}
		left = cmp.Or(left, clients.Undone(groups, group, tp, w.groupGoal[tp]))
	}
	return left
}

// serving returns the node that leads a partition and has learned that it does.
func (w *world) serving(tp storage.TopicPartition) *life {
	for _, n := range w.present() {
		if r := n.life.replicas[tp]; r != nil && r.p.Serving() == nil {
			return n.life
		}
	}
	return nil
}

// oneImage checks that nodes at the same index of the metadata log have identical metadata.
func (w *world) oneImage() {
	images := map[uint64][]byte{}
	for _, n := range w.present() {
		img := n.life.img
		encoded := img.EncodeSnapshot()
		if other := images[img.Index]; other != nil && !bytes.Equal(encoded, other) {
			w.Broken("One image", "node %d has other metadata at index %d than the one before it", n.id, img.Index)
		}
		images[img.Index] = encoded
	}
}

// final reads a whole partition from its leader, and checks that every replica has the same records. Of a
// compacted partition, every replica must have the latest committed record of each key.
func (w *world) final(tp storage.TopicPartition) {
	l := w.serving(tp)
	r := l.replicas[tp]
	final := w.Final(r.p)
	if tp.Topic != temporaryName {
		w.History.Finals = append(w.History.Finals, final)
	}
	from := max(final.LogStart, w.firstKept(tp))
	want := w.contents(l, r, from, final.End)
	if w.cfg.Compaction {
		want = slices.DeleteFunc(want, func(r record) bool {
			return !slices.ContainsFunc(final.Committed, func(read history.Read) bool { return read.Offset == r.offset })
		})
		want = slices.Collect(maps.Values(latestValues(want)))
	}
	for _, n := range w.present() {
		o := n.life.replicas[tp]
		if o == nil {
			continue
		}
		got := w.contents(n.life, o, from, final.End)
		if slices.ContainsFunc(want, func(r record) bool { return !slices.Contains(got, r) }) {
			w.Broken("In sync", "%v on node %d isn't what it is on node %d", tp, n.id, l.n.id)
		}
	}
}

// describe logs the position of every replica to the trace.
func (w *world) describe() {
	for _, n := range w.nodes {
		if n.life == nil {
			w.Note("node %d is down", n.id)
			continue
		}
		w.Note("node %d: %v, quorum %+v", n.id, n.life.member.life.State(), n.life.member.q.Quorum())
		for _, r := range n.life.sorted() {
			if r.log() == nil {
				w.Note("  %v isn't open", r.tp)
				continue
			}
			start, highWatermark, lastStable := r.p.Offsets()
			at, follows := r.p.Following()
			w.Note("  %v: %d to %d, durable %d, high watermark %d, stable %d, failed %v; follows %v %+v", r.tp, start,
				r.p.LogEndOffset(), r.log().DurableEndOffset(), highWatermark, lastStable, r.log().Err(), follows, at)
			w.Note("    %v %s", r.p, w.Unread(r.p))
		}
		for _, id := range n.life.leaders() {
			k := n.life.fetchers[id]
			w.Note("  fetches from %d: connected %v, %v", id, k.conn != nil, k.f)
		}
	}
}
