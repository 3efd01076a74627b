package tier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
)

// A data directory that was rolled back has forgotten its latest schemas, and only the store shows that. The registry
// must not give their IDs out again, neither before an operator has decided about the objects nor afterwards.

// rollbackCheckTimeout is how long the registration of a schema waits for the store, once per process.
const rollbackCheckTimeout = 3 * time.Second

// SuspectedRollback returns "" if the store shows no rollback that still awaits a decision. Otherwise, and if the store
// doesn't respond, it returns a token that is unique to this process.
func (m *Manager) SuspectedRollback(ctx context.Context) string {
	if m.node.Image().RemoteStoreID() == "" || m.ownership.rulesOutRollback(ctx) {
		return ""
	}
	return m.ownership.claim.process
}

// rulesOutRollback reports whether the store is known to show no rollback that awaits a decision. Only the first call
// waits for the store.
func (ow *ownership) rulesOutRollback(ctx context.Context) bool {
	if !ow.claim.checkedForRegistry.Swap(true) {
		ctx, cancel := context.WithTimeout(ctx, rollbackCheckTimeout)
		defer cancel()
		_ = ow.checkRollback(ctx) // claim.current has the result
	}
	return ow.claim.current.Load() && !ow.suspended()
}

// showsRollback reports whether the store has traces of a history that the metadata doesn't know.
func (f *findings) showsRollback() bool { return len(f.disputed) > 0 || f.awaitsResumption() }

// recordRollback makes the metadata remember a rollback. It must precede any action that removes the rollback's traces.
func (rs *resolver) recordRollback(ctx context.Context, f *findings) error {
	if !f.showsRollback() {
		return nil
	}
	return rs.setState(ctx, metadata.TieringRolledBack, rs.newToken())
}

// reattachSchemas brings back the schemas that were rolled back, because the reattached records may need them.
func (rs *resolver) reattachSchemas(ctx context.Context, f *findings, report *Report) error {
	if rs.schemas.source == nil || !f.showsRollback() {
		return nil
	}
	storeID := f.img.RemoteStoreID()
	names, err := listSchemas(ctx, rs.cfg.Store, storeID)
	if err != nil || len(names) == 0 {
		return err
	}

	// No copy is saved while the rollback is undecided, so the latest one is the other history's.
	latest, err := readSchemas(ctx, rs.cfg.Store, names[len(names)-1].key(storeID))
	if errors.Is(err, errBadSchemas) {
		report.Notes = append(report.Notes, fmt.Sprintf("No schemas were brought back: %v.", err))
		return nil
	}
	if err != nil {
		return err
	}

	versions, reusedIDs, err := rs.schemas.source.Reinstate(ctx, latest.Records)
	if err != nil {
		report.Problems = append(report.Problems, fmt.Sprintf("the schemas that were rolled back can't be brought back: "+
			"%v. Run the command again once the schema registry accepts changes", err))
		return nil
	}
	if versions > 0 {
		report.Done = append(report.Done, "schema registry: brought back "+text.Counted(versions, "version"))
	}
	if len(reusedIDs) > 0 {
		report.Notes = append(report.Notes, fmt.Sprintf("The schema IDs %v name other schemas than before the rollback, "+
			"so reattached records with these IDs are decoded wrongly.", reusedIDs))
	}
	return nil
}
