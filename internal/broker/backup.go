package broker

import (
	"context"
	"fmt"
	"net/http"
	"sync"

	"github.com/kbroker/kbroker/internal/backup"
	"github.com/kbroker/kbroker/internal/httpapi/door"
)

// backups returns the broker's part in backups; nil while it isn't ready.
func (b *Broker) backups() *backup.Service {
	live := b.live()
	if live == nil || !b.ready.Load() {
		return nil
	}
	s := &backup.Service{Node: live.node, Transactions: live.transactions}
	if m := live.membership; m != nil {
		s.Call = m.peers.Call
	}
	return s
}

// backupHandler answers kbroker backup.
func (b *Broker) backupHandler(d *door.Door) http.Handler {
	calls := sync.OnceValue(func() http.Handler { return d.Admin(backup.Handler(b.backups), backup.Refuse) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !b.cfg.Backups {
			backup.Refuse(w, http.StatusForbidden, "this broker hands out no backups: start it with --backups on, or with "+
				"--user")
			return
		}
		if b.cfg.Static.ControllerOnly() {
			backup.Refuse(w, http.StatusForbidden, "this is a controller that is no broker (allowed: --http of a broker)")
			return
		}
		calls().ServeHTTP(w, r)
	})
}

// checkRestored refuses directories that have only a part of a backup.
func (b *state) checkRestored() error {
	if b.replaces || !backup.Unfinished(b.metadataFS, b.metadataDir) {
		return nil
	}
	return fmt.Errorf("data-dir: kbroker restore hasn't finished in %s (allowed: run it again, or empty the directories)",
		b.metadataDir)
}

// backupCalls answers other brokers' requests for a backup, and passes all others on.
type backupCalls struct {
	registryCalls
	broker *Broker
}

// Call is part of peers.Handler.
func (c backupCalls) Call(ctx context.Context, from int32, request []byte) []byte {
	if backup.IsCall(request) && from >= 0 {
		return c.broker.backups().Answer(request)
	}
	return c.registryCalls.Call(ctx, from, request)
}
