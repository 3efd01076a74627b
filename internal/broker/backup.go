package broker

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/backup/restored"
	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/httpapi"
)

const (
	// restoreQueryInterval is how often a restored broker asks the other brokers for their restore IDs. Brokers that were
	// restored with the same data have the same restore ID. restoreQueryTimeout is the timeout of each query.
	restoreQueryInterval = 100 * time.Millisecond
	restoreQueryTimeout  = time.Second
	// restoreWarnInterval is how often a restored broker logs that it is still waiting for the others.
	restoreWarnInterval = 10 * time.Second
)

// backupService returns the broker's backup service, or nil while the broker is not ready.
func (b *Broker) backupService() *service.Service {
	live := b.live()
	if live == nil || !b.ready.Load() {
		return nil
	}
	s := &service.Service{Node: live.node, Transactions: live.transactions}
	if m := live.membership; m != nil {
		s.Call = m.peers.Call
	}
	return s
}

// backupsForHTTP returns the HTTP API that the command "kbroker backup" calls.
func (b *Broker) backupsForHTTP() httpapi.Backups {
	backups := httpapi.Backups{Reject: service.Reject, OnController: b.cfg.Static.ControllerOnly()}
	if b.cfg.Backups {
		backups.Handler = onFirstRequest(func() http.Handler { return service.Handler(b.backupService) })
	}
	return backups
}

// checkRestored returns an error if a restore into the data directories was interrupted.
func (s *state) checkRestored() error {
	if s.replaces || !restored.Unfinished(s.metadataFS, s.metadataDir) {
		return nil
	}
	return fmt.Errorf("data-dir: %s contains an incomplete restore. Run kbroker restore again, or empty the data "+
		"directories", s.metadataDir)
}

// confirmRestore waits, at the first startup after a restore, until a majority of the cluster's brokers are known to
// have been restored from the same backup. Brokers with different data would form a cluster that loses records.
func (s *state) confirmRestore(ctx context.Context) error {
	m := s.membership
	if m == nil || s.replaces {
		return nil
	}
	own, err := restored.ReadIdentity(s.metadataFS, s.metadataDir)
	if err != nil || own.ID == "" || own.Confirmed {
		return err
	}
	ids, warned := map[int32]string{m.formed.NodeID: own.ID}, time.Now()
	for {
		m.queryRestoreIDs(ctx, own.Brokers, ids)
		switch a := own.Compare(ids); {
		case a.Reached:
			own.Confirmed = true
			return own.Write(s.metadataFS, s.metadataDir)
		case a.Impossible:
			wake.Sleep(ctx, restoreQueryTimeout) // give the other brokers time to fetch this one's restore ID
			return fmt.Errorf("data-dir: this broker was restored from %s, but %s. Restore all brokers from the same backup with the "+
				"same options. To add this broker to a running cluster, start it with empty directories", own.ID, a.Differences)
		case time.Since(warned) >= restoreWarnInterval:
			m.log.Warn("waiting for a majority of the brokers to start with data restored from the same backup", "restore", own.ID,
				"unreachable", a.Unknown, "different", a.Differences)
			warned = time.Now()
		}
		if !wake.Sleep(ctx, restoreQueryInterval) {
			return context.Cause(ctx)
		}
	}
}

// queryRestoreIDs updates the map with the restore IDs of the other brokers that respond.
func (m *membership) queryRestoreIDs(ctx context.Context, brokers []int32, ids map[int32]string) {
	ctx, cancel := context.WithTimeout(ctx, restoreQueryTimeout)
	defer cancel()
	var mu sync.Mutex
	var queries sync.WaitGroup
	for _, broker := range brokers {
		if broker == m.formed.NodeID {
			continue
		}
		queries.Go(func() {
			// The error is ignored, because the caller repeats the query.
			response, _ := m.peers.Call(ctx, broker, restored.Request())
			if id, ok := restored.ParseResponse(response); ok {
				mu.Lock()
				defer mu.Unlock()
				ids[broker] = id
			}
		})
	}
	queries.Wait()
}

// backupCalls handles other brokers' requests about backups and restores, and delegates all other requests.
type backupCalls struct {
	registryCalls
	broker *Broker
}

// Call implements peers.Handler.
func (c backupCalls) Call(ctx context.Context, from int32, request []byte) []byte {
	switch {
	case from < 0 || !service.IsCall(request):
		return c.registryCalls.Call(ctx, from, request)
	case restored.IsRequest(request):
		return c.restoreID()
	}
	return c.broker.backupService().HandleCall(request)
}

// restoreID returns the response to restored.Request, which is empty while the ID is unknown.
func (c backupCalls) restoreID() []byte {
	current := c.broker.current.Load()
	if own, err := restored.ReadIdentity(current.metadataFS, current.metadataDir); err == nil && own.ID != "" {
		return restored.Response(own.ID)
	}
	if node := c.node.Load(); node != nil && node.Image().ClusterID != "" {
		return restored.Response(node.Image().Formation())
	}
	return nil
}
