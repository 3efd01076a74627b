package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/backup/restored"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// maxIdleFiles and maxOpenFiles limit the logs' open files, regardless of the number of partitions.
const maxIdleFiles, maxOpenFiles = 32, 128

// RestoreOptions are the arguments of Restore.
type RestoreOptions struct {
	RestoreRequest
	// From is the store with the backups. If it is nil, the backup is read from Stream.
	From   objectstore.Store
	Stream io.Reader

	// FS is the file system of DataDirs and MetadataDir, the broker's directories. These are absolute paths with forward
	// slashes. To restore from a Stream, FS must be vfs.OS.
	FS          vfs.FS
	DataDirs    []string
	MetadataDir string
	Logger      *slog.Logger
	Meter       *progress.Meter

	env environment
}

// Restored is the result of Restore.
type Restored struct {
	Backup *Manifest
	NodeID int32
	// Brokers are the node IDs of the restored cluster.
	Brokers    []int32
	Partitions int
	// Accepted describes the missing or expiring records that AcceptLoss and Expired allowed.
	Accepted []string
	// Notes are messages for the user, as complete sentences.
	Notes []string
	// Tiered describes the partitions that were found in tiered storage. Backup is nil if they are the only ones.
	Tiered []TieredPartition
}

// restorer is a restore in progress.
type restorer struct {
	RestoreOptions
	result Restored
	// image and plan are the metadata and the records to write.
	image *metadata.Image
	plan  *plan
	// schemas are appended to the registry's topic.
	schemas []tier.SchemaRecord
	pinned  pinnedDefaults
}

// Restore creates a broker's directories from a backup. The directories must be empty, or contain only the files of an
// interrupted Restore. If requested records are missing or would expire, and the options don't accept that, Restore
// returns a *LossError and restores nothing. The directories that it creates are private, like a local backup.
func Restore(ctx context.Context, o RestoreOptions) (Restored, error) {
	o.FS = vfs.WithPrivateDirs(o.FS)
	return (&restorer{RestoreOptions: o}).restore(ctx)
}

func (r *restorer) restore(ctx context.Context) (Restored, error) {
	err := r.run(ctx)
	if isCorruptOrMissing(err) && r.result.Backup != nil {
		err = fmt.Errorf("backup %s is corrupt, or was pruned during the restore: %w. Run kbroker backup verify to see "+
			"which backups are intact", r.result.Backup.Name, err)
	}
	return r.result, err
}

func (r *restorer) run(ctx context.Context) error {
	to := targetDirs{fs: r.FS, data: r.DataDirs, metadata: r.MetadataDir}
	if err := to.check(); err != nil {
		return err
	}
	if r.Tiered != nil {
		if err := r.prepareTiered(ctx); err != nil {
			return err
		}
	} else if r.From != nil { // check the backup before touching the directories
		if err := r.prepare(ctx); err != nil {
			return err
		}
	}
	lock, err := to.claim()
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // the lock is also released when the process exits
	if r.From == nil && r.Tiered == nil {
		if err := r.prepareFromStream(ctx, to.spool()); err != nil {
			return errors.Join(err, to.fs.RemoveAll(to.spool()))
		}
	}
	r.result.Notes = append(r.result.Notes, r.pinned.describe(r.image)...)
	if err := r.writeLogs(ctx); err != nil {
		return err
	}
	if err := to.fs.RemoveAll(to.spool()); err != nil {
		return err
	}
	if brokers := r.result.Brokers; len(brokers) > 1 {
		if err := (restored.Identity{ID: r.image.Formation(), Brokers: brokers}).Write(r.FS, r.MetadataDir); err != nil {
			return err
		}
	}
	if err := quorum.SeedImage(to.fs, r.MetadataDir, r.image, r.result.Brokers...); err != nil {
		return err
	}
	return errors.Join(lock.Close(), to.release())
}

func (r *restorer) prepareFromStream(ctx context.Context, spool string) error {
	r.From = objectstore.Directory(spool)
	err := readStream(ctx, r.Stream, func(dir, name string, data []byte) error {
		r.Meter.Add(int64(len(data)))
		return r.From.Put(ctx, dir+"/"+name, data)
	})
	if err != nil {
		return err
	}
	return r.prepare(ctx)
}

// writeLogs writes the broker's partitions, and closes its data directories cleanly.
func (r *restorer) writeLogs(ctx context.Context) error {
	var own []*partition
	var bytes int64
	for _, p := range r.plan.partitions {
		info := r.image.Partition(p.Topic, p.Partition)
		if info == nil {
			return fmt.Errorf("the manifest is %w: its metadata has no partition %v", errCorrupt, p)
		}
		if slices.Contains(info.Replicas, r.NodeID) {
			own, bytes = append(own, p), bytes+totalBytes(r.plan.chunks(p))
		}
	}
	r.Meter.Expect(bytes)
	manager, err := dirs.OpenManager(ctx, dirs.ManagerConfig{FS: r.FS, Dirs: r.DataDirs, NodeID: r.NodeID,
		MaxOpenFiles: maxIdleFiles, MaxUnsyncedFiles: maxOpenFiles, ClusterID: r.image.ClusterID, Logger: r.Logger,
		NowMillis: func() int64 { return r.env.now().UnixMilli() }})
	if err != nil {
		return err
	}
	err = forEach(ctx, r.env, Workers, own, func(ctx context.Context, p *partition) error {
		if err := r.writeLog(ctx, manager, p); err != nil {
			return fmt.Errorf("%v: %w", p, err)
		}
		return nil
	})
	r.result.Partitions = len(own)
	if err == nil {
		err = r.writeTieredLogs(ctx, manager)
	}
	if err != nil {
		manager.Abandon()
		return err
	}
	return manager.Close()
}
