package adopt

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// salvageReadBytes is how much is read from another survivor at a time.
const salvageReadBytes = 1 << 20

// salvage fills the holes of a survivor's copy in dir from the other survivors, and turns what they lack too into
// gaps. Log recovery would otherwise cut off everything behind the first corrupt batch.
func (r *run) salvage(p *partition, dir string) error {
	if err := r.copyEvidence(p, dir); err != nil {
		return err
	}
	cfg, o := r.survivorOptions(p, p.from)
	l, err := storage.OpenLog(r.o.FS, dir, p.tp, p.id, cfg, o)
	if err != nil {
		return err
	}
	if err = verifyAll(l, o.NowMillis); err == nil {
		for _, s := range r.sources {
			if _, has := s.partitions[p.tp]; has && s != p.from {
				r.repairFrom(l, p, s)
			}
		}
		if damaged := l.Integrity().Damaged(); len(damaged) > 0 && !r.o.AcceptLoss {
			err = fmt.Errorf("%w: offsets %v of the copy are missing or corrupt", storage.ErrCorruptMessage, damaged)
		} else {
			err = l.AcceptLoss(o.NowMillis)
		}
		p.survivor.start = l.LogStartOffset()
	}
	return errors.Join(err, l.Close(o.NowMillis))
}

// copyEvidence adds the files that an import normally leaves out: the manifests, which tell a hole from the log's end,
// and the offset indexes, which lead to the valid batches behind corrupt ones.
func (r *run) copyEvidence(p *partition, dir string) error {
	entries, err := r.o.FS.ReadDir(p.sourceDir())
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := e.Name()
		_, suffix, _ := storage.SplitFileName(name)
		_, copied := slices.BinarySearchFunc(p.sourceFiles.files, name, sourceFile.compareTarget)
		isEvidence := storage.IsManifest(name) || suffix == ".index"
		if copied || !isEvidence {
			continue
		}
		if err := copyFile(r.o.FS, p.sourceDir()+"/"+name, dir+"/"+name); err != nil {
			return err
		}
	}
	return nil
}

// repairFrom fills holes with another survivor's batches of the same leader epochs. A failure leaves the holes, whose
// loss the operator has accepted.
func (r *run) repairFrom(l *storage.Log, p *partition, s *source) {
	now := r.o.Now().UnixMilli()
	other, err := r.openSurvivor(p, s)
	if err == nil {
		defer other.Discard()
		err = verifyAll(other, now)
	}
	if err == nil && r.lostItsStart(p, l) && other.LogStartOffset() < l.LogStartOffset() {
		err = l.CompareStart(max(other.LogStartOffset(), r.remoteLog(p).Next()))
	}
	if err == nil {
		end := commonEnd(l, other)
		err = l.Repair(storage.RepairRequest{NowMillis: now,
			Fetch: func(wanted storage.OffsetRange) (storage.IntactRecords, error) {
				wanted.End = min(wanted.End, end)
				return other.ReadIntact(wanted, salvageReadBytes)
			}})
	}
	if err != nil {
		r.o.Logger.Warn("failed to repair a log from another survivor", "partition", p.tp.String(), "from", s.dir,
			"err", err)
	}
}

// lostItsStart reports whether no deletion explains where a log starts.
func (r *run) lostItsStart(p *partition, l *storage.Log) bool {
	return replica.StartInDoubt(l, r.remoteLog(p))
}

// commonEnd returns the offset from which two logs have different leader epochs, as a crashed leader's tail has.
func commonEnd(a, b *storage.Log) int64 {
	start := max(a.LogStartOffset(), b.LogStartOffset())
	length := max(min(a.LogEndOffset(), b.LogEndOffset())-start, 0)
	return start + int64(sort.Search(int(length), func(i int) bool {
		own := a.EpochOf(start + int64(i))
		return own >= 0 && own != b.EpochOf(start+int64(i))
	}))
}

func verifyAll(l *storage.Log, now int64) error {
	return l.Verify(storage.VerifyRequest{NowMillis: now, VerifiedBeforeMillis: math.MaxInt64})
}
