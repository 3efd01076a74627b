package tier

import (
	"context"
	"errors"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// holdKey is the value of metadata.Image.TieringState that suspends deletions while it isn't empty.
const holdKey metadata.TieringKey = "held"

// ErrDeletionsHeld means that a reattachment has begun, but hasn't resumed deletions.
var ErrDeletionsHeld = errors.New("retention and deletions in tiered storage are suspended until kbroker tier " +
	"reattach or discard succeeds")

var errWouldDelete = errors.New("nothing was changed, because this cluster may delete the only copy of records")

func held(img *metadata.Image) bool { return img.TieringState(holdKey) != "" }

func holdError(img *metadata.Image) error {
	if held(img) {
		return ErrDeletionsHeld
	}
	return nil
}

// reject adds the problems of a forecast to the report, and returns an error if there are any.
func (r *Report) reject(problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	r.Problems = append(r.Problems, problems...)
	return errWouldDelete
}

// awaitsResumption reports whether deletions stay suspended even if all objects are explained.
func (f *findings) awaitsResumption() bool { return len(f.foreignClaims) > 0 || held(f.img) }

// holdDeletions keeps deletions suspended until resumeDeletions. Without a foreign claim, they would resume as soon as
// the objects are reattached.
func (rs *resolver) holdDeletions(ctx context.Context, action Action, f *findings) error {
	if action != Reattach || len(f.disputed) == 0 || f.awaitsResumption() {
		return nil
	}
	return rs.setState(ctx, holdKey, string(action))
}

// resumeDeletions removes the hold and the foreign claims if the action has left nothing to decide.
func (rs *resolver) resumeDeletions(ctx context.Context, action Action, f *findings, report *Report) error {
	if action == Reattach {
		report.Problems = append(report.Problems, rs.forecast(f).ofReattachment()...)
	}
	reattaches := action == Reattach || action == ReattachAndExpire
	reattached := reattaches && len(f.superseded) == 0
	decided := action.discards() || reattached
	if len(f.disputed)+len(f.conflicting)+len(report.Problems) > 0 || !decided {
		return nil
	}
	if held(f.img) {
		if err := rs.setState(ctx, holdKey, ""); err != nil {
			return err
		}
	}
	return rs.removeForeignClaims(ctx, f, report)
}

func (rs *resolver) forecast(f *findings) forecast {
	c := forecast{findings: f, static: rs.cfg.Static, nodeID: rs.node.NodeID(), nowMillis: rs.cfg.Clock.NowMillis(),
		leaders: map[partitionID]*snapshot{}}
	for id, p := range f.led {
		if _, s, ok := leaderSnapshot(p); ok {
			c.leaders[id] = s
		}
	}
	return c
}
