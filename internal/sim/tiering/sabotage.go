package tiering

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Sabotage replaces something that a safeguard relies on, to show that the simulation detects the resulting loss.
type Sabotage int8

// The values of Config.Sabotage.
const (
	// HideRollbacks keeps a broker from seeing what another history has written to the store.
	HideRollbacks Sabotage = iota + 1
	// HideLongerReplicas makes followers conceal the records that their leader lacks.
	HideLongerReplicas
	// EchoWrites responds to a read with what the broker has written, whether or not the store has it.
	EchoWrites
)

// connect returns the store as the process sees it.
func (p *process) connect() objectstore.Store {
	c := connection{&p.sim.store.objects, p}
	switch p.sim.Sabotage {
	case HideRollbacks:
		return &blindStore{connection: c, own: map[string]bool{}}
	case EchoWrites:
		return &echoingStore{connection: c}
	default:
		return c
	}
}

// openIgnoringGaps replaces replica.Host.Open for Config.HideDamage.
func (p *process) openIgnoringGaps(r *replica.Partition) (*storage.Log, error) {
	b, topic := p.broker, r.Name().Topic
	check(vfs.MakeDurableDir(b.disk, logDir(topic)))
	cfg := metadata.LogConfig(p.image.Layers(b.cluster.static, b.id, topic))
	return storage.OpenLog(b.disk, logDir(topic), r.Name(), r.TopicID(), cfg,
		storage.OpenOptions{NowMillis: nowMillis(), RecoveryPoint: -1, Gaps: true, Logger: slog.New(slog.DiscardHandler)})
}

// blindStore hides other processes' claims, and their unlisted objects until those look like failed uploads.
type blindStore struct {
	connection
	own map[string]bool
}

func (b *blindStore) Put(ctx context.Context, name string, data []byte) error {
	b.own[name] = true
	return b.connection.Put(ctx, name, data)
}

func (b *blindStore) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	if !b.own[name] && !b.broker.cluster.lists(name) {
		return objectstore.ErrNotFound
	}
	return b.connection.ReadAt(ctx, name, buf, offset)
}

func (b *blindStore) List(ctx context.Context, dir string) ([]objectstore.Object, error) {
	objects, err := b.connection.List(ctx, dir)
	return slices.DeleteFunc(objects, func(o objectstore.Object) bool {
		name := dir + "/" + o.Name
		if k, ok := metadata.ParseRemoteKey(b.image.RemoteStoreID(), name); ok {
			remote := b.broker.cluster.remote(k.Topic)
			return remote == nil || k.Segment.Version >= remote.Version
		}
		return strings.Contains(name, "/claims/") && !b.own[name]
	}), err
}

// echoingStore reads segments from a cache of its own writes.
type echoingStore struct {
	connection
	written objectstore.Memory
}

func (e *echoingStore) Put(ctx context.Context, name string, data []byte) error {
	if isSegment(name) {
		check(e.written.Put(ctx, name, data))
	}
	return e.connection.Put(ctx, name, data)
}

func (e *echoingStore) Get(ctx context.Context, name string, maxBytes int64) ([]byte, error) {
	if data, err := e.written.Get(ctx, name, maxBytes); err == nil {
		return data, nil
	}
	return e.connection.Get(ctx, name, maxBytes)
}
