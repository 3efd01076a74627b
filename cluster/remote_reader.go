package cluster

import (
	"time"

	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/config"
)

// newRemoteReader returns the reader for tiered storage, or nil if the node has no object store. Node.Run closes the
// reader.
func (n *Node) newRemoteReader() *object.Reader {
	if n.cfg.TieredStore == nil {
		return nil
	}
	r := object.NewReader(object.Config{
		Store:      n.cfg.TieredStore,
		StoreID:    func() string { return n.latest.Load().RemoteStoreID() },
		Image:      n.latest.Load,
		CacheBytes: n.cfg.Static.Long(config.RemoteCacheBytes),
		Log:        n.log,
		Now:        func() time.Duration { return time.Since(n.started) },
		AfterFunc:  func(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop },
		Go:         func(f func()) { go f() },
	}, remoteReadSettings(config.Layers{Static: n.cfg.Static}))
	n.Settings().OnChange(func(l config.Layers) { r.Configure(remoteReadSettings(l)) })
	return r
}

// maxQuotaSamples limits remote.log.manager.fetch.quota.window.num, since each sample takes memory.
const maxQuotaSamples = 10_000

func remoteReadSettings(l config.Layers) object.Settings {
	return object.Settings{
		Downloads:      l.Int(config.Broker, "remote.log.reader.threads"),
		MaxQueued:      l.Int(config.Broker, "remote.log.reader.max.pending.tasks"),
		BytesPerSecond: l.Long(config.Broker, "remote.log.manager.fetch.max.bytes.per.second"),
		QuotaSamples:   min(l.Int(config.Broker, "remote.log.manager.fetch.quota.window.num"), maxQuotaSamples),
		QuotaSample: time.Duration(l.Long(config.Broker, "remote.log.manager.fetch.quota.window.size.seconds")) *
			time.Second,
	}
}

// RemoteReadStats describes this node's reads from tiered storage. It returns false if the node has no object store.
func (n *Node) RemoteReadStats() (object.Stats, bool) {
	if n.host.Remote == nil {
		return object.Stats{}, false
	}
	return n.host.Remote.Stats(n.latest.Load()), true
}
