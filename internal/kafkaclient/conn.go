package kafkaclient

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	franzsasl "github.com/twmb/franz-go/pkg/sasl"
)

// Conn is a connection to one broker, for one request at a time. Unlike a client it reads every answer into the same
// memory, which makes copying records much cheaper. So an answer's bytes hold only until the next request.
type Conn struct {
	nc       net.Conn
	frames   *kmsg.RequestFormatter
	maxBytes int
	// versions has the newest version of each API that the broker serves.
	versions    map[int16]int16
	correlation int32
	out, in     []byte
}

// Dial connects to a broker and logs in. maxBytes bounds an answer.
func Dial(ctx context.Context, s Settings, address, clientID string, maxBytes int) (_ *Conn, err error) {
	d, logins, err := s.access()
	if err != nil {
		return nil, err
	}
	for i := range max(len(logins), 1) {
		c := &Conn{frames: kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)), maxBytes: maxBytes}
		if c.nc, err = d.dial(ctx, "tcp", address); err != nil {
			return nil, err
		}
		if err = c.askVersions(ctx); err == nil && len(logins) > 0 {
			err = c.logIn(ctx, logins[i], address)
		}
		if err == nil {
			return c, nil
		}
		if c.Close(); !errors.Is(err, kerr.UnsupportedSaslMechanism) {
			break
		}
	}
	return nil, err
}

// Close closes the connection.
func (c *Conn) Close() { _ = c.nc.Close() }

func (c *Conn) askVersions(ctx context.Context) error {
	resp, err := new(kmsg.ApiVersionsRequest).RequestWith(ctx, c) // in version 0, which all brokers take
	if err != nil {
		return err
	}
	c.versions = map[int16]int16{}
	for _, k := range resp.ApiKeys {
		c.versions[k.ApiKey] = k.MaxVersion
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (c *Conn) logIn(ctx context.Context, m franzsasl.Mechanism, address string) error {
	begun, err := (&kmsg.SASLHandshakeRequest{Mechanism: m.Name()}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(begun.ErrorCode); err != nil {
		return err
	}
	session, token, err := m.Authenticate(ctx, address)
	for done := false; err == nil && !done; {
		var resp *kmsg.SASLAuthenticateResponse
		if resp, err = (&kmsg.SASLAuthenticateRequest{SASLAuthBytes: token}).RequestWith(ctx, c); err != nil {
			return err
		}
		if err = kerr.ErrorForCode(resp.ErrorCode); err == nil {
			done, token, err = session.Challenge(slices.Clone(resp.SASLAuthBytes))
		}
	}
	return err
}

// Request sends a request in the newest version that both sides know. After an error the connection is of no use.
func (c *Conn) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	stop := context.AfterFunc(ctx, func() { _ = c.nc.SetDeadline(time.Unix(1, 0)) })
	resp, err := c.exchange(r)
	if !stop() {
		return nil, ctx.Err()
	}
	return resp, err
}

func (c *Conn) exchange(r kmsg.Request) (kmsg.Response, error) {
	r.SetVersion(min(r.MaxVersion(), c.versions[r.Key()]))
	c.correlation++
	c.out = c.frames.AppendRequest(c.out[:0], r, c.correlation)
	if _, err := c.nc.Write(c.out); err != nil {
		return nil, err
	}
	var head [8]byte
	if _, err := io.ReadFull(c.nc, head[:]); err != nil {
		return nil, err
	}
	size := int(int32(binary.BigEndian.Uint32(head[:]))) - 4
	if size < 0 || size > c.maxBytes || int32(binary.BigEndian.Uint32(head[4:])) != c.correlation {
		return nil, fmt.Errorf("%s sends no answer of Kafka's, or one of more than %d bytes", c.nc.RemoteAddr(), c.maxBytes)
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

// Release gives up the memory of the last answer.
func (c *Conn) Release() { c.in = nil }
