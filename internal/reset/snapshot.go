package reset

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/reset/statefile"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

var errSnapshot = errors.New("the snapshot can't be restored")

// Contents is the data that a broker starts with instead of empty directories.
type Contents struct {
	Image *metadata.Image // the same for all brokers of a cluster
	files []dirs.StoredFile
	// objects holds the objects in tiered storage. They are also the same for all brokers.
	objects []dirs.StoredFile
}

// Write puts the contents into empty directories.
func (c *Contents) Write(dataFS vfs.FS, dataDirs []string, metadataFS vfs.FS, metadataDir string) error {
	if err := dirs.CheckTopicNames(dataFS, dataDirs, c.Image.TopicNames()); err != nil {
		return fmt.Errorf("%w: %w", errSnapshot, err)
	}
	if err := dirs.WriteContents(dataFS, dataDirs, c.files); err != nil {
		return err
	}
	var voters []int32
	for _, info := range c.Image.Brokers() {
		voters = append(voters, info.ID)
	}
	return quorum.SeedImage(metadataFS, metadataDir, c.Image, voters...)
}

// snapshot is a decoded snapshot file.
type snapshot struct {
	brokers   []statefile.Broker
	image     *metadata.Image
	objects   []dirs.StoredFile
	clusterID string // the target brokers' cluster ID; "" keeps the snapshot's
}

// Target describes the brokers that a snapshot is restored to.
type Target struct {
	Config  *config.Config
	Brokers int
	// MemoryBudget limits the bytes that each broker can hold if it keeps its logs in memory.
	MemoryBudget int64
}

// Check returns an error if the snapshot cannot be restored on these brokers.
func (t Target) Check(file []byte) error {
	_, err := t.read(file)
	return err
}

// DetachLinks returns a snapshot whose cluster links are paused as restored, and have no client properties. Otherwise
// the file would contain the password of a link's source, and a broker that starts from it could write to that source.
func (t Target) DetachLinks(file []byte) ([]byte, error) {
	brokers, image, err := decode(file)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errSnapshot, err)
	}
	if len(image.Links()) == 0 {
		return file, nil
	}

	if image, err = image.WithDetachedLinks(); err != nil {
		return nil, err
	}
	encoded := image.EncodeSnapshot()
	for i := range brokers {
		brokers[i].Metadata = encoded
	}
	return statefile.Encode(brokers, t.Config.Version)
}

// decode returns the brokers' data in a snapshot file, and the metadata that they share.
func decode(file []byte) ([]statefile.Broker, *metadata.Image, error) {
	brokers, err := statefile.Decode(file)
	if err != nil {
		return nil, nil, err
	}
	image, err := metadata.DecodeSnapshot(brokers[0].Metadata)
	return brokers, image, err
}

func (t Target) read(file []byte) (s snapshot, err error) {
	s.clusterID = t.Config.ClusterID
	s.brokers, s.image, err = decode(file)
	if err == nil {
		_, err = s.image.Renewed(metadata.Renewal{Brokers: make([]metadata.BrokerInfo, t.Brokers),
			LeaderEpoch: func(string) int32 { return 0 }})
	}
	if err == nil && len(s.brokers) != t.Brokers {
		err = fmt.Errorf("the snapshot has the data of %d brokers, but this cluster has %d", len(s.brokers), t.Brokers)
	}
	if err == nil && s.image.NumTieredPartitions() > 0 && t.Config.TieredStorage.Location == "" {
		err = errNeedsTier
	}
	if err == nil {
		s.objects, err = listedObjects(s.image, s.brokers[0].Objects)
	}
	for _, b := range s.brokers {
		if size := b.Size(); err == nil && t.Config.InMemory() && size > t.MemoryBudget {
			err = fmt.Errorf("the snapshot has %d bytes, but --memory-budget allows only %d", size, t.MemoryBudget)
		}
	}
	if err != nil {
		return s, fmt.Errorf("%w: %w", errSnapshot, err)
	}
	return s, nil
}

// InitialContents reads the snapshot given by --restore, and returns each broker's part of it by node ID. It returns
// nil if the flag is not set. p may be nil.
func (t Target) InitialContents(brokers []metadata.BrokerInfo, p *Carryover) (map[int32]*Contents, error) {
	name := t.Config.Restore()
	if name == "" {
		return nil, nil
	}
	file, err := os.ReadFile(name)
	var s snapshot
	if err == nil {
		file, err = t.DetachLinks(file)
	}
	if err == nil {
		s, err = t.read(file)
	}
	if err != nil {
		return nil, fmt.Errorf("--restore %s: %w", name, err)
	}
	return s.contents(brokers, p)
}

// contents returns each broker's part of the snapshot, by node ID. p may be nil.
func (s snapshot) contents(brokers []metadata.BrokerInfo, p *Carryover) (map[int32]*Contents, error) {
	r := metadata.Renewal{ClusterID: s.clusterID, Brokers: brokers, LeaderEpoch: func(string) int32 { return 0 }}
	if p != nil {
		r.ClusterID, r.NextProducerID = cmp.Or(p.clusterID, r.ClusterID), p.nextProducerID
		r.LeaderEpoch = func(topic string) int32 { return p.topic(topic).LeaderEpoch }
	}
	img, err := s.image.Renewed(r)
	if err == nil {
		img, err = withNewStoreID(img)
	}
	if err != nil {
		return nil, err
	}
	all := map[int32]*Contents{}
	for i, b := range brokers {
		all[b.ID] = &Contents{img, s.brokers[i].Files, s.objects}
	}
	return all, nil
}

// Snapshot returns all data of the cluster as one file, in the format of package statefile. All brokers must be
// running.
func (c *Cluster) Snapshot(ctx context.Context) (file []byte, err error) {
	failed := c.replace(ctx, SameData, func(all swaps, _ *Carryover) error {
		file, err = c.encodeSnapshot(all)
		c.shared().History.conns.beginEra()
		// Return nil even if the snapshot failed, so that the brokers are restarted. err is reported below.
		return nil
	}, nil)
	return file, errors.Join(err, failed)
}

func (c *Cluster) encodeSnapshot(all swaps) ([]byte, error) {
	latest := all.latestImage()
	img, remaining := latest.EncodeSnapshot(), int64(statefile.MaxBytes)
	if err := c.admitSnapshot(all, remoteObjects(latest), len(img)); err != nil {
		return nil, err
	}

	var brokers []statefile.Broker
	for i, s := range all {
		files, err := s.ReadFiles(remaining)
		if err != nil {
			return nil, err
		}
		b := statefile.Broker{NodeID: c.Running[i].Shared().Config.NodeID, Metadata: img, Files: files}
		remaining -= b.Size()
		brokers = append(brokers, b)
	}
	objects, err := downloadObjects(c.shared().TieredStore, latest, remaining)
	if err != nil {
		return nil, err
	}
	brokers[0].Objects = objects
	return statefile.Encode(brokers, c.shared().Config.Version)
}

// admitSnapshot returns an error if the snapshot is too large. It reads none of the records.
func (c *Cluster) admitSnapshot(all swaps, objects []remoteObject, metadataBytes int) error {
	var bytes int64
	for _, o := range objects {
		bytes += statefile.EntryBytes(o.bytes)
	}
	for _, s := range all {
		sizes, err := s.FileSizes()
		if err != nil {
			return err
		}
		for _, size := range append(sizes, int64(metadataBytes)) {
			bytes += statefile.EntryBytes(size)
		}
	}
	return c.shared().Control.AdmitSnapshot(bytes, statefile.MaxBytes)
}

// brokers returns the broker registrations for the new metadata image, so that the brokers can become partition leaders
// immediately.
func (c *Cluster) brokers(old swaps) (all []metadata.BrokerInfo) {
	shared := c.shared()
	if shared.NodeIDs == nil {
		return []metadata.BrokerInfo{{ID: shared.Config.NodeID}}
	}
	img, newID := old.latestImage(), metadata.RandomUUIDs(rand.Reader)
	for _, id := range slices.Sorted(slices.Values(shared.NodeIDs)) {
		info := metadata.BrokerInfo{ID: id}
		if known := img.Broker(id); known != nil {
			info = *known
		}
		info.Incarnation = metadata.IncarnationID(newID())
		all = append(all, info)
	}
	return all
}
