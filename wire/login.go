package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// loginTime is how long a client may take from its connection to its login.
const loginTime = 30 * time.Second

// minLoginInterval is the time from the beginning of one repeated login to the next, as in Kafka.
const minLoginInterval = time.Second

const (
	saslHandshakeKey    = 17
	saslAuthenticateKey = 36
)

var (
	errBeforeLogin   = errors.New("the listener requires SASL, but the client sent a request before it authenticated")
	errSlowLogin     = errors.New("SASL authentication timed out")
	errSessionOver   = errors.New("the SASL session expired, and the client did not re-authenticate")
	errMechanism     = errors.New("unsupported SASL mechanism")
	errMechanismElse = errors.New("the client changed its SASL mechanism when it re-authenticated")
)

// login handles the frames of a connection whose client has to log in, now or later. Its connection's reader owns it. A
// connection without one (input.login is nil) needs no login, or has one without an end.
//
//	greeting ── SaslHandshake ─► exchanging ── the last token ─► inSession ── SaslHandshake ─► exchanging ...
type login struct {
	conn  *Conn
	sasl  *sasl.Server
	state loginState
	// asked says that the client has the versions of the APIs. It may ask for them once (SASL-01).
	asked bool
	// bare says that tokens come and go without a request around them, as after SaslHandshake version 0.
	bare      bool
	mechanism string
	exchange  sasl.Exchange // nil if the mechanism isn't that of the first login
	// again is when the last repeated login began.
	again time.Time
	// inTime ends the limit of time for the first login.
	inTime func()
}

type loginState uint8

const (
	greeting   loginState = iota // the client may ask for versions, and has to name a mechanism
	exchanging                   // the client has to send the next token
	inSession                    // requests are handled until the session ends
)

// requireLogin lets the client log in before anything else. It is called before the reader starts.
func (c *Conn) requireLogin(s *sasl.Server) {
	limit := time.AfterFunc(loginTime, func() { c.kill(errSlowLogin) })
	withdraw := c.OnClose(func() { limit.Stop() })
	c.in.login = &login{conn: c, sasl: s, inTime: func() { limit.Stop(); withdraw() }}
}

// tooLong reports whether a frame is larger than a client without a login may send.
func (l *login) tooLong(bytes int) bool { return l.state != inSession && bytes > l.sasl.MaxFrameBytes }

func (l *login) frameTooLarge(bytes int) error {
	return fmt.Errorf("%w: %d bytes before SASL authentication, sasl.server.max.receive.size is %d", errFrameSize, bytes,
		l.sasl.MaxFrameBytes)
}

// handle handles a frame. An error ends the connection at once.
func (l *login) handle(frame []byte, now time.Time) error {
	if l.state == inSession {
		return l.request(frame, now)
	}
	if err := l.step(frame, now); err != nil {
		l.fail(nil, nil, err)
	}
	return nil
}

// request handles a frame of a client that is logged in.
func (l *login) request(frame []byte, now time.Time) error {
	c := l.conn
	if keyOf(frame) == saslHandshakeKey && (l.again.IsZero() || now.Sub(l.again) >= minLoginInterval) {
		l.again = now
		return c.request(frame, now, l.handshake)
	}
	if now.After(c.Session().Ends) {
		l.sasl.Expired.Add(1)
		return errSessionOver
	}
	return c.request(frame, now, c.srv.handler)
}

// step handles a frame of the login.
func (l *login) step(frame []byte, now time.Time) error {
	c, key := l.conn, keyOf(frame)
	switch {
	case len(frame) > l.sasl.MaxFrameBytes:
		return l.frameTooLarge(len(frame))
	case l.state == exchanging && l.exchange == nil:
		return errMechanismElse
	case l.state == exchanging && l.bare:
		return l.bareToken(frame, now)
	case l.state == exchanging && key == saslAuthenticateKey:
		return c.request(frame, now, l.authenticate)
	case l.state == exchanging:
		return c.request(frame, now, func(r *Request) {
			l.fail(r, refusal(r.Body, kerr.IllegalSaslState), fmt.Errorf("%w (%s)", errBeforeLogin, apiName(key)))
		})
	case key == saslHandshakeKey:
		return c.request(frame, now, l.handshake)
	case key == apiVersionsKey && !l.asked:
		return c.request(frame, now, func(r *Request) {
			c.srv.handler(r)
			l.asked = !r.UnsupportedVersion && r.state.result == 0
		})
	}
	return fmt.Errorf("%w (%s)", errBeforeLogin, apiName(key))
}

// keyOf returns the key of a request's API, or -1.
func keyOf(frame []byte) int16 {
	if len(frame) < 2 {
		return -1
	}
	return int16(binary.BigEndian.Uint16(frame))
}

// versionOf returns the version of a request, or -1.
func versionOf(frame []byte) int16 { return keyOf(frame[min(2, len(frame)):]) }

// handshake begins a login with the mechanism that the client names.
func (l *login) handshake(r *Request) {
	req := r.Body.(*kmsg.SASLHandshakeRequest)
	resp := kmsg.NewPtrSASLHandshakeResponse()
	resp.SupportedMechanisms = l.sasl.Names()
	m := l.sasl.Mechanism(req.Mechanism)
	if m == nil {
		resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		l.fail(r, resp, fmt.Errorf("%w %.64q, the listener has %s", errMechanism, req.Mechanism,
			strings.Join(l.sasl.Names(), ", ")))
		return
	}
	before := l.conn.Session()
	l.state, l.bare, l.mechanism, l.exchange = exchanging, r.Version == 0, m.Name(), nil
	if before.Mechanism == "" || before.Mechanism == l.mechanism {
		l.exchange = m.Begin()
	}
	r.Reply(resp)
}

// authenticate handles a token in a request of its own.
func (l *login) authenticate(r *Request) {
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	answer, lifetime, err := l.token(r.Body.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes, r.Received)
	if err != nil {
		told := sasl.ClientText(err, l.mechanism, l.conn.Session().Mechanism != "")
		resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, &told
		l.fail(r, resp, l.authenticationFailed(err))
		return
	}
	resp.SASLAuthBytes, resp.SessionLifetimeMillis, resp.ErrorMessage = answer, lifetime.Milliseconds(), new("")
	if resp.SASLAuthBytes == nil {
		resp.SASLAuthBytes = []byte{}
	}
	r.Reply(resp)
}

// bareToken handles a frame that is nothing but a token.
func (l *login) bareToken(token []byte, now time.Time) error {
	answer, _, err := l.token(token, now)
	if err != nil {
		return l.authenticationFailed(err)
	}
	c := l.conn
	r := &Request{Conn: c}
	if !c.enqueue(r) {
		return nil
	}
	c.mu.Lock()
	r.claim()
	r.state.head = append(binary.BigEndian.AppendUint32(nil, uint32(len(answer))), answer...)
	c.answered(r)
	return nil
}

// token gives the exchange its next token. If that ends the login, lifetime is how long it is good for, 0 without an
// end.
func (l *login) token(token []byte, now time.Time) (answer []byte, lifetime time.Duration, err error) {
	c := l.conn
	answer, done, err := l.exchange.Next(token, now)
	if err != nil || done == nil {
		return answer, 0, err
	}
	before := c.Session()
	if before.Mechanism != "" && before.Principal != done.Principal {
		return nil, 0, sasl.Refuse("Cannot change principals during re-authentication from %s: %s", dotted(before.Principal),
			dotted(done.Principal))
	}
	session := *before
	session.Principal, session.Mechanism, session.Token = done.Principal, l.mechanism, done.Token
	session.Ends = time.Time{}
	lifetime, limited := l.sasl.Lifetime(l.mechanism, done, now)
	if limited {
		session.Ends = now.Add(lifetime)
	}
	c.session.Store(&session)
	l.sasl.Succeeded.Add(1)
	l.state, l.exchange = inSession, nil
	l.inTime()
	if !limited {
		c.in.login = nil
	}
	return answer, lifetime, nil
}

func (l *login) authenticationFailed(err error) error {
	return fmt.Errorf("SASL %s authentication failed: %w", l.mechanism, err)
}

// dotted is how Kafka writes principals in this one place.
func dotted(p auth.Principal) string { return p.Type + "." + p.Name }

// fail ends the connection after the time for which failed logins are delayed. resp, unless nil, answers r then.
// Whatever else the client sends is thrown away.
func (l *login) fail(r *Request, resp kmsg.Response, cause error) {
	c := l.conn
	l.sasl.Failed.Add(1)
	l.inTime()
	answer := func() { r.Close(cause) }
	if resp != nil {
		resp.SetVersion(r.Version)
		body := Body{Chunks: []vfs.Chunk{{Bytes: resp.AppendTo(nil)}}} // now, as r.Body may be used again soon
		answer = func() { r.ReplyBody(body) }
		c.refuse(cause) // after the answer
	} else {
		c.deaf.Store(true)
		if r = (&Request{Conn: c}); !c.enqueue(r) {
			return
		}
	}
	delay := time.AfterFunc(l.sasl.FailureDelay, answer)
	r.OnGone(func() { delay.Stop() })
}
