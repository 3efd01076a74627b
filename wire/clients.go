package wire

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/clients"
)

// A connection joins its client's row in Config.Clients with its first request, so a probe of the port gets none. It
// moves to another row when it authenticates, or when its client ID changes.

// Client returns the connection's link to its client. That of another broker's connection counts nothing.
func (c *Conn) Client() *clients.Link { return &c.client }

// LastRead returns when the peer last sent something.
func (c *Conn) LastRead() time.Time { return c.srv.start.Add(time.Duration(c.lastRead.Load() - 1)) }

// identify points the connection to the row of its principal and client ID. Only the reader calls it.
func (c *Conn) identify() {
	c.identified = true
	if c.srv.clients == nil || c.internal {
		return
	}
	key := clients.Key{Principal: clients.Unauthenticated, ClientID: c.clientID, Host: c.ip}
	if !c.awaitsLogin() {
		key.Principal = c.Session().Principal.String()
	}
	c.srv.clients.Attach(&c.client, key, c)
}

// awaitsLogin reports whether the client has yet to complete its TLS handshake or its first SASL authentication.
func (c *Conn) awaitsLogin() bool {
	_, encrypted := c.nc.(*secureConn)
	session := c.Session()
	awaitsTLS := encrypted && !session.TLS
	awaitsSASL := c.in.sasl != nil && session.Mechanism == ""
	return awaitsTLS || awaitsSASL
}

// noteSoftware keeps the software that an ApiVersions request names, which it does from version 3 on.
func (c *Conn) noteSoftware(r *Request) {
	if req, ok := r.Body.(*kmsg.ApiVersionsRequest); ok && r.Version >= 3 {
		c.client.SetSoftware(req.ClientSoftwareName, req.ClientSoftwareVersion)
	}
}

// loginError is the reason for closing a connection whose client has failed to authenticate.
type loginError struct {
	error
	name, mechanism string // see clients.Failure
}

func (e *loginError) Unwrap() error { return e.error }

// saslLoginError returns the loginError for the cause of a failed SASL authentication.
func saslLoginError(cause error, mechanism string) error {
	code := kerr.IllegalSaslState
	switch {
	case errors.Is(cause, errCredentials):
		code = kerr.SaslAuthenticationFailed
	case errors.Is(cause, errMechanism), errors.Is(cause, errMechanismChanged):
		code, mechanism = kerr.UnsupportedSaslMechanism, ""
	}
	return &loginError{error: cause, name: code.Message, mechanism: mechanism}
}

// noteFailedLogin notes the reason for closing a connection in its client's row, if it is a failed login.
func (c *Conn) noteFailedLogin(cause error, now time.Time) {
	failed, ok := errors.AsType[*loginError](cause)
	if !ok {
		return
	}
	if !c.identified {
		c.identify()
	}
	c.client.Failed(clients.Failure{Time: now, Login: failed.name, Mechanism: failed.mechanism})
}
