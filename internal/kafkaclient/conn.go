package kafkaclient

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	franzsasl "github.com/twmb/franz-go/pkg/sasl"
)

// ErrUnsupportedAPI reports that a broker does not advertise the API of a request. Nothing was sent.
var ErrUnsupportedAPI = errors.New("the broker does not support the request")

// LoginError reports that a broker has rejected a SASL mechanism or the credentials.
type LoginError struct {
	// Code is the *kerr.Error of the response.
	Code error
	// Reason has the details of the response.
	Reason string
}

func (e *LoginError) Error() string { return e.Code.Error() }
func (e *LoginError) Unwrap() error { return e.Code }

// Conn is a connection to one broker. Unlike a kgo.Client it reads every response into the same buffer, which makes
// copying records much cheaper; a response's bytes are valid only until the next one is read.
//
// Use either Request, or Send and Receive to pipeline requests: one goroutine may send while another receives.
type Conn struct {
	nc       net.Conn
	frames   *kmsg.RequestFormatter
	maxBytes int
	// versions holds the highest usable version of each API.
	versions map[int16]int16
	// renewAt is a time shortly before the SASL session expires, or zero if the session never expires.
	renewAt time.Time
	// sent is the correlation ID of the latest request, and received is that of the latest response.
	sent, received int32
	out, in        []byte
}

// Dial connects to a broker and authenticates. maxBytes limits the size of a response.
func Dial(ctx context.Context, s Settings, address, clientID string, maxBytes int) (_ *Conn, err error) {
	d, mechanisms, err := s.dialerAndMechanisms()
	if err != nil {
		return nil, err
	}
	for i := range max(len(mechanisms), 1) {
		c := &Conn{frames: kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)), maxBytes: maxBytes,
			versions: map[int16]int16{int16(kmsg.ApiVersions): 0}}
		if c.nc, err = d.dial(ctx, "tcp", address); err != nil {
			return nil, err
		}
		err = c.requestVersions(ctx)
		if err == nil && len(mechanisms) > 0 {
			err = c.authenticate(ctx, mechanisms[i], address)
		}
		if err == nil {
			return c, nil
		}
		c.Close()
		if !errors.Is(err, kerr.UnsupportedSaslMechanism) {
			break
		}
	}
	return nil, err
}

// Close closes the connection, which interrupts Send and Receive.
func (c *Conn) Close() { _ = c.nc.Close() }

// Detach returns the authenticated connection, for another client to continue on it. c must not be used afterward.
func (c *Conn) Detach() net.Conn { return c.nc }

// Expiring reports whether the broker will soon end the SASL session (KIP-368), so that a new connection is needed.
func (c *Conn) Expiring() bool { return !c.renewAt.IsZero() && time.Now().After(c.renewAt) }

// LimitVersion sets the maximum request version for an API.
func (c *Conn) LimitVersion(key kmsg.Key, version int16) {
	if highest, ok := c.versions[int16(key)]; ok {
		c.versions[int16(key)] = min(highest, version)
	}
}

func (c *Conn) requestVersions(ctx context.Context) error {
	resp, err := new(kmsg.ApiVersionsRequest).RequestWith(ctx, c) // version 0, which every broker supports
	if err != nil {
		return err
	}
	for _, k := range resp.ApiKeys {
		c.versions[k.ApiKey] = k.MaxVersion
	}
	c.LimitVersion(kmsg.ApiVersions, 0)
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (c *Conn) authenticate(ctx context.Context, m franzsasl.Mechanism, address string) error {
	handshake, err := (&kmsg.SASLHandshakeRequest{Mechanism: m.Name()}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(handshake.ErrorCode); err != nil {
		return &LoginError{Code: err, Reason: fmt.Sprintf("the broker doesn't support the SASL mechanism %s. Set "+
			"sasl.mechanism to one of: %s", m.Name(), strings.Join(handshake.SupportedMechanisms, ", "))}
	}
	session, token, err := m.Authenticate(ctx, address)
	for done := false; err == nil && !done; {
		var resp *kmsg.SASLAuthenticateResponse
		if resp, err = (&kmsg.SASLAuthenticateRequest{SASLAuthBytes: token}).RequestWith(ctx, c); err != nil {
			return err
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return &LoginError{Code: err, Reason: *cmp.Or(resp.ErrorMessage, new(err.Error()))}
		}
		if lifetime := time.Duration(resp.SessionLifetimeMillis) * time.Millisecond; lifetime > 0 {
			c.renewAt = time.Now().Add(lifetime - lifetime/4)
		}
		done, token, err = session.Challenge(slices.Clone(resp.SASLAuthBytes))
	}
	return err
}

// Request sends a request and returns its response. After an error the connection must be closed.
func (c *Conn) Request(ctx context.Context, r kmsg.Request) (resp kmsg.Response, err error) {
	stop := context.AfterFunc(ctx, func() { _ = c.nc.SetDeadline(time.Unix(1, 0)) })
	if err = c.Send(r); err == nil {
		resp, err = c.Receive(r)
	}
	if !stop() {
		return nil, ctx.Err()
	}
	return resp, err
}

// Send writes a request in the highest version that both sides support.
func (c *Conn) Send(r kmsg.Request) error {
	highest, ok := c.versions[r.Key()]
	if !ok {
		return fmt.Errorf("%w %s", ErrUnsupportedAPI, kmsg.NameForKey(r.Key()))
	}
	r.SetVersion(min(r.MaxVersion(), highest))
	if c.out = c.frames.AppendRequest(c.out[:0], r, c.sent+1); c.out == nil {
		return fmt.Errorf("cannot encode a %s request: it has a string of more than 32767 bytes", kmsg.NameForKey(r.Key()))
	}
	c.sent++
	_, err := c.nc.Write(c.out)
	return err
}

// Receive reads the response to r, which must be the oldest in-flight request.
func (c *Conn) Receive(r kmsg.Request) (kmsg.Response, error) {
	var head [8]byte
	if _, err := io.ReadFull(c.nc, head[:]); err != nil {
		return nil, err
	}
	c.received++
	size := int(int32(binary.BigEndian.Uint32(head[:]))) - 4
	if size < 0 || size > c.maxBytes || int32(binary.BigEndian.Uint32(head[4:])) != c.received {
		return nil, fmt.Errorf("the response from %s is not a valid Kafka response, or is larger than %d bytes",
			c.nc.RemoteAddr(), c.maxBytes)
	}
	c.in = slices.Grow(c.in[:0], size)[:size]
	if _, err := io.ReadFull(c.nc, c.in); err != nil {
		return nil, err
	}
	resp, body := r.ResponseKind(), kbin.Reader{Src: c.in}
	if r.IsFlexible() {
		kmsg.SkipTags(&body)
	}
	return resp, resp.ReadFrom(body.Src)
}

// Release frees the buffer of the latest response.
func (c *Conn) Release() { c.in = nil }
