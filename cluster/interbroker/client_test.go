package interbroker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// peer is another broker. answer gets each request and returns the bytes to send back: nil sends nothing, and io.EOF
// closes the connection.
type peer struct {
	dials   int
	dialErr error
	silent  bool // nothing is read from the connection
	answer  func(correlation int32, body []byte) ([]byte, error)
	serving sync.WaitGroup
	over    chan struct{} // closing it ends a silent connection
}

func (p *peer) dial(context.Context, int32) (net.Conn, error) {
	p.dials++
	if p.dialErr != nil {
		return nil, p.dialErr
	}
	near, far := net.Pipe()
	p.serving.Go(func() {
		defer far.Close()
		for !p.silent {
			var size [4]byte
			if _, err := io.ReadFull(far, size[:]); err != nil {
				return
			}
			frame := make([]byte, binary.BigEndian.Uint32(size[:]))
			if _, err := io.ReadFull(far, frame); err != nil {
				return
			}
			b, err := p.answer(int32(binary.BigEndian.Uint32(frame[4:])), frame)
			if err != nil {
				return
			}
			if b != nil {
				if _, err := far.Write(b); err != nil {
					return
				}
			}
		}
		if p.silent {
			<-p.over
		}
	})
	return near, nil
}

// markersResponse returns a response to WriteTxnMarkers for a producer.
func markersResponse(correlation int32, producer int64) []byte {
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	resp.Version = 1
	m := kmsg.NewWriteTxnMarkersResponseMarker()
	m.ProducerID = producer
	resp.Markers = append(resp.Markers, m)
	b := binary.BigEndian.AppendUint32([]byte{0, 0, 0, 0}, uint32(correlation))
	b = resp.AppendTo(append(b, 0))
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

func ask() kmsg.Request {
	r := kmsg.NewPtrWriteTxnMarkersRequest()
	r.Version = 1
	return r
}

// outcome records the calls of requests' callbacks.
type outcome struct {
	mu   sync.Mutex
	list []string
}

func (o *outcome) done(name string) func(kmsg.Response, error) {
	return func(r kmsg.Response, err error) {
		o.mu.Lock()
		defer o.mu.Unlock()
		switch {
		case errors.Is(err, errTimeout):
			o.list = append(o.list, name+": timeout")
		case errors.Is(err, ErrBusy):
			o.list = append(o.list, name+": busy")
		case errors.Is(err, ErrUnsupportedVersion):
			o.list = append(o.list, name+": not served")
		case errors.Is(err, errClosed):
			o.list = append(o.list, name+": closed")
		case err != nil:
			o.list = append(o.list, name+": failed")
		default:
			o.list = append(o.list, fmt.Sprintf("%s: %d", name, r.(*kmsg.WriteTxnMarkersResponse).Markers[0].ProducerID))
		}
	}
}

func (o *outcome) want(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	o.mu.Lock()
	defer o.mu.Unlock()
	expect.RequireEqual(t, "outcomes of the requests so far", o.list, want)
}

func client(p *peer) *Client {
	return New(Config{Dial: p.dial, ClientID: "broker-1", MaxRequests: 3})
}

func TestRequest_responses_arrive_in_order_on_one_connection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &peer{answer: func(correlation int32, _ []byte) ([]byte, error) {
			return markersResponse(correlation, int64(correlation)+10), nil
		}}
		c, o := client(p), &outcome{}
		for _, name := range []string{"a", "b", "c"} {
			c.Request(2, ask(), o.done(name))
		}
		o.want(t, "a: 11", "b: 12", "c: 13")
		c.Request(2, ask(), o.done("d"))
		o.want(t, "a: 11", "b: 12", "c: 13", "d: 14")
		expect.Equal(t, "connections", p.dials, 1)
		c.Close()
		p.serving.Wait()
	})
}

func TestRequest_reports_a_failure_and_the_next_one_reconnects(t *testing.T) {
	good := func(correlation int32, _ []byte) ([]byte, error) { return markersResponse(correlation, 1), nil }
	for _, tt := range []struct {
		name  string
		p     *peer
		want  string
		takes time.Duration
	}{
		{"nobody is there", &peer{dialErr: errors.New("refused")}, "a: failed", 0},
		{"the connection ends", &peer{answer: func(int32, []byte) ([]byte, error) { return nil, io.EOF }}, "a: failed", 0},
		{"no answer comes", &peer{answer: func(int32, []byte) ([]byte, error) { return nil, nil }}, "a: timeout",
			DefaultTimeout},
		{"nothing is read", &peer{silent: true}, "a: timeout", DefaultTimeout},
		{"another request's answer",
			&peer{answer: func(c int32, _ []byte) ([]byte, error) { return markersResponse(c+1, 1), nil }}, "a: failed", 0},
		{"an answer that is too short",
			&peer{answer: func(int32, []byte) ([]byte, error) { return []byte{0, 0, 0, 2, 0, 0}, nil }}, "a: failed", 0},
		{"an answer of a negative size",
			&peer{answer: func(int32, []byte) ([]byte, error) { return []byte{255, 0, 0, 2}, nil }}, "a: failed", 0},
		{"malformed response",
			&peer{answer: func(c int32, _ []byte) ([]byte, error) {
				return []byte{0, 0, 0, 7, 0, 0, 0, byte(c), 0, 9, 9}, nil
			}}, "a: failed", 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if tt.p.silent {
					tt.p.over = make(chan struct{}) // must belong to this bubble
				}
				c, o := client(tt.p), &outcome{}
				c.Request(2, ask(), o.done("a"))
				time.Sleep(tt.takes)
				o.want(t, tt.want)

				// The next request connects again.
				if tt.p.silent {
					close(tt.p.over)
					synctest.Wait()
				}
				tt.p.dialErr, tt.p.silent, tt.p.answer = nil, false, good
				c.Request(2, ask(), o.done("b"))
				o.want(t, tt.want, "b: 1")
				c.Close()
				tt.p.serving.Wait()
			})
		})
	}
}

func TestRequest_is_bounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &peer{answer: func(int32, []byte) ([]byte, error) { return nil, nil }}
		c, o := client(p), &outcome{}
		for _, name := range []string{"a", "b", "c", "d"} {
			c.Request(2, ask(), o.done(name))
		}
		o.want(t, "d: busy")
		c.Close()
		o.want(t, "d: busy", "a: closed", "b: closed", "c: closed")
		c.Request(2, ask(), o.done("e"))
		o.want(t, "d: busy", "a: closed", "b: closed", "c: closed", "e: closed")
		p.serving.Wait()
	})
}

// A broker of an earlier release closes the connection when it gets a request that it doesn't know.
func TestRequest_that_the_broker_does_not_support_fails_without_closing_the_connection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &peer{answer: func(correlation int32, request []byte) ([]byte, error) {
			switch key := int16(binary.BigEndian.Uint16(request)); key {
			case int16(kmsg.WriteTxnMarkers):
				return markersResponse(correlation, 1), nil
			case int16(kmsg.ApiVersions):
				resp := kmsg.NewPtrApiVersionsResponse()
				resp.Version = 3
				resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: int16(kmsg.WriteTxnMarkers), MinVersion: 1,
					MaxVersion: 1}}
				b := resp.AppendTo(binary.BigEndian.AppendUint32(make([]byte, 4), uint32(correlation)))
				binary.BigEndian.PutUint32(b, uint32(len(b)-4))
				return b, nil
			default:
				return nil, fmt.Errorf("a request of key %d", key)
			}
		}}
		c, o := New(Config{Dial: p.dial, ChecksVersions: true}), &outcome{}
		newer := ask()
		newer.SetVersion(2)
		c.Request(2, newer, o.done("a later version"))
		c.Request(2, ask(), o.done("a"))
		c.Request(2, kmsg.NewPtrWriteShareGroupStateRequest(), o.done("a later request"))
		o.want(t, "a later version: not served", "a later request: not served", "a: 1")
		c.Request(2, newer, o.done("again"))
		c.Request(2, ask(), o.done("b"))
		o.want(t, "a later version: not served", "a later request: not served", "a: 1", "again: not served", "b: 1")
		expect.Equal(t, "connections", p.dials, 1)
		c.Close()
		p.serving.Wait()
	})
}

// A response that doesn't come holds up only the requests on its own connection.
func TestRequest_takes_an_idle_connection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, first := make(chan struct{}), true
		p := &peer{}
		p.answer = func(correlation int32, _ []byte) ([]byte, error) {
			if first {
				first = false
				<-slow
			}
			return markersResponse(correlation, 1), nil
		}
		c, o := New(Config{Dial: p.dial, Connections: 2}), &outcome{}
		c.Request(2, ask(), o.done("slow"))
		o.want(t)
		c.Request(2, ask(), o.done("a"))
		o.want(t, "a: 1")
		c.Request(2, ask(), o.done("b"))
		o.want(t, "a: 1", "b: 1")
		close(slow)
		o.want(t, "a: 1", "b: 1", "slow: 1")

		expect.Equal(t, "connections", p.dials, 2)
		for _, l := range c.byNode[2] {
			for _, x := range l.calls[:cap(l.calls)] {
				if x.request != nil {
					t.Errorf("a connection still holds the completed request %T, want it released", x.request)
				}
			}
		}
		c.Close()
		p.serving.Wait()
	})
}
