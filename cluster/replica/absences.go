package replica

import (
	"sync"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// absenceLagFactor times replica.lag.time.max.ms is how long compaction keeps deletions for a broker that is away: five
// minutes by default, which covers a restart. After that, delete.retention.ms alone decides, as in Kafka.
const absenceLagFactor = 10

// absences tracks since when registered brokers have been unable to replicate. It is safe for concurrent use.
type absences struct {
	mu          sync.Mutex
	sinceMillis map[int32]int64
}

// ObserveBrokers must be called with all registered brokers whenever one of them may have changed.
func (h *Host) ObserveBrokers(brokers []*metadata.BrokerInfo) {
	a := &h.absences
	a.mu.Lock()
	defer a.mu.Unlock()
	next := map[int32]int64{}
	for _, b := range brokers {
		if !b.Fenced && !b.Full {
			continue
		}
		since, known := a.sinceMillis[b.ID]
		if !known {
			since = h.wallMillis()
		}
		next[b.ID] = since
	}
	a.sinceMillis = next
}

// longGone reports whether a broker is unregistered, or has been fenced or full for longer than compaction waits.
func (h *Host) longGone(id int32) bool {
	if h.Metadata.Broker(id) == nil {
		return true
	}
	h.absences.mu.Lock()
	defer h.absences.mu.Unlock()
	since, absent := h.absences.sinceMillis[id]
	return absent && (h.wallMillis()-since)/absenceLagFactor >= h.LagMillis
}
