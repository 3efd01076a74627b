package gossip

import (
	"fmt"
	"net"
	"slices"
	"sync"
)

const (
	// maxStreams is the maximum number of concurrent inbound streams. Above it, each new stream evicts an existing one.
	maxStreams = 64
	// maxStreamBytes is the maximum number of bytes read from a stream. memberlist itself would accept 20 MiB, and would
	// buffer all of it before checking the key. The largest valid message is a full member list, with less than 512 bytes
	// per member. The limit is twice that size, because the list temporarily includes departed members.
	maxStreamBytes = 2 * maxMembers * 512
)

// stream is a connection from which at most maxStreamBytes are read.
type stream struct {
	net.Conn
	left    int // how many bytes may still be read; used by the reader only
	tracker *openStreams
}

func newStream(conn net.Conn, among *openStreams) *stream {
	return &stream{Conn: conn, left: maxStreamBytes, tracker: among}
}

func (s *stream) Read(b []byte) (int, error) {
	if s.left == 0 {
		return 0, fmt.Errorf("invalid stream: the gossip message is longer than %d bytes", maxStreamBytes)
	}
	n, err := s.Conn.Read(b[:min(len(b), s.left)])
	s.left -= n
	return n, err
}

func (s *stream) Close() error {
	if s.tracker != nil {
		s.tracker.remove(s)
	}
	return s.Conn.Close()
}

func (s *stream) host() string {
	address := s.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

// openStreams tracks the inbound streams. Since the oldest streams are evicted and legitimate exchanges are short, a
// client that holds many streams open can't lock out other members.
type openStreams struct {
	mu   sync.Mutex
	open []*stream // oldest first
}

// add adds a stream. If there are too many, it returns the one to close: the oldest stream of the host with the most
// streams.
func (o *openStreams) add(s *stream) (excess *stream) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.open = append(o.open, s)
	if len(o.open) <= maxStreams {
		return nil
	}
	count, most := map[string]int{}, 0
	for _, s := range o.open {
		count[s.host()]++
		most = max(most, count[s.host()])
	}
	oldest := slices.IndexFunc(o.open, func(s *stream) bool { return count[s.host()] == most })
	excess = o.open[oldest]
	o.open = slices.Delete(o.open, oldest, oldest+1)
	return excess
}

func (o *openStreams) remove(s *stream) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if i := slices.Index(o.open, s); i >= 0 {
		o.open = slices.Delete(o.open, i, i+1)
	}
}
