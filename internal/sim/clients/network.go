package clients

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrDisconnected is the error of a client that gets no response.
var ErrDisconnected = errors.New("disconnected")

// Socket is a broker's end of a connection. Nothing arrives after HangUp.
type Socket interface {
	Receive(frame []byte)
	HangUp()
}

// Route describes the network between a client and a broker. The zero value is for a client that is always reachable.
type Route struct {
	// Loss is the probability that a request breaks its connection, in addition to World.Loss.
	Loss float64
	// Prompt means that no request arrives after the connection has broken.
	Prompt bool
	// Do, if set, runs the client's callbacks.
	Do func(f func())
	// ThereUntil and BackUntil, if set, return the time until which messages to and from the broker are blocked.
	ThereUntil, BackUntil func() int64
}

// Conn is a connection to one incarnation of a broker. It carries Kafka's frames, in order.
type Conn struct {
	w *World
	// Client is the client ID of its owner.
	Client string
	// Socket is set by the broker that accepts the connection.
	Socket Socket
	route  Route
	// broken is set if the connection is broken. noticed is set once the client has detected that.
	broken, noticed     bool
	requests, responses stream
	partial             []byte      // an incomplete response
	open                []*exchange // requests that the client is still waiting for
}

// exchange is a request that waits for its response.
type exchange struct {
	headerBytes int // the size of the response header
	done        func(body []byte, err error)
}

// NewConn creates a connection that isn't accepted yet.
func (w *World) NewConn(client string, route Route) *Conn {
	return &Conn{w: w, Client: client, route: route, requests: stream{w: w, heldUntil: route.ThereUntil},
		responses: stream{w: w, heldUntil: route.BackUntil}}
}

// Send sends a request. done is called once, with the response's body or ErrDisconnected. If there is no response
// within timeout µs, the connection is closed.
func (c *Conn) Send(req kmsg.Request, timeout int64, done func(body []byte, err error)) {
	c.send(req, timeout, c.route.Prompt, done)
}

// send is like Send. If promptly is set, the request never arrives after its connection has broken.
func (c *Conn) send(req kmsg.Request, timeout int64, promptly bool, done func(body []byte, err error)) {
	w, name := c.w, kmsg.NameForKey(req.Key())
	if c.noticed {
		w.After(w.Delay(), name, func() { c.inClient(func() { done(nil, ErrDisconnected) }) })
		return
	}
	timer := w.After(timeout, "timeout", c.Cut)
	x := &exchange{headerBytes: 8, done: func(body []byte, err error) {
		w.Cancel(timer)
		c.inClient(func() { done(body, err) })
	}}
	if req.IsFlexible() {
		x.headerBytes++
	}
	c.open = append(c.open, x)
	if c.broken {
		return
	}
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.Client)).AppendRequest(nil, req, 0)
	c.requests.put(message{name: name, promptly: promptly, arrive: func() { c.Socket.Receive(frame) }})
	if !w.Healing && w.Chance(w.Loss+c.route.Loss) {
		w.After(w.Between(0, w.Slow), "cut", c.Cut)
	}
}

// Request is like Send, but decodes the response.
func (c *Conn) Request(req kmsg.Request, timeout int64, done func(kmsg.Response, error)) {
	c.Send(req, timeout, c.decoding(req, done))
}

func (c *Conn) decoding(req kmsg.Request, done func(kmsg.Response, error)) func([]byte, error) {
	resp := req.ResponseKind()
	return func(body []byte, err error) {
		if err == nil {
			if err = resp.ReadFrom(body); err != nil {
				c.w.Broken("Answers", "%s can't decode a %T: %v", c.Client, resp, err)
			}
		}
		done(resp, err)
	}
}

func (c *Conn) inClient(f func()) {
	if c.route.Do != nil {
		c.route.Do(f)
		return
	}
	f()
}

// DeliverResponse delivers bytes that the broker has written.
func (c *Conn) DeliverResponse(bytes []byte) {
	if c.broken {
		return
	}
	c.partial = append(c.partial, bytes...)
	for len(c.partial) >= 4 {
		size := 4 + int(binary.BigEndian.Uint32(c.partial))
		if len(c.partial) < size {
			return
		}
		frame := c.partial[:size:size]
		c.partial = c.partial[size:]
		c.responses.put(message{name: "answer", arrive: func() {
			x := c.open[0]
			c.open = c.open[1:]
			x.done(frame[x.headerBytes:], nil)
		}})
	}
}

// Broken reports whether the connection is broken.
func (c *Conn) Broken() bool { return c.broken }

// Cut breaks the connection. Some in-flight requests may still arrive with a delay.
func (c *Conn) Cut() {
	if c.broken {
		return
	}
	w, late := c.w, c.requests.queue
	c.broken, c.responses.queue = true, nil
	if at := slices.IndexFunc(late, func(m message) bool { return m.promptly }); at >= 0 {
		late = late[:at]
	}
	c.requests.queue = nil
	if len(late) > 0 && w.Chance(0.6) {
		c.requests.queue = late[:1+w.Rand.IntN(len(late))]
		c.requests.notBefore = w.Now + w.Between(0, []int64{2 * w.Slow, 4 * second}[w.Rand.IntN(2)])
	}
	c.requests.put(message{name: "hang up", arrive: c.Socket.HangUp})
	w.After(w.Delay(), "disconnected", func() {
		open := c.open
		c.noticed, c.open = true, nil
		for _, x := range open {
			x.done(nil, ErrDisconnected)
		}
	})
}

// stream is one direction of a connection.
type stream struct {
	w         *World
	heldUntil func() int64
	queue     []message
	notBefore int64
	planned   bool // an event is scheduled to deliver the queued messages
}

type message struct {
	name      string
	promptly  bool
	sent, due int64
	arrive    func()
}

// put sends a message. Those that are sent at the same moment often arrive together.
func (s *stream) put(m message) {
	m.sent, m.due = s.w.Now, s.w.Now+s.w.Delay()
	if n := len(s.queue); n > 0 && s.queue[n-1].sent == m.sent && s.w.Chance(0.5) {
		m.due = s.queue[n-1].due
	}
	s.queue = append(s.queue, m)
	s.plan()
}

func (s *stream) plan() {
	if !s.planned && len(s.queue) > 0 {
		s.planned = true
		s.w.At(max(s.queue[0].due, s.notBefore), s.queue[0].name, s.deliver)
	}
}

func (s *stream) deliver() {
	w := s.w
	// While the link is blocked, retry with a backoff, as TCP does.
	if s.heldUntil != nil && s.heldUntil() > w.Now {
		s.notBefore = max(s.notBefore, min(s.heldUntil(), w.Now+second)+w.Between(0, second))
	}
	for len(s.queue) > 0 && max(s.queue[0].due, s.notBefore) <= w.Now {
		m := s.queue[0]
		s.queue = s.queue[1:]
		m.arrive()
	}
	s.planned = false
	s.plan()
}
