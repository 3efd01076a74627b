package quorum

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"strconv"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// MetadataReserveFile is a placeholder file, called the reserve. It shrinks to make space for metadata when the disk
	// is full.
	MetadataReserveFile = "reserve"
	// SpareFilePrefix is followed by a number in the names of empty files, each of which reserves an inode.
	SpareFilePrefix = "reserve."
	// spareFiles is how many inodes are reserved, if the file system reports inodes.
	spareFiles = 8
	// ProbeFile is written to test for free space.
	ProbeFile = "probe.tmp"
	// metadataReserve is the minimum size of a complete reserve in bytes. It is for elections, and for the changes that
	// free up a full disk, such as deleting a topic or lowering its retention. Each of those takes a few hundred bytes.
	metadataReserve = 256 << 10
	// reservePerPartition makes the reserve grow with the cluster, up to maxMetadataReserve, because each restart of a
	// broker writes several records for each of its partitions.
	reservePerPartition = 2 << 10
	maxMetadataReserve  = 64 << 20
	// reserveStep is how many bytes the reserve releases at first.
	reserveStep = 4 << 10
	// metadataSlack is the estimated overhead of a change in bytes, in addition to its records.
	metadataSlack = 16 << 10
	// partitionFiles is the estimated size in bytes of a new partition's files.
	partitionFiles = 16 << 10
)

// metadataSpace ensures that there is disk space for a change before it is proposed, since Raft cannot roll back a
// proposal. It tests for space by writing a file, because the remaining file system quota cannot be queried. Changes
// that create no partitions may use the reserve. Only diskQueue jobs use a metadataSpace.
type metadataSpace struct {
	fs  vfs.FS
	dir string
	// reserved is the size of the reserve in bytes, and wanted is its size when it is complete.
	reserved, wanted int64
	spares           int    // the number of spare files
	filler           []byte // data for the fill method; random, because some file systems store zeros without using space
}

// newMetadataSpace returns a metadataSpace that reuses the reserve file of an earlier process, if there is one.
func newMetadataSpace(fsys vfs.FS, dir string) *metadataSpace {
	r := &metadataSpace{fs: fsys, dir: dir, wanted: metadataReserve}
	r.measureReserve()
	for ; r.spares < spareFiles; r.spares++ {
		if _, err := fsys.Stat(r.sparePath(r.spares)); err != nil {
			break
		}
	}
	return r
}

func (r *metadataSpace) sparePath(n int) string {
	return path.Join(r.dir, SpareFilePrefix+strconv.Itoa(n))
}

func (r *metadataSpace) reservePath() string { return path.Join(r.dir, MetadataReserveFile) }

func (r *metadataSpace) measureReserve() {
	r.reserved = 0
	if info, err := r.fs.Stat(r.reservePath()); err == nil {
		r.reserved = info.Size()
	}
}

// setPartitions sizes the reserve for a cluster with that many partitions.
func (r *metadataSpace) setPartitions(n int) {
	r.wanted = min(max(metadataReserve, int64(n)*reservePerPartition), maxMetadataReserve)
}

// isOutOfSpace reports whether an error means that the disk or the memory budget is full.
func isOutOfSpace(err error) bool {
	return errors.Is(err, storage.ErrMemoryBudget) || errors.Is(err, storage.ErrNoSpace) ||
		errors.Is(err, vfs.ErrBudget) || vfs.NoSpace(err)
}

// admit returns ErrNoSpace if there is no space for a change, and ErrStorage if the test fails.
func (r *metadataSpace) admit(bytes, newPartitions int) error {
	r.ensureReserve()
	if newPartitions == 0 && int64(bytes+metadataSlack) <= r.reserved {
		return nil
	}
	if newPartitions == 0 && vfs.InodesOf(r.fs, r.dir).Exhausted() {
		r.releaseSpare() // for the probe
		defer r.ensureReserve()
	}

	probe := path.Join(r.dir, ProbeFile)
	err := r.fill(probe, 0, int64(bytes+metadataSlack+newPartitions*partitionFiles))
	if rerr := r.fs.Remove(probe); err == nil {
		err = rerr
	}
	if isOutOfSpace(err) {
		return fmt.Errorf("%w: cannot store a metadata change with %d new partitions: %w", storage.ErrNoSpace, newPartitions,
			err)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", storage.ErrStorage, err)
	}
	return nil
}

// withReserve calls write, and repeats it with more and more of the reserve while the disk is full. It takes back what
// write hasn't used, because the partitions or another program would fill that space immediately.
func (r *metadataSpace) withReserve(write func() error) error {
	err := write()
	for step := int64(reserveStep); isOutOfSpace(err) && r.release(step); step *= 2 {
		err = write()
	}
	if err == nil || isOutOfSpace(err) {
		r.ensureReserve()
	}
	return err
}

// release frees what the file system is missing: an inode, or n bytes. It returns false if it has released nothing.
func (r *metadataSpace) release(n int64) bool {
	if vfs.InodesOf(r.fs, r.dir).Exhausted() {
		return r.releaseSpare() || r.releaseReserve(r.reserved)
	}
	return r.releaseReserve(n) || r.releaseSpare() // a quota on inodes isn't reported
}

// releaseSpare deletes a spare file. It returns false if there is none.
func (r *metadataSpace) releaseSpare() bool {
	if r.spares == 0 {
		return false
	}
	r.spares--
	_ = r.fs.Remove(r.sparePath(r.spares)) // if that fails, so does the write, and the next one is tried
	return true
}

// releaseReserve shrinks the reserve by n bytes, or deletes it if that is impossible. It returns false if it has
// released nothing.
func (r *metadataSpace) releaseReserve(n int64) bool {
	r.reserved = max(r.reserved-n, 0)
	if r.reserved > 0 {
		f, err := r.fs.Open(r.reservePath(), os.O_RDWR)
		if err == nil && errors.Join(f.Truncate(r.reserved), f.Close()) == nil {
			return true
		}
	}
	r.reserved = 0
	return r.fs.Remove(r.reservePath()) == nil
}

// ensureReserve completes the reserve and the spare files, as far as there is space.
func (r *metadataSpace) ensureReserve() {
	if r.reserved < r.wanted {
		_ = r.fill(r.reservePath(), r.reserved, r.wanted) // the next write tries again
		r.measureReserve()
	}
	if r.spares == spareFiles || !vfs.InodesOf(r.fs, r.dir).Reported() {
		return
	}
	for r.spares < spareFiles && r.fill(r.sparePath(r.spares), 0, 0) == nil {
		r.spares++
	}
}

// fill makes a file occupy n bytes, of which it has those before from. On a disk, it writes incompressible bytes.
func (r *metadataSpace) fill(name string, from, n int64) error {
	f, err := r.fs.Open(name, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	if ok, err := vfs.Allocate(f, n); ok {
		return errors.Join(err, f.Close())
	}
	if r.filler == nil {
		r.filler = make([]byte, 64<<10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(r.filler) // it never fails
	}
	for at := from; at < n && err == nil; at += int64(len(r.filler)) {
		_, err = f.WriteAt(r.filler[:min(int64(len(r.filler)), n-at)], at)
	}
	return errors.Join(err, f.Close())
}

// WithReserve calls write, which stores a small file that the node needs to start. If the disk is full, it repeats the
// call with space that is reserved for metadata. It may only be called before the Member is started.
func (m *Member) WithReserve(write func() error) error { return m.log.space.withReserve(write) }
