package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// epochLeap is added to the leader epochs. Clients that outlive the restore know later epochs than the backup, and
// ignore metadata with earlier ones.
const epochLeap = 1000

// idleFiles and openFiles bound the logs' open files, whatever the number of partitions.
const idleFiles, openFiles = 32, 128

// RestoreOptions say what Restore restores, and where to.
type RestoreOptions struct {
	// From has the backups. If it is nil, Stream has one.
	From   Store
	Stream io.Reader
	// Name is the backup; empty: the first one after Until, or the newest.
	Name string
	// Until leaves out what came later; zero: nothing.
	Until time.Time
	// DataDirs and MetadataDir are the directories of a broker, as absolute paths with slashes.
	DataDirs    []string
	MetadataDir string
	// NodeID is the broker; -1: the only one.
	NodeID int32
	// Alone puts all partitions of a cluster into one broker.
	Alone  bool
	Static *config.Static
	Logger *slog.Logger
	Meter  *progress.Meter
}

// Restored is what Restore has done.
type Restored struct {
	Backup *Manifest
	NodeID int32
	// Brokers are the node ids of the restored cluster.
	Brokers    []int32
	Partitions int
	// Notes are what the operator should know, in whole sentences.
	Notes []string
}

// restoring is a restore that runs.
type restoring struct {
	RestoreOptions
	Restored Restored
	image    *metadata.Image
	plan     *plan
}

// Restore makes a broker's directories of a backup. They must be empty, or hold what an interrupted Restore has left.
func Restore(ctx context.Context, o RestoreOptions) (Restored, error) {
	r := &restoring{RestoreOptions: o}
	err := r.run(ctx)
	return r.Restored, err
}

func (r *restoring) run(ctx context.Context) error {
	to := target{fs: vfs.OS(), data: r.DataDirs, metadata: r.MetadataDir}
	if err := to.check(); err != nil {
		return err
	}
	if r.From != nil { // so that a mistake changes nothing
		if err := r.prepare(ctx); err != nil {
			return err
		}
	}
	lock, err := to.claim()
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // the process's end releases it anyway
	if r.From == nil {
		r.From = Folder(to.spool())
		if err := unpack(ctx, r.Stream, r.From, r.Meter); err != nil {
			return err
		}
		if err := r.prepare(ctx); err != nil {
			return err
		}
	}
	if err := r.writeLogs(ctx, to.fs); err != nil {
		return err
	}
	if err := to.fs.RemoveAll(to.spool()); err != nil {
		return err
	}
	if err := quorum.SeedImage(to.fs, r.MetadataDir, r.image, r.Restored.Brokers...); err != nil {
		return err
	}
	return errors.Join(lock.Close(), to.release())
}

// prepare chooses the backup and plans what is written.
func (r *restoring) prepare(ctx context.Context) error {
	m, err := r.choose(ctx)
	if err != nil {
		return err
	}
	r.Restored.Backup = m
	old, err := metadata.DecodeSnapshot(m.Metadata)
	if err != nil {
		return fmt.Errorf("the backup's metadata: %w", err)
	}
	switch {
	case len(m.Brokers) == 0:
		return errors.New("the backup has no broker")
	case r.Alone || len(m.Brokers) == 1:
		if r.NodeID < 0 {
			r.NodeID = m.Brokers[0]
		}
		r.Restored.Brokers = []int32{r.NodeID}
	case !slices.Contains(m.Brokers, r.NodeID):
		return fmt.Errorf("the backup is of a cluster with the brokers %v (allowed: --node-id with one of them, on each "+
			"broker's machine; or --alone for one broker with everything)", m.Brokers)
	default:
		r.Restored.Brokers = m.Brokers
	}
	r.Restored.NodeID = r.NodeID
	if r.image, err = renewed(old, r.Restored.Brokers); err != nil {
		return fmt.Errorf("the backup's metadata: %w", err)
	}
	files, err := r.From.List(ctx, pieceFolder)
	if err != nil {
		return err
	}
	if err := missing(m.Partitions, files); err != nil {
		return fmt.Errorf("the backup %s is damaged: %w", m.Name(), err)
	}
	if r.plan, err = makePlan(ctx, r.From, m, r.Until); err != nil {
		return err
	}
	if topics := r.plan.compactedBeyond(m); len(topics) > 0 {
		r.note("These topics were compacted after that time, and may lack keys that were written again later: %s. An "+
			"earlier backup has them.", some(topics))
	}
	return nil
}

func (r *restoring) note(format string, args ...any) {
	r.Restored.Notes = append(r.Restored.Notes, fmt.Sprintf(format, args...))
}

// some joins the first few names.
func some(names []string) string { return text.Some(names, 10) }

func (r *restoring) choose(ctx context.Context) (*Manifest, error) {
	names, err := Names(ctx, r.From)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return nil, errors.New("there is no backup in that place")
	}
	i := len(names) - 1
	if r.Name != "" {
		if i = slices.Index(names, r.Name); i < 0 {
			return nil, fmt.Errorf("there is no backup %q (allowed: one that --list shows, such as %s)", r.Name,
				names[len(names)-1])
		}
	} else if !r.Until.IsZero() {
		after, _ := slices.BinarySearch(names, r.Until.UTC().Format(nameLayout))
		i = min(i, after)
	}
	m, err := Load(ctx, r.From, names[i])
	switch {
	case err != nil || r.Until.IsZero():
	case r.Until.After(m.Time):
		r.note("The backup ends before that time, at %s.", m.Time.Format(time.RFC3339))
	case i > 0:
		if before, err := Load(ctx, r.From, names[i-1]); err == nil {
			if gone := deletedTopics(before, m); len(gone) > 0 {
				r.note("These topics were deleted before this backup was made: %s. --backup %s has them.", some(gone),
					names[i-1])
			}
		}
	}
	return m, err
}

func deletedTopics(before, after *Manifest) (topics []string) {
	still := map[place]bool{}
	for _, p := range after.Partitions {
		still[p.place] = true
	}
	for _, p := range before.Partitions {
		if p.Partition == 0 && !still[p.place] {
			topics = append(topics, p.Topic)
		}
	}
	return topics
}

// renewed returns the metadata with which brokers begin. They keep no address and no directory of the former cluster.
// All replicas are in sync, since each is restored. A cluster elects its leaders when its brokers register.
func renewed(old *metadata.Image, brokers []int32) (*metadata.Image, error) {
	alone, index := len(brokers) == 1, max(old.Index, 1)
	var records []metadata.Record
	for _, id := range brokers {
		records = append(records, metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: id, Epoch: int64(index),
			Fenced: !alone}})
	}
	for _, record := range old.Records() {
		switch was := record.(type) {
		case metadata.BrokerRecord:
			continue
		case metadata.ConfigRecord:
			if was.Resource.Type < 0 && was.Key == "controller" { // controllers that are no brokers join anew
				continue
			}
		case metadata.PartitionRecord:
			p := metadata.PartitionInfo{Leader: -1, LeaderEpoch: was.LeaderEpoch + epochLeap,
				PartitionEpoch: was.PartitionEpoch + epochLeap}
			p.Replicas = slices.DeleteFunc(slices.Clone(was.Replicas), func(id int32) bool {
				return !slices.Contains(brokers, id) || slices.Contains(was.Removing, id)
			})
			if len(p.Replicas) == 0 {
				p.Replicas = brokers[:1]
			}
			if p.ISR = p.Replicas; alone {
				p.Leader = brokers[0]
			}
			was.PartitionInfo = p
			record = was
		}
		records = append(records, record)
	}
	img, _, err := (&metadata.Image{}).Apply(index, records)
	return img, err
}

// writeLogs writes the broker's partitions, and closes its data directories cleanly.
func (r *restoring) writeLogs(ctx context.Context, fsys vfs.FS) error {
	var own []*partition
	left := int64(0)
	for _, p := range r.Restored.Backup.Partitions {
		info := r.image.Partition(p.Topic, p.Partition)
		if info == nil {
			return fmt.Errorf("the backup is damaged: its metadata don't know %v", p.place)
		}
		if slices.Contains(info.Replicas, r.NodeID) {
			own = append(own, p)
			for _, piece := range r.plan.pieces(p) {
				left += piece.Bytes
			}
		}
	}
	r.Meter.Expect(left)
	manager, err := dirs.OpenManager(ctx, dirs.ManagerConfig{FS: fsys, Dirs: r.DataDirs, NodeID: r.NodeID,
		MaxOpenFiles: idleFiles, MaxUnsyncedFiles: openFiles,
		ClusterID: r.image.ClusterID, Logger: r.Logger, NowMillis: func() int64 { return time.Now().UnixMilli() }})
	if err != nil {
		return err
	}
	err = each(ctx, own, func(ctx context.Context, p *partition) error {
		if err := r.writeLog(ctx, manager, p); err != nil {
			return fmt.Errorf("%v: %w", p.place, err)
		}
		return nil
	})
	if err != nil {
		manager.Abandon()
		return err
	}
	r.Restored.Partitions = len(own)
	return manager.Close()
}
