package txncoord

import "sync"

// MarkerOrder ensures that the markers from another broker are written in the order in which that broker sent them. A
// coordinator that gets no response retries on a new connection. The original request may still arrive after the retry
// was acknowledged and the producer's next transaction has started. In transaction version 1, the late marker would be
// indistinguishable from the next transaction's marker, and would end that transaction.
//
// A request is therefore accepted only if the same broker has not sent a request on a newer connection. The retry may
// also have gone to another leader, so a marker is only valid in the leader epoch that it was sent for
// (coord.Marker.LeaderEpoch). The zero value is ready to use. A MarkerOrder is safe for concurrent use.
type MarkerOrder struct {
	mu      sync.Mutex
	senders map[string]*markerSender
}

// markerSender is another broker that sends markers.
type markerSender struct {
	mu               sync.Mutex
	latestConnection uint64 // the newest connection on which a request arrived
}

// maxMarkerSenders limits how many senders are remembered. It is far above the size of any real cluster.
const maxMarkerSenders = 10_000

// Write calls write, which appends the markers of one request. If the sender has already used a newer connection, Write
// returns false and doesn't call write. Connections are numbered in the order in which they were opened.
func (o *MarkerOrder) Write(sender string, connection uint64, write func()) bool {
	o.mu.Lock()
	s := o.senders[sender]
	if s == nil {
		if o.senders == nil || len(o.senders) >= maxMarkerSenders {
			o.senders = map[string]*markerSender{}
		}
		s = &markerSender{}
		o.senders[sender] = s
	}
	o.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if connection < s.latestConnection {
		return false
	}
	s.latestConnection = connection
	write()
	return true
}
