package broker

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/broker/statefile"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/storage/dirs"
)

var (
	// errSnapshot is the error of a file that this broker can't start from.
	errSnapshot = errors.New("the snapshot can't be restored")
	// errClusterRestore says that a broker can't begin with its part of a cluster's snapshot by itself.
	errClusterRestore = errors.New("a broker that is one of a cluster can't start from a snapshot (allowed: a broker " +
		"alone)")
)

// contents are what a broker begins with instead of empty directories.
type contents struct {
	files []dirs.StoredFile
	image *metadata.Image // all brokers of a cluster begin with the same one
}

// snapshot is a snapshot's file, decoded.
type snapshot struct {
	brokers []statefile.Broker
	image   *metadata.Image
}

// readSnapshot reads the snapshot of a cluster with n brokers, and checks whether brokers with these settings can hold
// it.
func readSnapshot(cfg *config.Config, file []byte, n int) (s snapshot, err error) {
	if s.brokers, err = statefile.Decode(file); err == nil {
		s.image, err = metadata.DecodeSnapshot(s.brokers[0].Metadata)
	}
	if err == nil {
		_, err = s.image.Renewed(metadata.Renewal{Brokers: make([]metadata.BrokerInfo, n),
			LeaderEpoch: func(string) int32 { return 0 }})
	}
	if err == nil && len(s.brokers) != n {
		err = fmt.Errorf("it has the data of %d brokers instead of %d", len(s.brokers), n)
	}
	for _, b := range s.brokers {
		if size := b.Size(); err == nil && cfg.InMemory() && size > memoryBudget(cfg) {
			err = fmt.Errorf("it has %d bytes, and there may be %d in memory (--memory-budget)", size, memoryBudget(cfg))
		}
	}
	if err != nil {
		return s, fmt.Errorf("%w: %w", errSnapshot, err)
	}
	return s, nil
}

// contents returns what brokers begin with that get the snapshot, by node id. p is what clients remember; nil: nothing.
func (s snapshot) contents(cfg *config.Config, brokers []metadata.BrokerInfo, p *past) (map[int32]*contents, error) {
	r := metadata.Renewal{ClusterID: cfg.ClusterID, Brokers: brokers, LeaderEpoch: func(string) int32 { return 0 }}
	if p != nil {
		r.ClusterID, r.NextProducerID = cmp.Or(p.clusterID, r.ClusterID), p.nextProducerID
		r.LeaderEpoch = func(topic string) int32 { return p.topic(topic).LeaderEpoch }
	}
	img, err := s.image.Renewed(r)
	if err != nil {
		return nil, err
	}
	all := map[int32]*contents{}
	for i, b := range brokers {
		all[b.ID] = &contents{s.brokers[i].Files, img}
	}
	return all, nil
}

// putContents puts what the state begins with into its directories.
func (b *state) putContents() error {
	c := b.past.take(b.cfg.NodeID)
	if c != nil {
		b.resumes = true
	} else if !b.replaces {
		var err error
		if c, err = b.startingContents(); err != nil {
			return err
		}
		b.restoredAtStart = c != nil
	}
	if c == nil {
		return nil
	}
	b.begins(c.image)
	if err := dirs.WriteContents(b.fs, b.dirs, c.files); err != nil {
		return err
	}
	var voters []int32
	for _, info := range c.image.Brokers() {
		voters = append(voters, info.ID)
	}
	return quorum.SeedImage(b.metadataFS, b.metadataDir, c.image, voters...)
}

// startingContents returns what --restore names; nil if it isn't set, or there are data already.
func (b *state) startingContents() (*contents, error) {
	name := b.cfg.Restore()
	if name == "" {
		return nil, nil
	}
	if has, err := b.hasData(); err != nil || has {
		if has {
			b.log.Info("there are data already, so no snapshot is restored", "restore", name)
		}
		return nil, err
	}
	if b.cfg.Cluster != nil {
		return nil, fmt.Errorf("--restore %s: %w", name, errClusterRestore)
	}
	all, err := restored(b.cfg, []metadata.BrokerInfo{{ID: b.cfg.NodeID}}, b.past)
	return all[b.cfg.NodeID], err
}

// restored returns what brokers begin with by --restore; nil if it isn't set.
func restored(cfg *config.Config, brokers []metadata.BrokerInfo, p *past) (map[int32]*contents, error) {
	name := cfg.Restore()
	if name == "" {
		return nil, nil
	}
	file, err := os.ReadFile(name)
	var s snapshot
	if err == nil {
		s, err = readSnapshot(cfg, file, len(brokers))
	}
	if err != nil {
		return nil, fmt.Errorf("--restore %s: %w", name, err)
	}
	return s.contents(cfg, brokers, p)
}

// hasData reports whether a broker has ever used one of the directories. What a crash has left of a restore doesn't
// count.
func (b *state) hasData() (bool, error) {
	if _, err := b.metadataFS.Stat(b.metadataDir + "/" + metadataLog); !errors.Is(err, fs.ErrNotExist) {
		return err == nil, err
	}
	for _, dir := range b.dirs {
		if _, err := b.fs.Stat(dir + "/" + string(dirs.FileMeta)); !errors.Is(err, fs.ErrNotExist) {
			return err == nil, err
		}
	}
	return false, nil
}

// Snapshot returns everything that the brokers hold as one file, in the format of package statefile. All brokers of the
// cluster have to run.
func (t *Together) Snapshot(ctx context.Context) (file []byte, err error) {
	failed := t.replace(ctx, inSamePlace, func(old []*state, _ *past) error {
		img, left := newestImage(old).EncodeSnapshot(), int64(statefile.MaxBytes)
		var all []statefile.Broker
		for _, s := range old {
			taken := statefile.Broker{NodeID: s.cfg.NodeID, Metadata: img}
			if taken.Files, err = dirs.ReadContents(s.fs, s.dirs, left); err != nil {
				return nil // the brokers go on
			}
			left -= taken.Size()
			all = append(all, taken)
		}
		file, err = statefile.Encode(all, t.Running[0].cfg.Version)
		return nil
	}, nil)
	return file, errors.Join(err, failed)
}

// CheckSnapshot says why n brokers with these settings can't begin with a file; nil if they can.
func CheckSnapshot(cfg *config.Config, file []byte, n int) error {
	_, err := readSnapshot(cfg, file, n)
	return err
}

// Restore makes the brokers hold what was held when the snapshot was taken, here or in another cluster with as many
// brokers. If the file can't be used, nothing changes.
func (t *Together) Restore(ctx context.Context, file []byte) error {
	s, err := readSnapshot(t.Running[0].cfg, file, t.size())
	if err != nil {
		return err
	}
	return t.replace(ctx, inEmptyPlace, func(old []*state, next *past) (err error) {
		next.contents, err = s.contents(t.Running[0].cfg, t.brokers(old), next)
		return err
	}, t.vacate)
}

// vacate removes what a restored snapshot says about clients.
func (t *Together) vacate(ctx context.Context) error {
	b := t.Running[0]
	return b.control.Vacate(ctx, b.remembered().awaits)
}

// vacateRestored is vacate for the first state, if it has begun with what --restore names. Its coordinators run.
func (b *state) vacateRestored(ctx context.Context) error {
	if !b.restoredAtStart {
		return nil
	}
	own := control.New(control.Config{Brokers: func() []control.Broker { return []control.Broker{steeredState{b}} }})
	return own.Vacate(ctx, func(string) bool { return false })
}

// size returns how many brokers the cluster has.
func (t *Together) size() int {
	if c := t.Running[0].options.Cluster; c != nil {
		return len(c.Founders)
	}
	return 1
}

// brokers returns the cluster's brokers as the next metadata begin with them: registered, so that they lead at once.
func (t *Together) brokers(old []*state) (all []metadata.BrokerInfo) {
	c := t.Running[0].options.Cluster
	if c == nil {
		return []metadata.BrokerInfo{{ID: t.Running[0].cfg.NodeID}}
	}
	img, id := newestImage(old), metadata.RandomUUIDs(rand.Reader)
	for _, f := range c.Founders {
		info := metadata.BrokerInfo{ID: f.NodeID}
		if known := img.Broker(f.NodeID); known != nil {
			info = *known
		}
		info.Incarnation = id()
		all = append(all, info)
	}
	slices.SortFunc(all, func(a, b metadata.BrokerInfo) int { return int(a.ID - b.ID) })
	return all
}

// alone returns the broker as a cluster of one. If it was stopped, paused or cut off, that ends.
func (b *Broker) alone() (*Together, error) {
	if b.cfg.Cluster != nil {
		return nil, errSeveralProcesses
	}
	return &Together{Running: []*Broker{b}}, b.operator.restore()
}

// Reset is Together.Reset for a broker alone.
func (b *Broker) Reset(ctx context.Context, keepClock bool) error {
	t, err := b.alone()
	if err != nil {
		return err
	}
	return t.Reset(ctx, keepClock)
}

// FormerGroups lists the groups that had members at the last reset.
func (b *Broker) FormerGroups() []control.Group { return b.options.Past.Groups() }

// Snapshot is Together.Snapshot for a broker alone.
func (b *Broker) Snapshot(ctx context.Context) ([]byte, error) {
	if b.operator.disturbed() {
		return nil, errDisturbed
	}
	t, err := b.alone()
	if err != nil {
		return nil, err
	}
	return t.Snapshot(ctx)
}

// CheckSnapshot says why the broker can't begin with a file; nil if it can.
func (b *Broker) CheckSnapshot(file []byte) error {
	if b.cfg.Cluster != nil {
		return errSeveralProcesses
	}
	return CheckSnapshot(b.cfg, file, 1)
}

// Restore is Together.Restore for a broker alone.
func (b *Broker) Restore(ctx context.Context, file []byte) error {
	t, err := b.alone()
	if err != nil {
		return err
	}
	return t.Restore(ctx, file)
}
