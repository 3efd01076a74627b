package localcluster

import (
	"context"
	"fmt"
	"net/http"

	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/reset"
)

// Snapshot returns everything that the cluster holds as one file, in the format of package statefile. Clients stay
// connected; their parked requests end, as with brokers that are started again. All brokers have to run, and to be
// reachable: what one of them lacks would be missing in the file.
func (c *Cluster) Snapshot(ctx context.Context) (file []byte, err error) {
	for _, m := range c.members {
		switch {
		case c.Broker(m.id) == nil:
			return nil, conflict("there is no snapshot while broker %d is stopped (allowed: start it first)", m.id)
		case m.unreachable():
			return nil, conflict("there is no snapshot while broker %d is paused or cut off (allowed: resume or connect it "+
				"first)", m.id)
		}
	}
	err = c.replace(ctx, func(t *reset.Cluster) (err error) {
		file, err = t.Snapshot(ctx)
		return err
	})
	return file, err
}

// conflict says that something can't be done as things are.
func conflict(format string, args ...any) error {
	return &rest.Problem{Status: http.StatusConflict, Text: fmt.Sprintf(format, args...)}
}

// CheckSnapshot says why the cluster can't hold what a snapshot has; nil if it can.
func (c *Cluster) CheckSnapshot(file []byte) error {
	return broker.SnapshotTarget(c.members[0].cfg, len(c.members)).Check(file)
}
