package adopt

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// producerIDGap is the distance between Kafka's largest producer ID and the first one that kbroker assigns. The gap
// covers IDs that Kafka has assigned but that appear in no file yet. It also covers the IDs that Kafka will assign if
// it keeps running for topics that are imported later. Two producers must never have the same ID, because the records
// of one would be discarded as duplicates.
const producerIDGap = 1 << 30

// findProducerIDs finds the largest producer ID in Kafka's directories. It uses Kafka's metadata log, which records
// every block of IDs that was allocated. If there is no metadata log, all partitions are scanned, including those that
// aren't imported.
func (r *run) findProducerIDs(ctx context.Context) error {
	if r.metadata != nil {
		r.maxProducerID = r.metadata.nextProducerID - 1
		return nil
	}
	var largest atomic.Int64
	largest.Store(-1)
	visit := func(id int64) {
		for current := largest.Load(); id > current && !largest.CompareAndSwap(current, id); current = largest.Load() {
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(stagingWorkers)
	for _, s := range r.sources {
		for _, p := range s.Partitions {
			g.Go(func() error { return r.producerIDsOf(ctx, s.dir+"/"+partitionName(p.TP), p.TP.Topic, visit) })
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}
	r.maxProducerID = largest.Load()
	return nil
}

// producerIDsOf calls visit with the producer IDs in a partition's directory. It skips corrupt files; a later step of
// the import detects them.
func (r *run) producerIDsOf(ctx context.Context, dir, topic string, visit func(int64)) error {
	entries, err := r.o.FS.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := ctx.Err(); err != nil {
			return err
		}
		name := dir + "/" + e.Name()
		_, suffix, ok := storage.SplitFileName(e.Name())
		switch {
		case !ok:
		case suffix == ".snapshot":
			err = eachSnapshotEntry(r.o.FS, name, func(e storage.ProducerSnapshotEntry) { visit(e.ProducerID) })
		case suffix != suffixLog && suffix != suffixLog+suffixSwap:
		case topic == metadata.TransactionStateTopic:
			err = eachTransactionalID(r.o.FS, name, visit)
		default:
			err = walkBatches(r.o.FS, name, func(_ vfs.File, at *storage.Batches) error {
				visit(at.Header().ProducerID)
				return nil
			})
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errIncompleteBatch) {
			return err
		}
	}
	return nil
}

func eachSnapshotEntry(fsys vfs.FS, name string, fn func(storage.ProducerSnapshotEntry)) error {
	f, err := fsys.Open(name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	_ = storage.ReadProducerSnapshot(f, func(e storage.ProducerSnapshotEntry) error {
		// Errors are ignored, because a corrupt snapshot is never loaded.
		fn(e)
		return nil
	})
	return nil
}

// eachTransactionalID calls visit with the producer IDs in a .log file of __transaction_state. Such an ID is in use as
// long as its transactional ID exists, even if no batch contains it.
func eachTransactionalID(fsys vfs.FS, name string, visit func(int64)) error {
	return eachBatch(fsys, name, func(_ batch.Header, b []byte) error {
		return batch.EachRecord(b, maxRecordBytes, func(_ int, record batch.Record) error {
			if v, err := schema.ReadTxnMetadata(record.Value); err == nil {
				visit(max(v.ProducerID, v.PreviousProducerID, v.NextProducerID))
			}
			return nil
		})
	})
}
