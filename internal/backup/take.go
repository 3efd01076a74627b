package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	// Workers is how many partitions are copied or restored at the same time. Each has one piece in memory.
	Workers = 4
	// pieceBytes is the size at which a piece is full.
	pieceBytes = 16 << 20
	// smallPieceBytes is the size below which the next backup copies a last piece again, together with what follows it.
	// Otherwise each backup would add a file for each partition.
	smallPieceBytes = 256 << 10
	// maxCuts is how many cuts a backup makes before it gives up. During the first carefulCuts, a cleaning counts as soon
	// as it is possible. Later only a finished one does, or a log with tiny segments could never be copied.
	maxCuts     = 12
	carefulCuts = 6
)

// TakeOptions say what Take copies, and where to.
type TakeOptions struct {
	From *Source
	To   Store
	// Full reads and writes all records, also those that earlier backups have.
	Full bool
	// BytesPerSecond limits how fast records are read; 0: no limit.
	BytesPerSecond int64
	Meter          *progress.Meter
}

// taking is a backup that is being made.
type taking struct {
	TakeOptions
	began time.Time
	// read and written count the bytes of records.
	read, written atomic.Int64

	mu sync.Mutex
	// stored has the sizes of the pieces that needn't be written.
	stored map[string]File
	// overtaken is a partition of which the current cut can no longer be copied; nil: none.
	overtaken error
}

// Take makes a backup. It also returns how many bytes of records it has added to the store.
func Take(ctx context.Context, o TakeOptions) (m *Manifest, written int64, err error) {
	t := &taking{TakeOptions: o, began: time.Now(), stored: map[string]File{}}
	last, err := t.earlier(ctx)
	if err != nil {
		return nil, 0, err
	}
	for n := 1; ; n++ {
		if m, err = t.cut(ctx); err != nil {
			return nil, 0, err
		}
		if last.Cluster != "" && last.Cluster != m.Cluster {
			return nil, 0, fmt.Errorf("the backups there are of the cluster %s, and this is %s (allowed: a place for "+
				"each cluster)", last.Cluster, m.Cluster)
		}
		if err := t.copyAll(ctx, m, last, n); err != nil {
			return nil, 0, err
		}
		if t.overtaken == nil && n > 1 {
			break
		}
		if n == maxCuts {
			return nil, 0, fmt.Errorf("%w, each of %d times", t.overtaken, maxCuts)
		}
		last, t.overtaken = m, nil
	}
	files, err := o.To.List(ctx, pieceFolder)
	if err != nil {
		return nil, 0, err
	}
	if err := missing(m.Partitions, files); err != nil {
		return nil, 0, fmt.Errorf("%w: has another backup with --keep run meanwhile?", err)
	}
	return m, t.written.Load(), m.save(ctx, o.To)
}

// earlier returns the newest backup that can be read; an empty one if there is none.
func (t *taking) earlier(ctx context.Context) (*Manifest, error) {
	names, err := Names(ctx, t.To)
	if err == nil && !t.Full {
		t.stored, err = t.To.List(ctx, pieceFolder)
	}
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Backward(names) {
		if m, err := Load(ctx, t.To, name); err == nil {
			return m, nil
		}
	}
	return &Manifest{}, nil
}

// cut returns a manifest without pieces.
func (t *taking) cut(ctx context.Context) (*Manifest, error) {
	a, err := t.From.ask(ctx, "cut", read{})
	if err != nil {
		return nil, err
	}
	img, err := metadata.DecodeSnapshot(a.Metadata)
	if err != nil {
		return nil, fmt.Errorf("the broker's metadata: %w", err)
	}
	m := &Manifest{Version: formatVersion, Time: time.UnixMilli(a.Millis).UTC(), Cluster: img.ClusterID,
		Metadata: a.Metadata}
	for _, b := range img.Brokers() {
		m.Brokers = append(m.Brokers, b.ID)
	}
	for _, e := range a.Extents {
		m.Partitions = append(m.Partitions, &partition{extent: e})
	}
	slices.SortFunc(m.Partitions, func(a, b *partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return m, nil
}

// copyAll gives the partitions of the nth cut their pieces: those of last that are still good, and new ones.
func (t *taking) copyAll(ctx context.Context, m, last *Manifest, n int) error {
	had := map[place][]piece{}
	for _, p := range last.Partitions {
		had[p.place] = p.Pieces
	}
	left := 0.0
	for _, p := range m.Partitions {
		p.Pieces = t.reusable(p.extent, had[p.place], n == 1)
		if p.End > p.Start {
			left += float64(p.Bytes) * float64(p.End-p.next()) / float64(p.End-p.Start)
		}
	}
	t.Meter.Expect(int64(left))
	return each(ctx, m.Partitions, func(ctx context.Context, p *partition) error {
		if err := t.dropDiverged(ctx, p, n == 1); err != nil {
			return err
		}
		return t.copy(ctx, p, n <= carefulCuts)
	})
}

// each calls f for all partitions, for some at the same time.
func each(ctx context.Context, all []*partition, f func(ctx context.Context, p *partition) error) error {
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(Workers)
	for _, p := range all {
		if running.Err() == nil {
			g.Go(func() error { return f(running, p) })
		}
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

// next returns the first offset that the pieces don't cover.
func (p *partition) next() int64 {
	if len(p.Pieces) == 0 {
		return p.Start
	}
	return max(p.Start, p.Pieces[len(p.Pieces)-1].End)
}

// reusable returns the pieces with which a log still begins. old says that they are an earlier backup's.
func (t *taking) reusable(e extent, pieces []piece, old bool) (good []piece) {
	for _, p := range pieces {
		if p.End <= e.Start {
			continue
		}
		if p.End > e.End || t.stored[p.SHA256].Bytes != p.Bytes {
			break
		}
		good = append(good, p)
	}
	if len(good) == 0 || !old {
		return good
	}
	if good[0].First > e.Start && e.Cleaned == 0 { // the log has more again, after a restore
		return nil
	}
	if last := good[len(good)-1]; last.Bytes < smallPieceBytes && last.End < e.End {
		good = good[:len(good)-1]
	}
	// Behind the pieces, the cleaner may have removed deletions and markers that apply to their records.
	if len(good) > 0 && e.Cleaned > good[len(good)-1].End {
		return nil
	}
	return good
}

// dropDiverged drops the pieces whose last batch the log no longer has: it was restored, or has lost records.
// Pieces that aren't old stay if it was compacted, or a large log that is cleaned often would never be done.
func (t *taking) dropDiverged(ctx context.Context, p *partition, old bool) error {
	for len(p.Pieces) > 0 {
		last := p.Pieces[len(p.Pieces)-1]
		a, err := t.From.read(ctx, read{place: p.place, Offset: last.End - 1, End: p.End, One: true})
		if err != nil {
			return err
		}
		h, err := batch.ParseHeader(a.batches)
		if err == nil && h.NextOffset() == last.End && h.CRC == last.LastCRC && h.LeaderEpoch == last.LastEpoch ||
			!old && a.Cleanable >= last.End {
			return nil
		}
		if p.Pieces = p.Pieces[:len(p.Pieces)-1]; a.Gone || a.Cleaned >= last.End {
			p.Pieces = nil
		}
	}
	return nil
}

// copy adds pieces up to the partition's end.
func (t *taking) copy(ctx context.Context, p *partition, careful bool) error {
	var batches []byte
	for offset := p.next(); offset < p.End; {
		a, err := t.From.read(ctx, read{place: p.place, Offset: offset, End: p.End})
		switch {
		case err != nil:
			return err
		case a.Gone:
			t.overtake(fmt.Errorf("a topic, last %s, was deleted while it was copied", p.Topic))
			return nil
		case a.Start > offset: // retention was faster
			p.Start, p.Pieces, batches, offset = min(a.Start, p.End), nil, nil, a.Start
			if p.Topic == metadata.ShareGroupStateTopic && a.Start > p.Start {
				t.overtake(fmt.Errorf("%v was replaced by newer records while it was copied", p.place))
			}
			continue
		case a.Cleaned > p.End || careful && a.Cleanable > p.End:
			t.overtake(fmt.Errorf("%v was compacted while it was copied", p.place))
		}
		if len(a.batches) == 0 {
			if a.Cleaned == 0 && a.Cleanable == 0 {
				return fmt.Errorf("%v has no records from offset %d to its end, %d", p.place, offset, p.End)
			}
			break
		}
		if offset, err = checkBatches(a.batches, offset); err != nil {
			return fmt.Errorf("%v is damaged at offset %d (kbroker log verify says more): %w", p.place, offset, err)
		}
		if batches = append(batches, a.batches...); len(batches) >= pieceBytes {
			if err := t.store(ctx, p, batches); err != nil {
				return err
			}
			batches = batches[:0]
		}
		if err := t.pace(ctx, int64(len(a.batches))); err != nil {
			return err
		}
	}
	return t.store(ctx, p, batches)
}

func (t *taking) overtake(why error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.overtaken = why
}

// checkBatches checks whole batches that were read at an offset, and returns the offset behind the good ones.
func checkBatches(batches []byte, offset int64) (int64, error) {
	for h := range batch.EachHeader(batches) {
		if h.NextOffset() <= offset || !batch.ValidCRC(batches[:h.Size()]) {
			break
		}
		batches, offset = batches[h.Size():], h.NextOffset()
	}
	if len(batches) > 0 {
		return offset, errors.New("a batch has a wrong checksum, size or offset")
	}
	return offset, nil
}

// pace counts bytes that were read, and waits if that was too fast.
func (t *taking) pace(ctx context.Context, n int64) error {
	t.Meter.Add(n)
	if all := t.read.Add(n); t.BytesPerSecond > 0 {
		due := time.Duration(float64(all) / float64(t.BytesPerSecond) * float64(time.Second))
		wake.Sleep(ctx, due-time.Since(t.began))
		return ctx.Err()
	}
	return nil
}

// store makes batches the partition's next piece.
func (t *taking) store(ctx context.Context, p *partition, batches []byte) error {
	if len(batches) == 0 {
		return nil
	}
	next := piece{SHA256: checksum(batches), Bytes: int64(len(batches)), First: -1}
	for h := range batch.EachHeader(batches) {
		if next.First < 0 {
			next.First = h.BaseOffset
		}
		if h.IsControl() && next.MarkerMillis == 0 {
			next.MarkerMillis = h.MaxTimestamp
		}
		next.End, next.LastCRC, next.LastEpoch = h.NextOffset(), h.CRC, h.LeaderEpoch
		next.MaxMillis = max(next.MaxMillis, h.MaxTimestamp)
	}
	p.Pieces = append(p.Pieces, next)
	t.mu.Lock()
	there := t.stored[next.SHA256].Bytes == next.Bytes
	t.stored[next.SHA256] = File{Bytes: next.Bytes} // if Put fails, so does the backup
	t.mu.Unlock()
	if there {
		return nil
	}
	t.written.Add(next.Bytes)
	return t.To.Put(ctx, next.file(), batches)
}
