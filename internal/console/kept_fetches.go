package console

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/storage/batch"
)

// maxKeptFetchBytes limits the record batches that a merge keeps.
const maxKeptFetchBytes = 8 << 20

// keptFetches holds a fetch response for each partition of a merge. Its windows end in the middle of batches, and the
// first ones are much smaller than a large batch, which each of them would otherwise fetch again. It is safe for
// concurrent use. A nil keptFetches keeps nothing.
type keptFetches struct {
	// backward is set if each scan of a partition ends where the previous one started.
	backward bool

	mu          sync.Mutex
	byPartition map[partitionID]keptFetch
	bytes       int
}

// keptFetch is a read_committed response, whose records and their outcomes are final.
type keptFetch struct {
	response *kmsg.FetchResponseTopicPartition
	offsets  span
}

func (f keptFetch) has(offset int64) bool { return f.offsets.start <= offset && offset < f.offsets.end }

// of returns the zero keptFetch, which has no offset, if nothing is kept.
func (k *keptFetches) of(id partitionID) keptFetch {
	if k == nil {
		return keptFetch{}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.byPartition[id]
}

// offer keeps a scan's read_committed response if the next scan may need it, and it fits.
func (k *keptFetches) offer(id partitionID, p *kmsg.FetchResponseTopicPartition, isFirstOfScan bool) {
	if k == nil || k.backward && !isFirstOfScan {
		return
	}
	f := keptFetch{response: p}
	for h := range batch.EachHeader(p.RecordBatches) {
		if f.offsets == (span{}) {
			f.offsets.start = h.BaseOffset
		}
		f.offsets.end = h.NextOffset()
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	if old, ok := k.byPartition[id]; ok {
		k.bytes -= len(old.response.RecordBatches)
		delete(k.byPartition, id)
	}
	if k.bytes+len(p.RecordBatches) <= maxKeptFetchBytes {
		k.bytes += len(p.RecordBatches)
		k.byPartition[id] = f
	}
}
