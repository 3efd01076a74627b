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

// authenticationTimeout is how long a client has to authenticate after it connects.
const authenticationTimeout = 30 * time.Second

// minReauthenticationInterval is the minimum time between the starts of two re-authentications, as in Kafka.
const minReauthenticationInterval = time.Second

const (
	saslHandshakeKey    = 17
	saslAuthenticateKey = 36
)

var (
	errUnauthenticated = errors.New("the listener requires SASL, but the client sent a request before it " +
		"authenticated")
	errAuthenticationTimeout = errors.New("SASL authentication timed out")
	errSessionExpired        = errors.New("the SASL session expired, and the client did not re-authenticate")
	errCredentials           = errors.New("authentication failed")
	errMechanism             = errors.New("unsupported SASL mechanism")
	errMechanismChanged      = errors.New("the client changed its SASL mechanism when it re-authenticated")
)

// saslSession handles the frames of a connection whose client still has to authenticate or re-authenticate. The
// connection's reader owns it. A connection has no saslSession if the listener needs no authentication, or once the
// client has authenticated and never has to re-authenticate. The states are:
//
//	awaitingHandshake ── SaslHandshake ─► awaitingToken ── last token ─► authenticated
//	authenticated ── SaslHandshake ─► awaitingToken (re-authentication)
type saslSession struct {
	conn  *Conn
	sasl  *sasl.Server
	state saslState
	// apiVersionsDone is set after a successful ApiVersions request. Only one such request is allowed before
	// authentication (rule SASL-01 in kafka-rules.md).
	apiVersionsDone bool
	// rawTokens is set if tokens aren't wrapped in SaslAuthenticate requests, which is the case after SaslHandshake
	// version 0.
	rawTokens bool
	mechanism string
	exchange  sasl.Exchange // nil if the client is re-authenticating with a different mechanism
	// reauthenticatedAt is when the last re-authentication started.
	reauthenticatedAt time.Time
	// stopTimeout cancels the timeout of the first authentication.
	stopTimeout func()
}

type saslState uint8

const (
	awaitingHandshake saslState = iota // the client may send ApiVersions, and must select a mechanism
	awaitingToken                      // the client must send the next token
	authenticated                      // requests are handled until the session expires
)

// requireAuthentication makes the client authenticate first. It is called before the reader starts.
func (c *Conn) requireAuthentication(s *sasl.Server) {
	limit := time.AfterFunc(authenticationTimeout, func() { c.kill(errAuthenticationTimeout) })
	unregister := c.OnClose(func() { limit.Stop() })
	c.in.sasl = &saslSession{conn: c, sasl: s, stopTimeout: func() { limit.Stop(); unregister() }}
}

// tooLong reports whether a frame is larger than an unauthenticated client may send.
func (l *saslSession) tooLong(bytes int) bool {
	return l.state != authenticated && bytes > l.sasl.MaxFrameBytes
}

func (l *saslSession) frameTooLarge(bytes int) error {
	return fmt.Errorf("%w: %d bytes; before SASL authentication, the limit is %d (sasl.server.max.receive.size)",
		errFrameSize, bytes, l.sasl.MaxFrameBytes)
}

// handle handles a frame. If it returns an error, the caller closes the connection without the delay that follows a
// failed authentication.
func (l *saslSession) handle(frame []byte, now time.Time) error {
	if l.state == authenticated {
		return l.handleAuthenticated(frame, now)
	}
	if err := l.step(frame, now); err != nil {
		l.fail(nil, nil, err)
	}
	return nil
}

// handleAuthenticated handles a frame of an authenticated client.
func (l *saslSession) handleAuthenticated(frame []byte, now time.Time) error {
	c := l.conn
	if frameAPIKey(frame) == saslHandshakeKey &&
		(l.reauthenticatedAt.IsZero() || now.Sub(l.reauthenticatedAt) >= minReauthenticationInterval) {
		l.reauthenticatedAt = now
		return c.handleRequest(frame, now, l.handshake)
	}
	if now.After(c.Session().ExpiresAt) {
		l.sasl.Expired.Add(1)
		return errSessionExpired
	}
	return c.handleRequest(frame, now, c.srv.handler)
}

// step handles a frame during authentication.
func (l *saslSession) step(frame []byte, now time.Time) error {
	c, key := l.conn, frameAPIKey(frame)
	switch {
	case len(frame) > l.sasl.MaxFrameBytes:
		return l.frameTooLarge(len(frame))
	case l.state == awaitingToken && l.exchange == nil:
		return errMechanismChanged
	case l.state == awaitingToken && l.rawTokens:
		return l.rawToken(frame, now)
	case l.state == awaitingToken && key == saslAuthenticateKey:
		return c.handleRequest(frame, now, l.authenticate)
	case l.state == awaitingToken:
		return c.handleRequest(frame, now, func(r *Request) {
			l.fail(r, errorResponse(r.Body, kerr.IllegalSaslState), fmt.Errorf("%w (%s)", errUnauthenticated, apiName(key)))
		})
	case key == saslHandshakeKey:
		return c.handleRequest(frame, now, l.handshake)
	case key == apiVersionsKey && !l.apiVersionsDone:
		return c.handleRequest(frame, now, func(r *Request) {
			c.srv.handler(r)
			l.apiVersionsDone = !r.UnsupportedVersion && r.state.result == 0
		})
	}
	return fmt.Errorf("%w (%s)", errUnauthenticated, apiName(key))
}

// handshake starts authentication with the mechanism that the client has selected.
func (l *saslSession) handshake(r *Request) {
	req := r.Body.(*kmsg.SASLHandshakeRequest)
	resp := kmsg.NewPtrSASLHandshakeResponse()
	resp.SupportedMechanisms = l.sasl.Names()
	m := l.sasl.Mechanism(req.Mechanism)
	if m == nil {
		resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		l.fail(r, resp, fmt.Errorf("%w %.64q; the listener supports %s", errMechanism, req.Mechanism,
			strings.Join(l.sasl.Names(), ", ")))
		return
	}
	before := l.conn.Session()
	l.state, l.rawTokens, l.mechanism, l.exchange = awaitingToken, r.Version == 0, m.Name(), nil
	if before.Mechanism == "" || before.Mechanism == l.mechanism {
		l.exchange = m.Begin()
	}
	r.Reply(resp)
}

// authenticate handles a token in a SaslAuthenticate request.
func (l *saslSession) authenticate(r *Request) {
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	challenge, lifetime, err := l.evaluateToken(r.Body.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes, r.Received)
	if err != nil {
		message := sasl.ClientText(err, l.mechanism, l.conn.Session().Mechanism != "")
		resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, &message
		l.fail(r, resp, l.authenticationFailed(err))
		return
	}
	resp.SASLAuthBytes, resp.SessionLifetimeMillis, resp.ErrorMessage = challenge, lifetime.Milliseconds(), new("")
	if resp.SASLAuthBytes == nil {
		resp.SASLAuthBytes = []byte{}
	}
	r.Reply(resp)
}

// rawToken handles a frame that contains only a token.
func (l *saslSession) rawToken(token []byte, now time.Time) error {
	challenge, _, err := l.evaluateToken(token, now)
	if err != nil {
		return l.authenticationFailed(err)
	}
	c := l.conn
	r := &Request{Conn: c}
	if !c.enqueue(r) {
		return nil
	}
	c.mu.Lock()
	r.markCompleted()
	r.state.encoded = append(binary.BigEndian.AppendUint32(nil, uint32(len(challenge))), challenge...)
	c.advanceQueue(r)
	return nil
}

// evaluateToken passes the next token to the exchange. If that completes authentication, lifetime is the session's
// lifetime, or 0 if the session doesn't expire.
func (l *saslSession) evaluateToken(token []byte, now time.Time) (challenge []byte, lifetime time.Duration, err error) {
	c := l.conn
	challenge, done, err := l.exchange.Next(token, now)
	if err != nil || done == nil {
		return challenge, 0, err
	}
	before := c.Session()
	if before.Mechanism != "" && before.Principal != done.Principal {
		return nil, 0, sasl.ClientError("Cannot change principals during re-authentication from %s: %s",
			dottedPrincipal(before.Principal),
			dottedPrincipal(done.Principal))
	}
	session := *before
	session.Principal, session.Mechanism, session.Token = done.Principal, l.mechanism, done.Token
	session.ExpiresAt = time.Time{}
	lifetime, limited := l.sasl.Lifetime(l.mechanism, done, now)
	if limited {
		session.ExpiresAt = now.Add(lifetime)
	}
	c.session.Store(&session)
	c.identify()
	l.sasl.Succeeded.Add(1)
	l.state, l.exchange = authenticated, nil
	l.stopTimeout()
	if !limited {
		c.in.sasl = nil
	}
	return challenge, lifetime, nil
}

func (l *saslSession) authenticationFailed(err error) error {
	return fmt.Errorf("SASL %s %w: %w", l.mechanism, errCredentials, err)
}

// dottedPrincipal formats a principal as Type.Name, as Kafka does in its re-authentication error.
func dottedPrincipal(p auth.Principal) string { return p.Type + "." + p.Name }

// fail closes the connection after connection.failed.authentication.delay.ms. If resp is set, it is first sent as the
// response to r. Further input is discarded.
func (l *saslSession) fail(r *Request, resp kmsg.Response, cause error) {
	c := l.conn
	cause = saslLoginError(cause, l.mechanism)
	l.sasl.Failed.Add(1)
	l.stopTimeout()
	respond := func() { r.Close(cause) }
	var encoded []byte // stays nil if the response can't be encoded
	if resp != nil {
		resp.SetVersion(r.Version)
		encoded = resp.AppendTo(nil) // encode it now, because r.Body may be reused
	}
	if encoded != nil {
		body := Body{Chunks: []vfs.Chunk{{Bytes: encoded}}, ErrorCode: c.srv.results.firstError(resp)}
		respond = func() { r.ReplyBody(body) }
		c.reject(cause) // closes the connection after the response is sent
	} else {
		c.discardInput.Store(true)
		r = (&Request{Conn: c})
		if !c.enqueue(r) {
			return
		}
	}
	delay := time.AfterFunc(l.sasl.FailureDelay, respond)
	r.OnDisconnect(func() { delay.Stop() })
}
