package reset

import (
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
)

const (
	// maxStaleReaders is the number of pairs of client ID and topic that are remembered. Beyond it, the oldest is dropped.
	maxStaleReaders = 20
	// staleReaderTime is how long a reader is remembered across further resets. It may have stopped in a test that didn't
	// need it, and fail only a later one.
	staleReaderTime = 5 * time.Minute
)

// staleReaders lists the clients without a group that have continued at a position from before a reset, for the
// failure report. Nothing else depends on it, because a client that seeks in each test looks the same.
type staleReaders struct {
	mu  sync.Mutex
	all []staleReader
}

type staleReader struct {
	control.StaleReader
	seen time.Time
}

// add replaces any earlier entry for the client ID and topic.
func (s *staleReaders) add(r staleReader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(other staleReader) bool {
		return other.ClientID == r.ClientID && other.Topic == r.Topic
	})
	s.all = append(s.all, r)
	s.all = s.all[max(0, len(s.all)-maxStaleReaders):]
}

// prune is called at each reset.
func (s *staleReaders) prune(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(r staleReader) bool { return now.Sub(r.seen) > staleReaderTime })
	for i := range s.all {
		s.all[i].Earlier = true
	}
}

// StaleReaders implements control.States.
func (h *History) StaleReaders() (all []control.StaleReader) {
	h.readers.mu.Lock()
	defer h.readers.mu.Unlock()
	for _, r := range h.readers.all {
		all = append(all, r.StaleReader)
	}
	return all
}

// noteStaleReader examines the first fetch from each rewound partition on a connection from before the reset.
// Later fetches may have advanced over new records.
func (rt *ClientHandler) noteStaleReader(r *wire.Request, req *kmsg.FetchRequest, conn *connection) {
	starts := rt.carryover.starts.Load()
	if starts == nil || conn.era.Load() >= starts.era {
		return
	}
	if conn.fetchedEra != starts.era {
		conn.fetchedEra, conn.fetched = starts.era, map[storage.TopicPartition]bool{}
	}

	for _, t := range req.Topics {
		before := starts.formerTopic(t.Topic, t.TopicID)
		if before == nil {
			continue
		}
		for _, p := range t.Partitions {
			tp := storage.TopicPartition{Topic: before.Name, Partition: p.Partition}
			oldEnd, end := starts.oldEnds[tp], starts.ends[tp]
			if oldEnd <= end || conn.fetched[tp] {
				continue
			}
			conn.fetched[tp] = true
			isOldPosition := end < p.FetchOffset && p.FetchOffset <= oldEnd
			if isOldPosition && !rt.history.removed.mayRead(r.ClientID, tp) {
				rt.history.readers.add(staleReader{seen: time.Now(), StaleReader: control.StaleReader{ClientID: r.ClientID,
					TopicPartition: tp, Position: p.FetchOffset, EndOffset: end}})
			}
		}
	}
}
