package journal

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/message"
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
	// Group is set only for an OffsetFetch request.
	Group string
}

// Positions records when each client last fetched from a partition, or looked up an offset in it. Either shows that the
// client has determined its position in the partition.
type Positions struct {
	mu    sync.Mutex
	known map[ClientPartition]map[*wire.Conn]shown
	n     int
}

func newPositions() *Positions { return &Positions{known: map[ClientPartition]map[*wire.Conn]shown{}} }

// shown describes a connection's latest Fetch, ListOffsets or OffsetFetch request for a partition.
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
	p = newPositions()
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

// LoggedPositions returns the positions that clients have looked up, as far as the log has their responses.
func (j *Journal) LoggedPositions() *Positions {
	p := newPositions()
	entries, _ := j.read(new(reader))
	for _, e := range entries {
		if e.key == int16(kmsg.ListOffsets) || e.key == int16(kmsg.OffsetFetch) {
			p.add(nil, lookups(e.clientID, groupOf(e.decodeRequest()), e.decodeResponse(), e.time))
		}
	}
	return p
}

// notePositions records the positions that an incoming request shows.
func (j *Journal) notePositions(p *Positions, r *wire.Request) {
	note := func(found map[ClientPartition]shown) {
		p.add(r.Conn, found)
		j.mu.Lock()
		defer j.mu.Unlock()
		j.wakeWatchers()
	}
	switch req := r.Body.(type) {
	case *kmsg.FetchRequest:
		found := map[ClientPartition]shown{}
		now := shown{time: r.Received, fetch: true, sessionless: req.Version < 7 || req.SessionEpoch < 0}
		for _, t := range req.Topics {
			q := ClientPartition{ClientID: r.ClientID, Topic: strings.Clone(t.Topic), TopicID: t.TopicID}
			for _, row := range t.Partitions {
				q.Partition, now.offset = row.Partition, row.FetchOffset
				found[q] = now
			}
		}
		note(found)
	case *kmsg.ListOffsetsRequest, *kmsg.OffsetFetchRequest:
		group := groupOf(req)
		r.OnCompletion(func(a *wire.Completion) {
			resp, _ := a.Response()
			note(lookups(r.ClientID, group, resp, r.Received))
		})
	}
}

// groupOf returns the group of an OffsetFetch request in a version whose response doesn't name it.
func groupOf(req message.Message) string {
	if fetch, ok := req.(*kmsg.OffsetFetchRequest); ok {
		return strings.Clone(fetch.Group)
	}
	return ""
}

// lookups lists the partitions for which a ListOffsets or OffsetFetch response has an offset.
func lookups(clientID, group string, resp message.Message, at time.Time) map[ClientPartition]shown {
	found := map[ClientPartition]shown{}
	add := func(group, topic string, id [16]byte, partition int32, hasOffset bool) {
		if hasOffset {
			found[ClientPartition{ClientID: clientID, Group: strings.Clone(group), Topic: strings.Clone(topic), TopicID: id,
				Partition: partition}] = shown{time: at}
		}
	}
	switch resp := resp.(type) {
	case *kmsg.ListOffsetsResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				add("", t.Topic, [16]byte{}, p.Partition, p.ErrorCode == 0)
			}
		}
	case *kmsg.OffsetFetchResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				add(group, t.Topic, [16]byte{}, p.Partition, p.Offset >= 0)
			}
		}
		for _, g := range resp.Groups {
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					add(g.Group, t.Topic, t.TopicID, p.Partition, p.Offset >= 0)
				}
			}
		}
	}
	return found
}

// add records the positions that a request on a connection has shown.
func (p *Positions) add(conn *wire.Conn, found map[ClientPartition]shown) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for q, s := range found {
		if q.Topic != "" { // a response may have both, before it is encoded
			q.TopicID = [16]byte{}
		}
		if _, known := p.known[q][conn]; !known {
			if p.n >= maxTrackedPartitions {
				continue
			}
			p.n++
		}
		if p.known[q] == nil {
			p.known[q] = map[*wire.Conn]shown{}
		}
		p.known[q][conn] = s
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
