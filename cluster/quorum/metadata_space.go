package quorum

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// MetadataReserveFile is a placeholder file, called the reserve. It is deleted to make space for metadata when the
	// disk is full.
	MetadataReserveFile = "reserve"
	// ProbeFile is written to test for free space.
	ProbeFile = "probe.tmp"
	// metadataReserve is the size of MetadataReserveFile in bytes. Deleting the reserve makes space for the metadata
	// changes that free up a full disk, such as deleting a topic or lowering its retention. Each of those takes a few
	// hundred bytes.
	metadataReserve = 256 << 10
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
	// reserved is set if the reserve exists.
	reserved bool
	filler   []byte // data for the fill method; random, because some file systems store zeros without using space
}

// newMetadataSpace returns a metadataSpace that reuses the reserve file of an earlier process, if there is one.
func newMetadataSpace(fsys vfs.FS, dir string) *metadataSpace {
	r := &metadataSpace{fs: fsys, dir: dir}
	if info, err := fsys.Stat(path.Join(dir, MetadataReserveFile)); err == nil && info.Size() == metadataReserve {
		r.reserved = true
	}
	return r
}

// isOutOfSpace reports whether an error means that the disk or the memory budget is full.
func isOutOfSpace(err error) bool {
	return errors.Is(err, storage.ErrMemoryBudget) || errors.Is(err, storage.ErrNoSpace) ||
		errors.Is(err, vfs.ErrBudget) || vfs.NoSpace(err)
}

// admit returns ErrNoSpace if there is no space for a change, and ErrStorage if the test fails.
func (r *metadataSpace) admit(bytes, newPartitions int) error {
	r.ensureReserve()
	if newPartitions == 0 && r.reserved && bytes+metadataSlack <= metadataReserve {
		return nil
	}
	probe := path.Join(r.dir, ProbeFile)
	err := r.fill(probe, bytes+metadataSlack+newPartitions*partitionFiles)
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

// releaseReserve deletes the reserve. It returns false if there was none.
func (r *metadataSpace) releaseReserve() bool {
	if !r.reserved {
		return false
	}
	r.reserved = false
	return r.fs.Remove(path.Join(r.dir, MetadataReserveFile)) == nil
}

// ensureReserve creates the reserve if it is missing and there is space.
func (r *metadataSpace) ensureReserve() {
	if r.reserved {
		return
	}
	name := path.Join(r.dir, MetadataReserveFile)
	if r.fill(name, metadataReserve) == nil {
		r.reserved = true
		return
	}
	_ = r.fs.Remove(name)
}

// fill creates a file that occupies n bytes. On a disk, it writes incompressible bytes.
func (r *metadataSpace) fill(name string, n int) error {
	f, err := r.fs.Open(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	if ok, err := vfs.Allocate(f, int64(n)); ok {
		return errors.Join(err, f.Close())
	}
	if r.filler == nil {
		r.filler = make([]byte, 64<<10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(r.filler) // it never fails
	}
	for at := 0; at < n && err == nil; at += len(r.filler) {
		_, err = f.WriteAt(r.filler[:min(len(r.filler), n-at)], int64(at))
	}
	return errors.Join(err, f.Close())
}
