package journal

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/wire"
)

// maxTrackedPartitions limits how many pairs of partition and connection a Positions tracks.
const maxTrackedPartitions = 100_000

// ClientPartition identifies a partition in a client's request. Newer request versions carry the topic ID instead of
// the name.
type ClientPartition struct {
	ClientID, Topic string
	TopicID         [16]byte
	Partition       int32
}

// Positions records when each client last fetched from a partition or listed its offsets. Either request shows that the
// client has determined its position in the partition.
type Positions struct {
	mu    sync.Mutex
	known map[ClientPartition]map[*wire.Conn]shown
	n     int
}

// shown describes a connection's latest Fetch or ListOffsets request for a partition. Such a request is evidence that
// the client has determined its position in the partition.
type shown struct {
	time time.Time
	// fetch is set if the request was a fetch. sessionless is set if that fetch used no fetch session, which means that
	// the client's next fetch will list the partition again.
	fetch, sessionless bool
	offset             int64 // the fetch offset
}

// WatchPositions records positions until stop is called, and wakes the journal's watchers for each new position. It
// returns nil if no broker records requests.
func (j *Journal) WatchPositions() (p *Positions, stop func()) {
	if !j.attached.Load() {
		return nil, func() {}
	}
	p = &Positions{known: map[ClientPartition]map[*wire.Conn]shown{}}
	// If an earlier reset is still waiting, its Positions are replaced and no longer updated.
	j.positions.Store(p)
	return p, func() { j.positions.CompareAndSwap(p, nil) }
}

// Shown reports whether group members have determined their positions in q's partition. It considers the members that
// are assigned this partition and use q's client ID. joined holds the time at which each of them joined the group.
// Members with the same client ID can be told apart only by their connections, so if there are several, each must have
// fetched on a separate connection.
//
// A fetch beyond endOffset shows no position, because it fails only until the partition has grown. For "earliest",
// librdkafka first tries the log start offset that it has cached, which may be from before the reset.
func (p *Positions) Shown(q ClientPartition, joined []time.Time, endOffset int64) bool {
	byName, byID := q, q
	byName.TopicID, byID.Topic = [16]byte{}, ""
	first, last := slices.MinFunc(joined, time.Time.Compare), slices.MaxFunc(joined, time.Time.Compare)
	p.mu.Lock()
	defer p.mu.Unlock()
	n := 0
	for _, q := range []ClientPartition{byName, byID} {
		for _, s := range p.known[q] {
			if !s.fetch && len(joined) > 1 {
				continue
			}
			if s.fetch && s.offset > endOffset {
				continue
			}
			// A fetch session need not list the partition again, so a request from before the last join counts too.
			sessionListed := !s.sessionless && s.time.After(first)
			if s.time.After(last) || sessionListed {
				n++
			}
		}
	}
	return n >= len(joined)
}

// notePositions records the partitions that an incoming Fetch or ListOffsets request covers.
func (j *Journal) notePositions(p *Positions, r *wire.Request) {
	requested := map[ClientPartition]shown{}
	now := shown{time: r.Received}
	note := func() {
		p.mu.Lock()
		for q, s := range requested {
			if _, known := p.known[q][r.Conn]; !known && p.n >= maxTrackedPartitions {
				continue
			} else if !known {
				p.n++
			}
			if p.known[q] == nil {
				p.known[q] = map[*wire.Conn]shown{}
			}
			p.known[q][r.Conn] = s
		}
		p.mu.Unlock()
		j.mu.Lock()
		defer j.mu.Unlock()
		j.wakeWatchers()
	}
	switch req := r.Body.(type) {
	case *kmsg.FetchRequest:
		now.fetch, now.sessionless = true, req.Version < 7 || req.SessionEpoch < 0
		for _, t := range req.Topics {
			for _, row := range t.Partitions {
				now.offset = row.FetchOffset
				requested[ClientPartition{r.ClientID, strings.Clone(t.Topic), t.TopicID, row.Partition}] = now
			}
		}
		note()
	case *kmsg.ListOffsetsRequest:
		for _, t := range req.Topics {
			for _, row := range t.Partitions {
				requested[ClientPartition{ClientID: r.ClientID, Topic: strings.Clone(t.Topic), Partition: row.Partition}] = now
			}
		}
		r.OnCompletion(func(*wire.Completion) { note() })
	}
}

// ClientIDs returns the IDs of the connected clients, or nil if no broker records requests.
func (j *Journal) ClientIDs() map[string]bool {
	if !j.attached.Load() {
		return nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	ids := map[string]bool{}
	for _, c := range j.clients {
		ids[c.id] = true
	}
	return ids
}
