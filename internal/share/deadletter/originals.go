package deadletter

import (
	"context"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/storage/batch"
)

// originals reads original records from the source log, so that their keys and values can be copied into dead-letter
// records. It caches one batch.
type originals struct {
	ctx context.Context // cancels reads from tiered storage
	log share.Log
	// maxBytes limits the compressed and decompressed size of a batch. It is the dead-letter topic's max.message.bytes.
	// The keys and values of a larger batch aren't copied.
	maxBytes    int
	first, last int64 // offset range of the cached batch
	records     map[int64]batch.Record
}

// record returns a record's key and value, or nil if it can't be read.
func (o *originals) record(offset int64) (key, value []byte) {
	if o.records == nil || offset < o.first || offset > o.last {
		o.first, o.last, o.records = offset, offset, map[int64]batch.Record{}
		o.read(offset)
	}
	r := o.records[offset]
	return r.Key, r.Value
}

func (o *originals) read(offset int64) {
	r, err := replica.AwaitRemote(o.ctx, o.log, func() (replica.ReadResult, error) {
		return o.log.Read(replica.ReadRequest{Offset: offset, MaxBytes: 1, AtLeastOne: true, CurrentLeaderEpoch: -1,
			LastFetchedEpoch: -1, Unmetered: true})
	})
	if err != nil {
		return
	}
	defer r.Records.Release()
	if r.Records.Bytes < batch.HeaderSize || r.Records.Bytes > int64(o.maxBytes) {
		return
	}
	raw := make([]byte, r.Records.Bytes)
	if share.ReadChunks(r.Records.Chunks, raw, 0) != nil {
		return
	}
	h, err := batch.ParseHeader(raw)
	if err != nil || h.BaseOffset > offset {
		return
	}
	o.first, o.last = h.BaseOffset, h.LastOffset()
	_ = batch.EachRecord(raw, o.maxBytes, func(_ int, r batch.Record) error {
		o.records[h.BaseOffset+int64(r.OffsetDelta)] = r
		return nil
	})
}
