package clusterlink

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	// Late records are records that producers wrote to the source after the promotion. lateWatchTime is how long after a
	// promotion the coordinator keeps checking for them. After that, they are checked for only on request, for example for
	// the link's status.
	lateWatchTime = time.Hour
	// recoveryLockTime is how long the lock that a recovery (a run of Recover) holds stays valid unless it is extended. A
	// stalled recovery blocks other recoveries for this long.
	recoveryLockTime = time.Minute
	// maxEmptyFetchTime is how long a recovery keeps retrying if the source has more records but returns empty fetch
	// responses. It is well below recoveryLockTime, so that the lock doesn't expire during the wait.
	maxEmptyFetchTime = 30 * time.Second
	// recoveredBatchBytes is the size at which a batch of recovered records is written. It is below the max.message.bytes
	// of most topics.
	recoveredBatchBytes = 16 << 10
)

// recoveredOffsets records how far a promoted topic's late records have been copied.
type recoveredOffsets struct {
	// SealedMillis identifies the promotion, in case the topic is deleted and mirrored again.
	SealedMillis int64   `json:"sealedMillis"`
	Next         []int64 `json:"next"`
}

// recoveredOf returns, for each of the source's partitions, the first offset that has not been copied to this cluster.
func (l *link) recoveredOf(topic string, partitions int) recoveredOffsets {
	f, _ := l.Node.Image().MirrorTopic(topic)
	var r recoveredOffsets
	if json.Unmarshal([]byte(l.note(recoveredNote+topic)), &r) != nil || r.SealedMillis != f.SealedMillis {
		r = recoveredOffsets{f.SealedMillis, f.Ends}
	}
	r.Next = append(r.Next, make([]int64, max(partitions-len(r.Next), 0))...)
	return r
}

// lateTopic is the current state of a promoted topic at the source.
type lateTopic struct {
	sourceTopic
	recovered recoveredOffsets
	// late describes the records that are only at the source; "" if there are none.
	late string
	// gone is "deleted" or "re-created" if the source no longer has the promoted topic. The other fields are then empty.
	gone string
}

// findLateRecords checks the source for late records in the topics that the operator promoted after sinceMillis.
func (l *link) findLateRecords(ctx context.Context, sinceMillis int64) (map[string]*lateTopic, error) {
	followed := l.mayGetLateRecords(sinceMillis)
	if len(followed) == 0 {
		return nil, nil
	}
	topics, err := l.source.topics(ctx, sortedKeys(followed))
	found, partitions := map[string]*lateTopic{}, map[partition]int32{}
	for name, t := range topics {
		if errors.Is(t.err, kerr.UnknownTopicOrPartition) {
			found[name] = &lateTopic{gone: "deleted"}
			continue
		}
		if wasRecreated(followed[name], t) {
			found[name] = &lateTopic{gone: "re-created"}
			continue
		}
		err = cmp.Or(err, t.err)
		found[name] = &lateTopic{sourceTopic: t, recovered: l.recoveredOf(name, len(t.leaders))}
		for n := range t.leaders {
			partitions[partition{Topic: name, Partition: int32(n)}] = -1
		}
	}
	ends := l.listSource(ctx, partitions, offsetspec.Latest)
	for name, t := range found {
		t.late = missingOffsets(name, t.recovered.Next, ends)
	}
	return found, cmp.Or(err, firstError(ends, "at the source"))
}

// mayGetLateRecords returns the topics that the operator has promoted since the given time.
func (l *link) mayGetLateRecords(sinceMillis int64) map[string]metadata.MirrorTopic {
	img, followed := l.Node.Image(), map[string]metadata.MirrorTopic{}
	for _, name := range topicsIn(img, l.Name, metadata.Promoted) {
		f, _ := img.MirrorTopic(name)
		if f.Promotion.Why == "" && f.SealedMillis >= sinceMillis && (name != l.SchemasTopic || !l.importsSchemas(img)) {
			followed[name] = f
		}
	}
	return followed
}

// watchLateRecords detects and records late records, which show that producers are still writing to the source.
func (l *link) watchLateRecords(ctx context.Context) {
	topics, err := l.findLateRecords(ctx, l.Node.WallMillis()-lateWatchTime.Milliseconds())
	_ = l.recordLateRecords(ctx, topics, err == nil) // if the write fails, the next sync repeats it
}

// lateRecords returns the late records of each promoted topic. It queries the source, and falls back to the last
// recorded result if the source doesn't respond. The error then says why there may be further ones.
func (l *link) lateRecords(ctx context.Context) (map[string]lateTopic, error) {
	all := map[string]lateTopic{}
	for name, late := range l.Node.Image().LinkNotes(l.Name, lateNote) {
		all[name] = lateTopic{late: late}
	}
	if l.knownUnreachable() && len(l.mayGetLateRecords(0)) > 0 {
		return all, errUnreachable
	}
	topics, err := l.findLateRecords(ctx, 0)
	for name, t := range topics {
		if t.gone != "" {
			all[name] = lateTopic{late: all[name].late, gone: t.gone}
		} else if t.late != "" || err == nil {
			all[name] = *t
		}
	}
	return all, err
}

// recordLateRecords stores the result of findLateRecords in each topic's lateNote. An existing note is cleared only if
// findLateRecords succeeded (complete is set). If the source no longer has the topic, only Recover clears the note.
func (l *link) recordLateRecords(ctx context.Context, topics map[string]*lateTopic, complete bool) error {
	notes := map[string]string{}
	for name, t := range topics {
		if t.late != "" && l.note(lateNote+name) == "" {
			l.log.Warn("the source has records that were written after the promotion", "topic", name, "offsets", t.late)
		}
		mayClear := complete && t.gone == ""
		if t.late != "" || mayClear {
			notes[lateNote+name] = t.late
		}
	}
	return l.writeNotes(ctx, notes)
}

// Recover copies the committed late records from the source into the promoted topics, where they get new offsets. If it
// is interrupted, the next call may repeat the last batch. If the source has deleted late records, Recover copies the
// remaining ones and reports the loss as an error; later calls don't report it again.
func (s *Service) Recover(ctx context.Context, name string) error {
	spec, err := s.linkNamed(ctx, name)
	if err != nil {
		return err
	}
	if len(topicsIn(s.Node.Image(), name, metadata.Promoted)) == 0 {
		return invalid("link %s has no promoted topics, so there are no late records to recover", name)
	}
	r := recovery{link: s.newLink(ctx, spec)}
	defer r.stop()
	r.lock = r.note(recoveryLockNote)
	if until, _ := strconv.ParseInt(r.lock, 10, 64); until > time.Now().UnixMilli() {
		return metadata.NewAPIError(kerr.PolicyViolation,
			"another recovery of link %s is running. Wait for it to finish. If it was interrupted, its lock expires "+
				"within a minute", name)
	}
	if err := r.checkpoint(ctx, map[string]string{}); err != nil {
		return err
	}
	// If releasing fails, the lock expires.
	defer func() { _ = r.swapNote(context.WithoutCancel(ctx), recoveryLockNote, r.lock, "") }()
	topics, err := r.findLateRecords(ctx, 0)
	if err != nil {
		return fmt.Errorf("cannot check the source cluster for records written after the promotion: %s", describe(err))
	}
	for _, name := range sortedKeys(topics) {
		if err := r.recoverTopic(ctx, name, topics[name]); err != nil {
			return r.withLosses(fmt.Errorf("recovering topic %s: %w", name, err))
		}
	}
	topics, err = r.findLateRecords(ctx, 0)
	if err := cmp.Or(err, r.recordLateRecords(ctx, topics, err == nil)); err != nil {
		return r.withLosses(err)
	}
	for _, name := range sortedKeys(topics) {
		if late := topics[name].late; late != "" {
			return r.withLosses(metadata.NewAPIError(kerr.PolicyViolation, "topic %s: %s. A producer is still writing "+
				"to the source, or has an open transaction there. Stop the producer and run 'kbroker follow recover' "+
				"again", name, late))
		}
	}
	return r.withLosses(nil)
}

// recovery is one run of Recover.
type recovery struct {
	*link
	// lock is the lock's expiration time, as this recovery last read it from or wrote it to recoveryLockNote.
	lock string
	// lost describes the late records that the source had deleted.
	lost []string
}

// withLosses combines the recovery's error, which may be nil, with a description of the lost records.
func (r *recovery) withLosses(err error) error {
	if len(r.lost) == 0 {
		return err
	}
	rest := "All other late records were recovered"
	if err != nil {
		rest = "Also, " + reasonOf(err)
	}
	return metadata.NewAPIError(kerr.PolicyViolation, "the source deleted late records before they were recovered: %s. %s",
		summary(r.lost, "; "), rest)
}

// checkpoint writes the notes and extends the recovery lock, unless another recovery has taken over the lock.
func (r *recovery) checkpoint(ctx context.Context, notes map[string]string) error {
	notes[recoveryLockNote] = strconv.FormatInt(time.Now().Add(recoveryLockTime).UnixMilli(), 10)
	_, err := r.do(ctx, metadata.SetLinkNotes{Link: r.Name, Notes: notes, If: map[string]string{recoveryLockNote: r.lock}})
	if err == nil {
		r.lock = notes[recoveryLockNote]
	}
	return err
}

func (r *recovery) recoverTopic(ctx context.Context, name string, t *lateTopic) error {
	now := time.Now().UTC().Format(time.RFC3339)
	if seen := r.note(lateNote + name); t.gone != "" && seen != "" {
		r.lost = append(r.lost, fmt.Sprintf("topic %s was %s while %s", name, t.gone, seen))
		return r.checkpoint(ctx, map[string]string{lateNote + name: "", recoveredNote + name: asJSON(r.recoveredOf(name, 0)),
			eventNote + name: now + " late records were lost because the topic was deleted at the source"})
	}
	local := r.Node.Image().Topic(name)
	if t.late == "" || local == nil {
		return nil
	}
	if name == r.SchemasTopic {
		return r.importSchemasTopic(ctx)
	}
	count, lostBefore := 0, len(r.lost)
	for n := range int32(len(t.leaders)) {
		from, to := partition{Topic: name, Partition: n}, partition{Topic: name, Partition: n % int32(len(local.Partitions))}
		deleted := func(first, end int64) {
			r.lost = append(r.lost, fmt.Sprintf("%v, offsets %d to %d", from, first, end-1))
		}
		err := r.readSource(ctx, from, t.leader(n), t.recovered.Next[n], deleted, func(records []*kgo.Record,
			next int64) error {
			for {
				written, err := r.appendRecords(ctx, to, records)
				if err != nil {
					return err
				}
				records, count = records[written:], count+written
				t.recovered.Next[n] = next
				if len(records) > 0 {
					t.recovered.Next[n] = records[0].Offset
				}
				event := now + " recovered " + text.Counted(count, "late record")
				if lost := r.lost[lostBefore:]; len(lost) > 0 {
					event += "; the source had deleted " + summary(lost, "; ")
				}
				err = r.checkpoint(ctx, map[string]string{recoveredNote + name: asJSON(t.recovered), eventNote + name: event})
				if err != nil || len(records) == 0 {
					return err
				}
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// appendRecords writes as many of the records as fit into one batch, and returns the number of records written.
func (l *link) appendRecords(ctx context.Context, tp partition, records []*kgo.Record) (int, error) {
	b := batch.NewBuilder()
	for _, r := range records {
		if b.Len() > 0 && b.Size()+len(r.Key)+len(r.Value) > recoveredBatchBytes {
			break
		}
		var headers []batch.RecordHeader
		for _, h := range r.Headers {
			headers = append(headers, batch.RecordHeader{Key: h.Key, Value: h.Value})
		}
		b.Append(r.Timestamp.UnixMilli(), r.Key, r.Value, headers...)
	}
	count, size := b.Len(), b.Size()
	if count == 0 {
		return 0, nil
	}
	r := produceRequest([]forwardedBatch{{tp: tp, records: b.Build()}})
	r.Version = 9
	resp, err := r.RequestWith(ctx, l.leaderOf(tp))
	if err != nil {
		return 0, err
	}
	err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	if errors.Is(err, kerr.MessageTooLarge) {
		err = fmt.Errorf("the records from offset %d of partition %d need %d bytes uncompressed. Raise the topic's "+
			"max.message.bytes in this cluster, and run 'kbroker follow recover' again",
			records[0].Offset, tp.Partition, size)
	}
	return count, err
}

// readSource passes a partition's committed records to handle, from an offset up to the current last stable offset. The
// callback's next argument is the offset that follows the records that it receives. If the source's log start offset is
// above the given offset, readSource first calls deleted with the missing range.
func (l *link) readSource(ctx context.Context, tp partition, address string, offset int64,
	deleted func(first, end int64), handle func(records []*kgo.Record, next int64) error) error {
	one := map[partition]int32{tp: -1}
	start := l.listSource(ctx, one, offsetspec.Earliest)[tp]
	end := listOffsets{partitions: one, timestamp: offsetspec.Latest, readCommitted: true}.send(ctx, l.source)[tp]
	if err := cmp.Or(start.err, end.err); err != nil {
		return err
	}
	if offset < start.offset {
		l.log.Warn("the source cluster deleted late records before 'kbroker follow recover' could copy them",
			"partition", tp.String(), "from", offset,
			"to", start.offset-1)
		deleted(offset, start.offset)
		offset = start.offset
		if err := handle(nil, offset); err != nil {
			return err
		}
	}
	conn := &fetchConn{source: l.source, address: address, byName: true}
	defer conn.close()
	progressAt := time.Now()
	for offset < end.offset {
		r, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = tp.Partition, offset, partitionBytes
		r.ReplicaID, r.IsolationLevel, r.MaxBytes = -1, 1, partitionBytes
		r.Topics = []kmsg.FetchRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		limited, cancel := context.WithTimeout(ctx, fetchTimeout)
		resp, err := r.RequestWith(limited, conn)
		cancel()
		if err != nil {
			return err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errOmitted)
		}
		row := &resp.Topics[0].Partitions[0]
		row.RecordBatches = slices.Clone(row.RecordBatches)
		fetched, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset,
			IsolationLevel: kgo.ReadCommitted()}, row, kgo.DefaultDecompressor(), nil)
		// A source broker returns empty fetch responses while it is downloading the records from tiered storage.
		if fetched.Err == nil && next <= offset && time.Since(progressAt) < maxEmptyFetchTime &&
			sleep(ctx, fetchMaxWait, nil) {
			continue
		}
		if fetched.Err != nil || next <= offset {
			return cmp.Or(fetched.Err, fmt.Errorf("the source returned no records at offset %d of %v", offset, tp))
		}
		if err := handle(fetched.Records, next); err != nil {
			return err
		}
		offset, progressAt = next, time.Now()
	}
	return nil
}
