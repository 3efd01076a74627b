package replica

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
)

// removalLog collects the ISR removals of one request, to log one line for each broker and reason.
type removalLog map[ISRRemoval][]*Partition

func (r removalLog) add(p *Partition, removals []ISRRemoval) {
	for _, removal := range removals {
		r[removal] = append(r[removal], p)
	}
}

func (r removalLog) write(log *slog.Logger) {
	for _, removal := range slices.SortedFunc(maps.Keys(r), func(a, b ISRRemoval) int {
		return cmp.Or(cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Reason, b.Reason))
	}) {
		log.Warn("removed a follower from the ISR", "broker", removal.Broker, "reason", removal.Reason, "partitions",
			len(r[removal]), "first", r[removal][0].Name().String())
	}
}
