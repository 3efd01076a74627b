package localcluster

import (
	"context"
	"fmt"
	"math"
	"net/http"

	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/reset"
)

// Snapshot returns all data of the cluster as one file, in the format of package statefile. Clients stay connected, but
// their pending requests fail, as in a restart. All brokers must be running and reachable, or the snapshot could miss
// records.
func (c *Cluster) Snapshot(ctx context.Context) (file []byte, err error) {
	for _, m := range c.members {
		switch {
		case c.Broker(m.id) == nil:
			return nil, conflict("can't take a snapshot while broker %d is stopped. Start it first", m.id)
		case m.unreachable():
			return nil, conflict("can't take a snapshot while broker %d is paused or cut off. Resume or reconnect it "+
				"first", m.id)
		}
	}
	err = c.replace(ctx, func(t *reset.Cluster) (err error) {
		file, err = t.Snapshot(ctx)
		return err
	})
	return file, err
}

// Memory implements control.States.
func (c *Cluster) Memory() (all control.Memory) {
	all.LimitBytes = math.MaxInt64
	for _, m := range c.members {
		if b := c.Broker(m.id); b != nil {
			one := b.Memory()
			one.LogBytes += all.LogBytes
			all = one
		}
	}
	return all
}

// conflict returns an error for a call that the current state doesn't allow.
func conflict(format string, args ...any) error {
	return &rest.Problem{Status: http.StatusConflict, Text: fmt.Sprintf(format, args...)}
}

// CheckSnapshot returns an error if the snapshot can't be restored to this cluster.
func (c *Cluster) CheckSnapshot(file []byte) error {
	return broker.SnapshotTarget(c.members[0].cfg, len(c.members)).Check(file)
}

// DetachLinks implements control.States.
func (c *Cluster) DetachLinks(file []byte) ([]byte, error) {
	return broker.SnapshotTarget(c.members[0].cfg, len(c.members)).DetachLinks(file)
}
