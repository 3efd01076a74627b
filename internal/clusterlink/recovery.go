package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	// recoveryLockTime is how long the lock that a recovery (a run of Recover) holds stays valid unless it is extended. A
	// stalled recovery blocks other recoveries for this long.
	recoveryLockTime = time.Minute
	// recoveredBatchBytes is the size at which a batch of recovered records is written. It is below the max.message.bytes
	// of most topics.
	recoveredBatchBytes = 16 << 10
	// maxRecoveryProducers limits the stored producers. The keys that an older producer has recovered then count as
	// written here, so further late records of those keys are skipped and named.
	maxRecoveryProducers = 1000
)

// Recover copies the committed late records from the source into the promoted topics, where they get new offsets. If it
// is interrupted, the next call may repeat the last batch. Recover omits the late records that the source has deleted,
// and those that would replace a newer value in a compacted topic. It copies the remaining ones and reports the
// omission as an error; later calls don't report it again.
func (s *Service) Recover(ctx context.Context, name string) error {
	spec, err := s.linkNamed(ctx, name)
	if err != nil {
		return err
	}
	if len(s.Node.Image().LinkState(name).TopicsIn(metadata.Promoted)) == 0 {
		return invalid("link %s has no promoted topics, so there are no late records to recover", name)
	}
	r := recovery{link: s.newLink(ctx, spec), producerID: -1, sequences: map[partition]int32{}}
	defer r.stop()
	if err := r.acquireLock(ctx); err != nil {
		return err
	}
	// If releasing fails, the lock expires.
	defer func() { _ = r.change(context.WithoutCancel(ctx), r.state().UnlockRecovery(r.lock)) }()
	topics, err := r.findLateRecords(ctx, 0)
	if err != nil {
		return fmt.Errorf("cannot check the source cluster for records written after the promotion: %s", describe(err))
	}
	for _, name := range mapkeys.Sorted(topics) {
		if err := r.recoverTopic(ctx, name, topics[name]); err != nil {
			return r.withLosses(fmt.Errorf("recovering topic %s: %w", name, err))
		}
	}
	topics, err = r.findLateRecords(ctx, 0)
	if err := cmp.Or(err, r.recordLateRecords(ctx, topics, err == nil)); err != nil {
		return r.withLosses(err)
	}
	for _, name := range mapkeys.Sorted(topics) {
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
	// lock is the lock as this recovery last stored it.
	lock metadata.RecoveryLock
	// producerID is -1 until the first write. It tells the recovered records from those that clients write here.
	producerID int64
	// sequences has the producer's next sequence number in each partition.
	sequences map[partition]int32
	// topics are those that had late records.
	topics []*topicRecovery
}

// topicRecovery is the progress of a recovery in one topic.
type topicRecovery struct {
	*lateTopic
	name  string
	count int
	// lost describes the late records that the source had deleted.
	lost []string
	// skipped has the keys whose late records would have replaced a newer value. overwritten has those whose newer value
	// was written just before the late record was.
	skipped, overwritten keyList
}

// omissions describes the late records that were not recovered, or should not have been.
func (t *topicRecovery) omissions() (all []string) {
	if len(t.lost) > 0 {
		all = append(all, "the source deleted late records before they were recovered: "+summary(t.lost, "; "))
	}
	if t.skipped.records > 0 {
		all = append(all, fmt.Sprintf("skipped %s of topic %s, whose keys have been written here since the promotion: %v",
			text.Counted(t.skipped.records, "late record"), t.name, t.skipped))
	}
	if t.overwritten.records > 0 {
		all = append(all, fmt.Sprintf("these keys of topic %s were written here while their late records were being "+
			"recovered, so write their current values again: %v", t.name, t.overwritten))
	}
	return all
}

// withLosses combines the recovery's error, which may be nil, with a description of the omitted records.
func (r *recovery) withLosses(err error) error {
	var omissions []string
	for _, t := range r.topics {
		omissions = append(omissions, t.omissions()...)
	}
	if len(omissions) == 0 {
		return err
	}
	rest := "All other late records were recovered"
	if err != nil {
		rest = "Also, " + reasonOf(err)
	}
	return metadata.NewAPIError(kerr.PolicyViolation, "%s. %s", strings.Join(firstOf(omissions, maxDifferences), "; "),
		rest)
}

func newRecoveryLock() metadata.RecoveryLock {
	return metadata.RecoveryLock{UntilMillis: time.Now().Add(recoveryLockTime).UnixMilli()}
}

func (r *recovery) acquireLock(ctx context.Context) error {
	r.lock = newRecoveryLock()
	return r.change(ctx, r.state().LockRecovery(time.Now().UnixMilli(), r.lock))
}

// checkpoint stores the changes and extends the recovery lock, unless another recovery has taken over the lock.
func (r *recovery) checkpoint(ctx context.Context, changes ...metadata.LinkChange) error {
	next := newRecoveryLock()
	err := r.change(ctx, append(changes, r.state().ExtendRecovery(r.lock, next))...)
	if err == nil {
		r.lock = next
	}
	return err
}

// keepLock extends the recovery lock once half of its time has passed.
func (r *recovery) keepLock(ctx context.Context) error {
	if time.Until(time.UnixMilli(r.lock.UntilMillis)) > recoveryLockTime/2 {
		return nil
	}
	return r.checkpoint(ctx)
}

// saveProgress stores how far a topic is recovered, and what was omitted.
func (r *recovery) saveProgress(ctx context.Context, t *topicRecovery) error {
	event := time.Now().UTC().Format(time.RFC3339) + " recovered " + text.Counted(t.count, "late record")
	return r.checkpoint(ctx, r.state().AdvanceRecovery(t.name, t.recovered),
		r.state().SetReport(metadata.ReportEvent, t.name, strings.Join(append([]string{event}, t.omissions()...), "; ")))
}

func (r *recovery) recoverTopic(ctx context.Context, name string, late *lateTopic) error {
	t := &topicRecovery{lateTopic: late, name: name}
	r.topics = append(r.topics, t)
	state := r.state()
	if seen := state.LateRecords(name); t.gone != "" && seen != "" {
		t.lost = append(t.lost, fmt.Sprintf("topic %s was %s while %s", name, t.gone, seen))
		event := time.Now().UTC().Format(time.RFC3339) + " late records were lost because the topic was deleted at the source"
		return r.checkpoint(ctx, state.ClearLateRecords(name), state.AdvanceRecovery(name, state.Recovered(name, 0)),
			state.SetReport(metadata.ReportEvent, name, event))
	}
	local := r.Node.Image().Topic(name)
	if t.late == "" || local == nil {
		return nil
	}
	if name == r.SchemasTopic {
		return r.importSchemasTopic(ctx)
	}
	for n := range int32(len(t.leaders)) {
		to := partition{Topic: name, Partition: n % int32(len(local.Partitions))}
		if err := r.recoverPartition(ctx, t, n, to); err != nil {
			return err
		}
	}
	return nil
}

// recoverPartition appends the late records of the source's partition n to a local partition.
func (r *recovery) recoverPartition(ctx context.Context, t *topicRecovery, n int32, to partition) error {
	from, newer := partition{Topic: t.name, Partition: n}, r.newerKeysOf(t, to)
	deleted := func(first, end int64) {
		t.lost = append(t.lost, fmt.Sprintf("%v, offsets %d to %d", from, first, end-1))
	}
	return r.readSource(ctx, from, t.leader(n), t.recovered.Next[n], deleted, func(records []*kgo.Record,
		next int64) error {
		if err := r.registerProducer(ctx, t); err != nil {
			return err
		}
		// This may take long. The next call reads what was written meanwhile.
		if err := newer.update(ctx); err != nil {
			return err
		}
		for {
			if err := newer.update(ctx); err != nil {
				return err
			}
			records = newer.skip(from, records)
			written, err := r.appendRecords(ctx, to, records)
			if err != nil {
				return err
			}

			records = records[written:]
			t.count += written
			t.recovered.Next[n] = next
			if len(records) > 0 {
				t.recovered.Next[n] = records[0].Offset
			}
			if err := r.saveProgress(ctx, t); err != nil {
				return err
			}
			if len(records) == 0 {
				return newer.update(ctx) // finds the keys that the last batch has overwritten
			}
		}
	})
}

// registerProducer stores the recovery's producer ID in a topic's note, before any record is written with it.
func (r *recovery) registerProducer(ctx context.Context, t *topicRecovery) error {
	if r.producerID < 0 {
		request := kmsg.NewPtrInitProducerIDRequest()
		request.Version = 4
		resp, err := request.RequestWith(ctx, localBroker{r.Service, r.Node.NodeID()})
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return fmt.Errorf("getting a producer ID: %w", err)
		}
		r.producerID = resp.ProducerID
	}
	if slices.Contains(t.recovered.Producers, r.producerID) {
		return nil
	}
	t.recovered.Producers = append(t.recovered.Producers, r.producerID)
	t.recovered.Producers = t.recovered.Producers[max(len(t.recovered.Producers)-maxRecoveryProducers, 0):]
	return r.checkpoint(ctx, r.state().AdvanceRecovery(t.name, t.recovered))
}

// appendRecords writes as many of the records as fit into one batch, and returns the number of records written.
func (r *recovery) appendRecords(ctx context.Context, tp partition, records []*kgo.Record) (int, error) {
	b := batch.NewBuilder().SetProducer(r.producerID, 0, r.sequences[tp])
	for _, record := range records {
		if b.Len() > 0 && b.Size()+len(record.Key)+len(record.Value) > recoveredBatchBytes {
			break
		}
		var headers []batch.RecordHeader
		for _, h := range record.Headers {
			headers = append(headers, batch.RecordHeader{Key: h.Key, Value: h.Value})
		}
		b.Append(record.Timestamp.UnixMilli(), record.Key, record.Value, headers...)
	}
	count, size := b.Len(), b.Size()
	if count == 0 {
		return 0, nil
	}
	r.sequences[tp] += int32(count) // an error ends the recovery
	request := produceRequest([]forwardedBatch{{tp: tp, records: b.Build()}})
	request.Version = 9
	resp, err := request.RequestWith(ctx, r.leaderOf(tp))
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
