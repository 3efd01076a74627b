package oldlogs

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// maxRepeats is how many responses a consumer may get for one offset without waiting. With more, it spins.
const maxRepeats = 20

// tap observes the fetches that pass through its proxies. Clients don't report that they spin, and this works for all
// of them and for any broker.
type tap struct {
	mu      sync.Mutex
	clients map[string]fetchState // by client ID
}

// fetchState describes the fetches of a consumer of one partition.
type fetchState struct {
	offset  int64 // of the latest request
	waited  bool  // whether a fetch at that offset has waited, and returned nothing
	repeats int   // the other responses for that offset
	err     error // the first
}

// pendingFetch is a request without a response.
type pendingFetch struct {
	clientID string
	request  kmsg.FetchRequest
	sentAt   time.Time
}

func (p *tap) state(clientID string) fetchState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.clients[clientID]
}

// proxy returns an address that leads to a broker. The broker has to advertise it.
func (p *tap) proxy(t *testing.T, broker string) string {
	listener := testkit.Listen(t)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go p.serve(conn, broker)
		}
	}()
	return listener.Addr().String()
}

func (p *tap) serve(client net.Conn, addr string) {
	broker, err := net.Dial("tcp", addr)
	if err != nil {
		client.Close()
		return
	}

	var pending sync.Map // by correlation ID
	go copyFrames(broker, client, func(frame *kbin.Reader) {
		key, version, correlation := frame.Int16(), frame.Int16(), frame.Int32()
		if key == kmsg.Fetch.Int16() {
			pending.Store(correlation, p.observeRequest(version, frame))
		}
	})
	copyFrames(client, broker, func(frame *kbin.Reader) {
		if fetch, ok := pending.LoadAndDelete(frame.Int32()); ok {
			p.observeResponse(fetch.(*pendingFetch), frame)
		}
	})
}

func copyFrames(to, from net.Conn, observe func(*kbin.Reader)) {
	defer to.Close()
	for {
		size := make([]byte, 4)
		if _, err := io.ReadFull(from, size); err != nil {
			return
		}
		frame := append(size, make([]byte, binary.BigEndian.Uint32(size))...)
		if _, err := io.ReadFull(from, frame[4:]); err != nil {
			return
		}
		observe(&kbin.Reader{Src: frame[4:]})
		if _, err := to.Write(frame); err != nil {
			return
		}
	}
}

func (p *tap) observeRequest(version int16, frame *kbin.Reader) *pendingFetch {
	f := &pendingFetch{clientID: frame.String(), request: kmsg.FetchRequest{Version: version}, sentAt: time.Now()}
	if f.request.IsFlexible() {
		kmsg.SkipTags(frame)
	}
	err := f.request.ReadFrom(frame.Src)

	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.clients[f.clientID]
	s.err = cmp.Or(s.err, err)
	for _, topic := range f.request.Topics { // a fetch session omits an unchanged offset
		for _, partition := range topic.Partitions {
			if partition.FetchOffset < s.offset {
				s.err = cmp.Or(s.err, fmt.Errorf("rewinds from offset %d to %d", s.offset, partition.FetchOffset))
			}
			if partition.FetchOffset != s.offset {
				s = fetchState{offset: partition.FetchOffset, err: s.err}
			}
		}
	}
	p.clients[f.clientID] = s
	return f
}

func (p *tap) observeResponse(f *pendingFetch, frame *kbin.Reader) {
	response := kmsg.FetchResponse{Version: f.request.Version}
	if response.IsFlexible() {
		kmsg.SkipTags(frame)
	}
	err := response.ReadFrom(frame.Src)
	err = cmp.Or(err, kerr.ErrorForCode(response.ErrorCode))
	var batches []byte
	for _, topic := range response.Topics {
		for _, partition := range topic.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(partition.ErrorCode))
			batches = partition.RecordBatches
		}
	}
	// A slow machine can only turn a repeat into a wait, so it fails no test.
	delayed := time.Since(f.sentAt).Milliseconds() >= int64(f.request.MaxWaitMillis/2)

	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.clients[f.clientID]
	s.err = cmp.Or(s.err, err)
	if delayed && len(batches) == 0 {
		s.waited = true
	} else {
		s.repeats++
	}
	if s.repeats > maxRepeats {
		s.err = cmp.Or(s.err, fmt.Errorf("spins at offset %d, where Fetch v%d returns %.200s", s.offset,
			response.Version, describeBatches(batches)))
	}
	p.clients[f.clientID] = s
}

func describeBatches(raw []byte) string {
	const controlFlag, lengthEnd = 1 << 5, 12
	var batches []string
	for b := new(kmsg.RecordBatch); b.ReadFrom(raw) == nil; raw = raw[lengthEnd+b.Length:] {
		kind := "records"
		if b.Attributes&controlFlag != 0 {
			kind = "markers"
		}
		lastOffset := b.FirstOffset + int64(b.LastOffsetDelta)
		batches = append(batches, fmt.Sprintf("%d-%d: %d %s", b.FirstOffset, lastOffset, b.NumRecords, kind))
	}
	return fmt.Sprintf("%q and %d more bytes", batches, len(raw))
}
