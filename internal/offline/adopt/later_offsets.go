package adopt

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// Topics can be imported in several runs, while Kafka continues to serve the remaining topics. Groups that read those
// topics keep committing offsets in Kafka, and those commits are missing from the copy of __consumer_offsets that the
// first run made. Each later run therefore also imports the committed offsets of the topics that it imports.

// committedOffset is an offset commit record in __consumer_offsets.
type committedOffset struct {
	value  []byte
	offset int64 // offset of the record in __consumer_offsets
}

// offsetReplay collects the committed offsets in a partition of __consumer_offsets, indexed by record key.
// Transactional offsets take effect at the commit marker.
type offsetReplay struct {
	wanted    func(topic string) bool
	committed map[string]committedOffset
	pending   map[int64]map[string]committedOffset
	// epochs holds the epoch of each producer's last transactional commit.
	epochs map[int64]int16
}

func (r *offsetReplay) batch(h batch.Header, b []byte) error {
	to := r.committed
	if h.IsTransactional() && !h.IsControl() {
		if r.pending[h.ProducerID] == nil {
			r.pending[h.ProducerID] = map[string]committedOffset{}
		}
		to = r.pending[h.ProducerID]
		r.epochs[h.ProducerID] = h.ProducerEpoch
	}
	return batch.EachRecord(b, maxRecordBytes, func(_ int, record batch.Record) error {
		if h.IsControl() {
			if kind, err := batch.ParseControl(record.Key); err == nil {
				r.end(h.ProducerID, kind == batch.ControlCommit)
			}
			return nil
		}
		if k, isOffset, _ := schema.ReadOffsetCommitKey(record.Key); !isOffset || !r.wanted(k.Topic) {
			return nil
		}
		to[string(record.Key)] = committedOffset{slices.Clone(record.Value), h.BaseOffset + int64(record.OffsetDelta)}
		return nil
	})
}

// end commits or aborts a producer's pending offsets. If the group has meanwhile committed an offset for the same
// partition outside the transaction, that later commit wins.
func (r *offsetReplay) end(producerID int64, commit bool) {
	for key, o := range r.pending[producerID] {
		if commit && r.committed[key].offset <= o.offset {
			r.committed[key] = o
		}
	}
	delete(r.pending, producerID)
}

// writeBatchBytes is the approximate size of the batches that appendRecords writes.
const writeBatchBytes = 256 << 10

// adoptLaterOffsets copies the committed offsets of newly imported topics into kbroker's __consumer_offsets, if an
// earlier run has already imported __consumer_offsets. This step comes before the new topics are registered, so that an
// interrupted import repeats the step when it is resumed.
func (r *run) adoptLaterOffsets(ctx context.Context, node *cluster.Node) error {
	fresh := map[string]bool{}
	for _, t := range r.topics {
		if !t.registered {
			fresh[t.name] = true
		}
	}
	if len(fresh) == 0 {
		return nil
	}
	groups := map[string]bool{}
	err := r.eachAdoptedPartition(metadata.ConsumerOffsetsTopic, func(p *partition) error {
		replay := offsetReplay{wanted: func(t string) bool { return fresh[t] }, committed: map[string]committedOffset{},
			pending: map[int64]map[string]committedOffset{}, epochs: map[int64]int16{}}
		if err := r.eachSourceBatch(p, replay.batch); err != nil {
			return err
		}
		for producerID := range replay.pending { // Kafka may have stopped between a commit and its markers
			replay.end(producerID, r.txns.theirs[producerID].commits(p.tp, replay.epochs[producerID]))
		}
		var records []keyValue
		for _, key := range slices.Sorted(maps.Keys(replay.committed)) {
			value := replay.committed[key].value
			if group, err := schema.GroupOf([]byte(key)); err == nil && value != nil {
				groups[group] = true
			}
			records = append(records, keyValue{[]byte(key), value})
		}
		return r.appendRecords(ctx, node, p.tp, records)
	})
	if len(groups) > 0 {
		r.summary.Groups = slices.Sorted(maps.Keys(groups))
	}
	return err
}

// eachAdoptedPartition calls f for each partition of an internal topic that is found in a source directory. It does
// nothing unless an earlier run has imported that topic.
func (r *run) eachAdoptedPartition(topic string, f func(p *partition) error) error {
	for _, t := range r.topics {
		if t.name != topic || !t.registered {
			continue
		}
		for _, p := range t.partitions {
			if p.from == nil {
				continue
			}
			if err := f(p); err != nil {
				return fmt.Errorf("%v: %w", p.tp, err)
			}
		}
	}
	return nil
}

// eachSourceBatch calls f with the valid batches of a partition in Kafka's directory, in the order of their offsets.
func (r *run) eachSourceBatch(p *partition, f func(h batch.Header, b []byte) error) error {
	for _, file := range p.sourceFiles.files { // the files are sorted by base offset
		if !strings.HasSuffix(file.targetName, suffixLog) {
			continue
		}
		if err := eachBatch(r.o.FS, p.sourceDir()+"/"+file.name, f); err != nil && !errors.Is(err, errIncompleteBatch) {
			return err
		}
	}
	return nil
}

// keyValue is a record of an internal topic.
type keyValue struct{ key, value []byte }

// appendRecords appends records to a partition of one of kbroker's internal topics and waits until they are durable.
// The partition has the same number as in Kafka.
func (r *run) appendRecords(ctx context.Context, node *cluster.Node, tp storage.TopicPartition, all []keyValue) error {
	ours, err := node.Partition(tp.Topic, tp.Partition)
	if err != nil {
		return err
	}
	if _, err := ours.Log(); err != nil { // waits for the recovery after a crash, during which Append fails
		return err
	}

	records := batch.NewBuilder()
	last, epoch := int64(-1), int32(0)
	flush := func() error {
		if records.Len() == 0 {
			return nil
		}
		parsed, err := batch.Parse(records.Build())
		if err != nil {
			return err
		}
		info, err := ours.Append(replica.AppendRequest{Batch: parsed, Acks: -1, Origin: storage.OriginCoordinator})
		last, epoch, records = info.LastOffset, info.LeaderEpoch, batch.NewBuilder()
		return err
	}
	for _, kv := range all {
		records.Append(r.o.Now().UnixMilli(), kv.key, kv.value)
		if records.Size() >= writeBatchBytes {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	if err := flush(); err != nil || last < 0 {
		return err
	}
	committed := make(chan error, 1)
	if already, _ := ours.AwaitCommitted(last, epoch, func(err error) { committed <- err }); already {
		return nil
	}
	select {
	case err := <-committed:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
