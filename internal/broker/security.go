package broker

import (
	"cmp"
	"context"
	"os"
	"path/filepath"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/broker/security"
)

// metadataLog is the directory of the metadata log. It exists if the broker has run before.
const metadataLog = "__cluster_metadata-0"

func (b *Broker) startEncryption() (err error) {
	firstStart := b.cfg.InMemory()
	if !firstStart {
		_, missing := os.Stat(filepath.Join(cmp.Or(b.cfg.MetadataDir, b.cfg.DataDirs[0]), metadataLog))
		firstStart = missing != nil
	}
	b.encryption, err = security.StartEncryption(b.cfg, firstStart, b.log)
	return err
}

func (b *Broker) finishEncryption() error {
	node := func() *cluster.Node { return b.current.Load().node }
	e, err := security.FinishEncryption(b.failed, b.encryption, b.cfg, node, b.log)
	// The HTTP server already reads the field, so it is written only if loading was deferred.
	if e != b.encryption {
		b.encryption = e
	}
	return err
}

func (b *Broker) storedCredentials() security.Stored {
	s := b.current.Load()
	return security.Stored{Image: s.node.Image(), Tokens: s.tokens}
}

// storedLogins returns nil unless the broker is ready, because its metadata may lack users until then.
func (b *Broker) storedLogins() *security.StoredLogins {
	live := b.live()
	if live == nil || !b.ready.Load() {
		return nil
	}
	return &security.StoredLogins{Image: live.node.Image(), Servers: b.saslServers}
}

// authorizer returns nil until the state exists.
func (b *Broker) authorizer() handlers.Authorizer {
	if live := b.live(); live != nil {
		return live.handlers.Authorizer
	}
	return nil
}

// runSASL runs the mechanisms' background tasks until ctx is done.
func (b *Broker) runSASL(ctx context.Context) {
	for _, s := range b.saslServers {
		for _, m := range s.Mechanisms {
			if r, ok := m.(interface{ Run(context.Context) error }); ok {
				b.components.Go(func() error { return r.Run(ctx) })
			}
		}
	}
}
