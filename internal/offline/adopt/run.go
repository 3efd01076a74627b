package adopt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path"
	"regexp"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Options describe what to import, and where to put it.
type Options struct {
	// FS is the file system with both the source and the target directories.
	FS vfs.FS
	// From are the log directories of a stopped Kafka broker; there must be at least one. DataDirs are kbroker's data
	// directories, which must be new or belong to a stopped broker.
	From, DataDirs []string
	// MetadataDir is kbroker's directory for the metadata log.
	MetadataDir string
	NodeID      int32
	// ClusterID is the cluster ID for new directories. If it is empty, Kafka's cluster ID is used.
	ClusterID string
	Static    *config.Static
	// NoServerProperties is set if Static doesn't include Kafka's server.properties, which may have had any retention.
	NoServerProperties bool
	// Topics selects the topics whose whole name matches; nil selects all.
	Topics *regexp.Regexp
	// SchemasTopic is the topic of the schema registry. It is empty if the source directories are known to be complete.
	SchemasTopic string
	// NoGroups skips __consumer_offsets and __share_group_state. NoTransactions skips __transaction_state.
	NoGroups, NoTransactions bool
	// TopicSettings override the topic configs in Kafka's metadata.
	TopicSettings TopicSettings
	// Link creates hard links to segments that can't change any more, instead of copying them.
	Link bool
	// CopyWithoutLinks makes Link fall back to copying if the file system doesn't support hard links.
	CopyWithoutLinks bool
	// MissingEmpty creates an empty partition for each partition that isn't found in any source directory.
	MissingEmpty bool
	// AcceptLoss imports partitions even if records are lost: either because corruption makes the log end before the
	// offset that Kafka had flushed, or because the oldest records are only in tiered storage.
	AcceptLoss bool
	// BootID is the boot ID of this machine (see storage.OpenOptions).
	BootID string
	// DryRun prints the plan and changes nothing.
	DryRun bool
	// LockSource prevents Kafka from using a directory. If it is nil, nothing is locked.
	LockSource func(dir string) (io.Closer, error)
	// Out receives the plan, the progress and the summary.
	Out io.Writer
	// Meter counts the imported bytes. It may be nil.
	Meter *progress.Meter
	// Logger receives the log messages of the storage layer.
	Logger *slog.Logger
	Now    func() time.Time
}

// Summary describes what a run has done.
type Summary struct {
	Topics, Partitions int
	// Bytes is the size of all imported files. Linked is the size of those that were hard linked.
	Bytes, Linked int64
	// Groups are the consumer groups that have offsets or members, sorted by name.
	Groups []string
}

// run is the state of one call to Run.
type run struct {
	o           Options
	sources     []*source
	clusterID   string
	metadata    *kafkaMetadata // nil if no directory has a metadata log
	metadataDir string
	topics      []*topic
	// defaults are the cluster-wide broker configs to import.
	defaults map[string]string
	// maxProducerID is the largest producer ID in Kafka's directories; -1 if there is none.
	maxProducerID int64
	// expected holds the topics whose committed offsets or share group state this run imports, without importing the
	// topics themselves.
	expected map[string]metadata.ExpectedTopic
	txns     laterTxns
	// recovery is true if the run recovers a kbroker cluster (see recovery.go). losses then describes the partitions in
	// which acknowledged records may be missing.
	recovery bool
	losses   []string
	// notes are messages for the user.
	notes []string
	// image is kbroker's metadata before the run.
	image *metadata.Image
	// targetEmpty is true if image has no topics.
	targetEmpty bool
	// logs is the number of partitions in each of DataDirs.
	logs []int

	manager *dirs.Manager
	summary Summary
}

func (r *run) note(format string, args ...any) {
	r.notes = append(r.notes, fmt.Sprintf(format, args...))
}

func (r *run) printf(format string, args ...any) { fmt.Fprintf(r.o.Out, format, args...) }

// Run imports partitions. If the plan has problems, Run changes nothing and returns an error that lists all of them. If
// Run fails after planning, or the process crashes, calling Run again resumes the import.
func Run(ctx context.Context, o Options) (Summary, error) {
	r := &run{o: o}
	for i, dir := range r.o.DataDirs {
		r.o.DataDirs[i] = path.Clean(dir)
	}
	defer r.closeSources()
	if err := r.openSources(); err != nil {
		return Summary{}, err
	}
	if r.o.NodeID < 0 && r.ownImage() != nil {
		r.o.NodeID = r.sources[0].NodeID
	}
	if err := r.checkTargetDirs(); err != nil {
		return Summary{}, err
	}
	if err := r.makePlan(); err != nil {
		return Summary{}, err
	}
	if err := r.assignDirs(); err != nil {
		return Summary{}, err
	}
	r.printPlan()
	if o.DryRun {
		r.printf("dry run: nothing was changed\n")
		return Summary{}, nil
	}
	if err := r.applyPlan(ctx); err != nil {
		return Summary{}, err
	}
	r.printSummary()
	return r.summary, nil
}

// checkTargetDirs checks that no broker is using the target directories, and that they aren't Kafka data directories.
// It changes nothing.
func (r *run) checkTargetDirs() error {
	kafkaDirs, err := cluster.FindKafkaDirs(r.o.FS, r.o.DataDirs, path.Clean(r.o.MetadataDir), r.o.NodeID)
	if err != nil {
		return fmt.Errorf("data-dir: %w", err)
	}
	for _, k := range kafkaDirs {
		// An interrupted run may have moved partitions into a target directory, which then looks like a Kafka directory.
		// Accept it in that case.
		started, err := exists(r.o.FS, k.Dir+"/"+stagingDir)
		if err != nil {
			return fmt.Errorf("data-dir: %w", err)
		}
		if !started {
			return fmt.Errorf("data-dir: %s is a Kafka directory, so it cannot be the target of the import. "+
				"Use a new directory or an existing kbroker data directory", k.Dir)
		}
	}
	if err := r.checkDirectoriesMatch(); err != nil {
		return fmt.Errorf("data-dir: %w", err)
	}
	for _, dir := range append(slices.Clone(r.o.DataDirs), r.o.MetadataDir) {
		found, err := exists(r.o.FS, dir+"/.lock")
		if err != nil {
			return fmt.Errorf("data-dir: %w", err)
		}
		if !found {
			continue
		}
		lock, err := r.o.FS.Lock(dir + "/.lock")
		if err != nil {
			return fmt.Errorf("data-dir: %s: %w. Stop the broker that uses it", dir, err)
		}
		if err := lock.Close(); err != nil {
			return err
		}
	}
	return nil
}

// checkDirectoriesMatch rejects target directories that a starting broker would reject. The check is skipped if an
// earlier run was interrupted.
func (r *run) checkDirectoriesMatch() error {
	for _, dir := range r.o.DataDirs {
		if started, err := exists(r.o.FS, dir+"/"+stagingDir); err != nil || started {
			return err
		}
	}
	return dirs.Check(dirs.Layout{FS: r.o.FS, Data: r.o.DataDirs, Metadata: path.Clean(r.o.MetadataDir)}, dirs.Standalone)
}

// applyPlan executes the plan.
func (r *run) applyPlan(ctx context.Context) (err error) {
	clusterID := r.o.ClusterID
	if clusterID == "" && r.image.ClusterID == "" && r.targetEmpty && !r.hasClusterID() {
		clusterID = r.clusterID
	}
	r.manager, err = dirs.OpenManager(ctx, dirs.ManagerConfig{
		FS: r.o.FS, Dirs: r.o.DataDirs, ClusterID: clusterID, NodeID: r.o.NodeID, Logger: r.o.Logger,
		NowMillis: func() int64 { return r.o.Now().UnixMilli() },
	})
	if err != nil {
		return fmt.Errorf("data-dir: %w", err)
	}
	defer func() { err = errors.Join(err, r.manager.Close()) }()
	if !slices.Contains(r.o.DataDirs, path.Clean(r.o.MetadataDir)) {
		if err := vfs.MakeDurableDir(r.o.FS, r.o.MetadataDir); err != nil {
			return fmt.Errorf("metadata.log.dir: %w", err)
		}
		lock, err := r.o.FS.Lock(r.o.MetadataDir + "/.lock")
		if err != nil {
			return fmt.Errorf("metadata.log.dir: %w", err)
		}
		defer lock.Close()
	}
	if err := r.findProducerIDs(ctx); err != nil {
		return err
	}
	if err := r.readLaterTxns(); err != nil {
		return fmt.Errorf("reading the transactional IDs: %w", err)
	}
	if err := r.stageAll(ctx); err != nil {
		return err
	}
	if err := r.findOutdatedProducers(); err != nil {
		return err
	}
	if err := r.manager.Import(r.partitionsToMove()); err != nil {
		return err
	}
	if r.recovery {
		err = r.seedMetadata()
	} else {
		err = r.register(ctx)
	}
	if err != nil {
		return err
	}
	return r.removeStaging()
}

// hasClusterID reports whether one of kbroker's directories already belongs to a cluster.
func (r *run) hasClusterID() bool {
	for _, dir := range r.o.DataDirs {
		if id, err := dirs.ReadIdentity(r.o.FS, dir); err == nil && id.ClusterID != "" {
			return true
		}
	}
	return false
}

// partitionsToMove lists the partitions that aren't in their final place yet.
func (r *run) partitionsToMove() []dirs.ImportedLog {
	var list []dirs.ImportedLog
	for _, p := range r.partitions() {
		if p.from == nil || p.inPlace {
			continue
		}
		list = append(list, dirs.ImportedLog{
			TP: p.tp, TopicID: p.id, Dir: p.dir, Path: p.staged(), RecoveryPoint: p.log.end, LogStart: p.log.start,
		})
	}
	return list
}

// partitions lists the partitions of all topics that aren't registered yet.
func (r *run) partitions() []*partition {
	var list []*partition
	for _, t := range r.topics {
		if !t.registered {
			list = append(list, t.partitions...)
		}
	}
	return list
}

// register starts a controller, registers the topics in its metadata, and stops it again.
func (r *run) register(ctx context.Context) error {
	node := cluster.New(cluster.Config{
		NodeID: r.o.NodeID, Manager: r.manager, FS: r.o.FS, MetadataDir: r.o.MetadataDir, Static: r.o.Static,
		Logger:     r.o.Logger,
		Durability: cluster.DurabilityFsync, KeepStrays: true,
	})
	nodeCtx, stop := context.WithCancel(ctx)
	defer stop()
	stopped := make(chan error, 1)
	go func() { stopped <- node.Run(nodeCtx) }()
	select {
	case <-node.Ready():
	case err := <-stopped:
		return errors.Join(errors.New("kbroker's metadata log cannot be opened to register the imported topics"), err)
	}
	err := r.registerWith(ctx, node)
	stop()
	return errors.Join(err, <-stopped)
}

func (r *run) registerWith(ctx context.Context, node *cluster.Node) error {
	if r.targetEmpty {
		if err := errors.Join(r.adoptClusterConfigs(ctx, node), r.adoptSecurity(ctx, node)); err != nil {
			return err
		}
	}
	if err := r.adoptLaterOffsets(ctx, node); err != nil {
		return fmt.Errorf("importing group offsets: %w", err)
	}
	if err := errors.Join(r.adoptLaterShareStates(ctx, node), r.adoptLaterShareGroups(ctx, node)); err != nil {
		return fmt.Errorf("importing share group state: %w", err)
	}
	if err := r.fenceOutdatedProducers(ctx, node); err != nil {
		return fmt.Errorf("fencing producers that have continued in the source: %w", err)
	}
	if _, err := node.Do(ctx, r.operation(r.topics)); err != nil {
		return fmt.Errorf("registering the topics: %w", err)
	}
	for _, p := range r.partitions() {
		is, err := node.Partition(p.tp.Topic, p.tp.Partition)
		if err != nil {
			return fmt.Errorf("partition %v cannot be opened after the import: %w", p.tp, err)
		}
		if end := is.LogEndOffset(); p.from != nil && end != p.log.end {
			return fmt.Errorf("%v: the log end offset is %d after the import, but was %d when the partition was copied",
				p.tp, end, p.log.end)
		}
	}
	return nil
}

// adoptClusterConfigs imports the cluster-wide broker configs and the group configs. It is only called for a new
// cluster, which has no such configs yet.
func (r *run) adoptClusterConfigs(ctx context.Context, node *cluster.Node) error {
	if r.metadata == nil {
		return nil
	}
	imported := map[metadata.ConfigResource]map[string]string{clusterDefaults: r.defaults}
	for resource, settings := range r.metadata.configs {
		if resource.Type == metadata.ResourceGroup {
			imported[resource] = settings
		}
	}
	for resource, settings := range imported {
		for key, value := range settings {
			op := metadata.AlterConfigs{
				Resources: []metadata.ConfigAlteration{{Resource: resource,
					Changes: []metadata.ConfigChange{{Key: key, Op: metadata.ConfigSet, Value: &value}}}},
				Incremental: true, NodeID: r.o.NodeID,
			}
			result, err := node.Do(ctx, op.ValidatedLocally(node.Image(), r.o.Static))
			if err != nil {
				return fmt.Errorf("importing the cluster config %s=%s: %w", key, value, err)
			}
			if rejections, ok := result.([]*metadata.APIError); ok && len(rejections) == 1 && rejections[0] != nil {
				r.printf("note: the cluster config %s=%s is not imported: %s\n", key, value, rejections[0].Error())
			}
		}
	}
	return nil
}
