package control

import (
	"cmp"
	"context"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/storage"
)

// position is a symbolic position in a log, such as the start, the end or a timestamp. It resolves to an offset for
// each partition.
type position struct{ offsets.Position }

// parsePosition parses a position. The default is the log start offset, and a time without a zone is in UTC.
func parsePosition(s string) (position, error) {
	at, err := offsets.ParsePosition(cmp.Or(s, "start"), time.UTC)
	if err != nil {
		p := rest.BadRequest("%q is not a position in a topic", s)
		p.Allowed = []string{"start", "end", "an offset such as 17", "-5 for the last five offsets",
			"a time such as 2026-01-31T12:00:00Z"}
		return position{}, p
	}
	return position{at}, nil
}

// offset returns the position's offset in a partition.
func (at position) offset(ctx context.Context, p *replica.Partition) (int64, error) {
	timestampOffset := int64(-1)
	if millis, ok := at.Timestamp(); ok {
		found, err := replica.AwaitRemote(ctx, p, func() (storage.TimestampOffset, error) {
			return p.OffsetForTimestamp(millis, replica.ReadCommitted)
		})
		if err != nil {
			return 0, err
		}
		timestampOffset = found.Offset
	}
	start, end, _ := p.Offsets()
	return at.Resolve(offsets.Range{Start: start, End: end}, timestampOffset), nil
}
