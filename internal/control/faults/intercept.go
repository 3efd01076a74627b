package faults

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/wire"
)

// Broker is the interface through which rules query the broker that received a request.
type Broker interface {
	Topics
	// Session lists the partitions that an incremental fetch covers without naming them.
	Session(fetch kmsg.Request) []message.Row
}

// server is a broker's wire server, with the interceptor that applies the rules to its requests.
type server struct {
	*wire.Server
	interceptor wire.Interceptor
	wants       func(api int16) bool
}

// Attach applies the rules to a broker's requests until detach is called. The broker function returns the current
// Broker. It is called for each request, because a reset replaces the Broker. While there are no faults, no interceptor
// is installed.
func (l *List) Attach(s *wire.Server, id int32, broker func() Broker) (detach func()) {
	return l.attach(&server{s, l.interceptor(id, broker), func(api int16) bool { return l.mayHit(api, false) }})
}

// AttachPeers is like Attach, for the inter-broker server.
func (l *List) AttachPeers(s *wire.Server, id int32, broker func() Broker) (detach func()) {
	return l.attach(&server{s, l.interceptor(id, broker), func(api int16) bool { return l.mayHit(api, true) }})
}

func (l *List) attach(attached *server) (detach func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.servers = append(l.servers, attached)
	if len(l.faults) > 0 {
		attached.Intercept(wire.HandlerSide, attached.interceptor, attached.wants)
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.servers = slices.DeleteFunc(l.servers, func(s *server) bool { return s == attached })
		attached.SetInterceptor(wire.HandlerSide, nil)
	}
}

// intercept installs the interceptors after the first fault is added, and uninstalls them after the last one is
// removed. The caller holds l.mu.
func (l *List) intercept() {
	for _, s := range l.servers {
		if len(l.faults) > 0 {
			s.Intercept(wire.HandlerSide, s.interceptor, s.wants)
		} else {
			s.SetInterceptor(wire.HandlerSide, nil)
		}
	}
}

func (l *List) interceptor(id int32, broker func() Broker) wire.Interceptor {
	return func(r *wire.Request, handle func(*wire.Request)) {
		q := newRequest(r, id, broker())
		c := l.decide(q)
		if c == nil {
			handle(r)
			return
		}
		if c.code != 0 && !q.fromBroker && l.BeforeError != nil {
			l.BeforeError(r.Body, c.code)
		}
		c.apply(q, r, handle, func() {
			if !q.fromBroker && l.BeforeClose != nil {
				l.BeforeClose(kmsg.Key(q.api), q.clientID)
			}
		})
	}
}

func newRequest(r *wire.Request, id int32, broker Broker) *request {
	q := &request{api: r.Key, version: r.Version, clientID: r.ClientID, broker: id, body: r.Body, topics: broker,
		fromBroker: r.Internal()}
	if r.Body != nil {
		q.rows = rowsOf(r.Body, broker)
		for i := range q.rows {
			q.rows[i] = withTopicName(q.rows[i], broker)
		}
		q.all = coversAllTopics(r.Body)
	}
	q.hit = func() Hit {
		h := Hit{Time: r.Received, Broker: id, API: message.APIName(r.Key), Version: r.Version, ClientID: r.ClientID,
			Address: r.Conn.RemoteAddr().String()}
		// A large Produce request may still fit once it is condensed.
		tooLarge := r.Bytes > maxRequestBytes && r.Key != int16(kmsg.Produce)
		if r.Body == nil || tooLarge {
			return h
		}
		view := message.View{TopicName: broker.TopicName}
		if shown := view.AppendJSON(nil, message.Condense(r.Body, 0)); len(shown) <= maxRequestBytes {
			h.Request = shown
		}
		return h
	}
	return q
}

// rowsOf lists the topics, partitions and groups that a request covers.
func rowsOf(req kmsg.Request, broker Broker) []message.Row {
	var named, forgotten []message.Row
	switch req := req.(type) {
	case *kmsg.FetchRequest:
		fetched, left := *req, *req
		fetched.ForgottenTopics, left.Topics = nil, nil
		named, forgotten = message.Rows(&fetched), message.Rows(&left)
	case *kmsg.ShareFetchRequest:
		fetched, left := *req, *req
		fetched.ForgottenTopicsData, left.Topics = nil, nil
		named, forgotten = message.Rows(&fetched), message.Rows(&left)
	default:
		return message.Rows(req)
	}
	mentioned := map[message.Row]bool{}
	for _, r := range slices.Concat(named, forgotten) {
		mentioned[r] = true
	}
	for _, r := range broker.Session(req) {
		r.Group = named[0].Group
		if !mentioned[r] {
			named = append(named, r)
		}
	}
	return named
}

// followerBackoff delays the response to a follower's failed fetch. Otherwise the follower would fetch again
// immediately for its other partitions, in a busy loop.
const followerBackoff = 10 * time.Millisecond

// apply applies the rule's action to a request.
func (c *action) apply(q *request, r *wire.Request, handle func(*wire.Request), beforeClose func()) {
	if c.Throttle > 0 {
		r.Throttle(c.Throttle)
	}
	if c.Close == Before {
		beforeClose()
		r.Close(wire.ErrInjected)
		return
	}
	r.OnCompletion(func(a *wire.Completion) {
		a.ReleaseWhenDone(c.ctx)
		if c.Throttle > 0 {
			a.Effects |= wire.Throttled
		}
		switch {
		case c.Close == After:
			beforeClose()
			a.Close(wire.ErrInjected)
		case a.Outcome != wire.Replied: // there is no response to delay
		case c.NoAnswer:
			a.Withhold()
			a.Effects |= wire.Withheld
		case c.bandwidth != nil:
			Delay(a, c.delay+c.bandwidth.send(time.Now(), int64(r.Bytes)+a.Size()))
		case c.code != 0 && q.fromBroker && isFetch(q.api):
			Delay(a, max(c.delay, followerBackoff))
		default:
			Delay(a, c.delay)
		}
	})
	if c.code != 0 {
		c.injectError(q, r, handle)
		return
	}
	handle(r)
}

// Delay delays a response, and tells the request log that the delay is injected.
func Delay(a *wire.Completion, d time.Duration) {
	if d > 0 {
		a.Delay(d)
		a.Effects |= wire.Delayed
	}
}
