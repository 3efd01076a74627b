package clusterlink

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/offsetspec"
)

const (
	// maxNewerKeys limits the keys that a recovery remembers for one partition. Each takes about 20 bytes.
	maxNewerKeys = 10_000_000
	// maxKeyLengthShown is the number of characters after which a message truncates a key.
	maxKeyLengthShown = 100
	// maxOffsetsLogged is the number of offsets in one log line.
	maxOffsetsLogged = 1000
)

// newerKeys holds the keys that producers other than recoveries have written to a compacted partition since its
// promotion. A late record is appended after theirs, so it would replace their value or undo their deletion.
type newerKeys struct {
	*recovery
	topic *topicRecovery
	tp    partition
	// compacted is false if the partition keeps all records. No keys are read then.
	compacted bool
	// next is the first offset that hasn't been read.
	next   int64
	seed   maphash.Seed
	hashes map[uint64]struct{}
	limit  int
}

func (r *recovery) newerKeysOf(t *topicRecovery, tp partition) *newerKeys {
	img := r.Node.Image()
	k := &newerKeys{recovery: r, topic: t, tp: tp, seed: maphash.MakeSeed(), hashes: map[uint64]struct{}{},
		limit: maxNewerKeys, compacted: deleteRetention(img.Layers(r.Static, r.Node.NodeID(), tp.Topic)) >= 0}
	if f, _ := img.MirrorTopic(tp.Topic); int(tp.Partition) < len(f.Ends) {
		k.next = f.Ends[tp.Partition]
	}
	return k
}

// update reads the records that have been written since the last call. Those of aborted transactions don't count. Those
// beyond the last stable offset do, because they may still be committed.
func (k *newerKeys) update(ctx context.Context) error {
	if !k.compacted {
		return nil
	}
	one, leader := map[partition]int32{k.tp: -1}, k.leaderOf(k.tp)
	start := k.listLocal(ctx, one, offsetspec.Earliest)[k.tp]
	if start.err != nil {
		return start.err
	}
	k.next = max(k.next, start.offset)
	add := func(records []*kgo.Record, next int64) error {
		k.next = next
		return cmp.Or(k.add(records), k.keepLock(ctx))
	}
	for _, readCommitted := range []bool{true, false} {
		request := listOffsets{partitions: one, timestamp: offsetspec.Latest, readCommitted: readCommitted}
		end := request.send(ctx, leader)[k.tp]
		if end.err != nil {
			return end.err
		}
		if err := (recordReader{leader, k.tp, readCommitted}).read(ctx, k.next, end.offset, add); err != nil {
			return err
		}
	}
	return nil
}

func (k *newerKeys) add(records []*kgo.Record) error {
	for _, r := range records {
		switch {
		case r.ProducerID == k.producerID && k.has(r.Key):
			k.topic.overwritten.add(r.Key)
		case !slices.Contains(k.topic.recovered.Producers, r.ProducerID):
			k.hashes[maphash.Bytes(k.seed, r.Key)] = struct{}{}
		}
	}
	if len(k.hashes) > k.limit {
		return fmt.Errorf("%v has got more than %d keys since the promotion, which are too many to compare. Copy its "+
			"late records with a client, and remove the link with --accept-loss", k.tp, k.limit)
	}
	return nil
}

func (k *newerKeys) has(key []byte) bool {
	_, found := k.hashes[maphash.Bytes(k.seed, key)]
	return found
}

// skip removes the records whose keys are newer here, and reports them. from is their partition at the source.
func (k *newerKeys) skip(from partition, late []*kgo.Record) []*kgo.Record {
	var offsets []int64
	late = slices.DeleteFunc(late, func(r *kgo.Record) bool {
		if !k.has(r.Key) {
			return false
		}
		k.topic.skipped.add(r.Key)
		offsets = append(offsets, r.Offset)
		return true
	})
	for some := range slices.Chunk(offsets, maxOffsetsLogged) {
		k.log.Warn("skipped late records whose keys have been written here since the promotion",
			"partition", from.String(), "offsets", some)
	}
	return late
}

// keyList counts records, and names their first keys.
type keyList struct {
	records int
	names   []string
	// truncated is set if there are more than maxNamesListed keys.
	truncated bool
}

func (l *keyList) add(key []byte) {
	l.records++
	switch name := fmt.Sprintf("%.*q", maxKeyLengthShown, key); {
	case slices.Contains(l.names, name):
	case len(l.names) < maxNamesListed:
		l.names = append(l.names, name)
	default:
		l.truncated = true
	}
}

func (l keyList) String() string {
	if l.truncated {
		return strings.Join(l.names, ", ") + " and more"
	}
	return strings.Join(l.names, ", ")
}
