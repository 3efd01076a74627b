package wire

import (
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// byName authenticates any client that sends "more" and then a name. A time after a slash in the name is the
// credential's expiry. "nobody" is rejected.
type byName string

func (m byName) Name() string { return string(m) }

func (m byName) Begin() sasl.Exchange { return byName("") }

func (byName) Next(token []byte, now time.Time) ([]byte, *sasl.Login, error) {
	switch name, left, _ := strings.Cut(string(token), "/"); name {
	case "more":
		return []byte("who?"), nil, nil
	case "nobody":
		return nil, nil, sasl.ClientError("nobody is nobody")
	default:
		l := &sasl.Login{Principal: auth.User(name)}
		if d, err := time.ParseDuration(left); err == nil {
			l.ExpiresAt = now.Add(d)
		}
		return []byte("hello"), l, nil
	}
}

const failureDelay = 100 * time.Millisecond

// saslTest is a server whose clients have to authenticate, and one client.
type saslTest struct {
	*client
	logins *sasl.Server
	dial   func() *client
	// handled are the requests that reached the handler, with the principal.
	handled chan string
}

// withSASL runs a test with a server whose clients authenticate with the mechanisms NAME or OTHER.
func withSASL(t *testing.T, name string, f func(t *testing.T, s *saslTest)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &saslTest{handled: make(chan string, 100), logins: &sasl.Server{
				Mechanisms: []sasl.Mechanism{byName("NAME"), byName("OTHER")}, MaxFrameBytes: 1000, FailureDelay: failureDelay,
				MaxSession: map[string]time.Duration{},
			}}
			apis := append(table(), API{Key: 17, Name: "SaslHandshake", MaxVersion: 1},
				API{Key: 36, Name: "SaslAuthenticate", MaxVersion: 2})
			server := New(Config{APIs: apis, Limits: DefaultLimits(), Handle: func(r *Request) {
				s.handled <- kmsg.NameForKey(r.Key) + " " + r.Conn.Session().Principal.String()
				if r.Key == saslHandshakeKey {
					r.Reply(errorResponse(r.Body, kerr.IllegalSaslState))
					return
				}
				respondEmpty(r)
			}})
			l := testkit.NewPipes()
			serve(t, server, Listener{Name: "CLIENTS", Net: l, SASL: s.logins})
			s.dial = func() *client { return newClient(t, l.Dial(t)) }
			s.client = s.dial()
			f(t, s)
		})
	})
}

// ask sends a request and decodes the response.
func ask[R kmsg.Response](c *client, version int16, req kmsg.Request) R {
	c.t.Helper()
	rest := c.want(c.send(version, req))
	resp := req.ResponseKind()
	resp.SetVersion(version)
	if resp.IsFlexible() && req.Key() != apiVersionsKey {
		rest = rest[1:]
	}
	testkit.Check(c.t, resp.ReadFrom(rest))
	return resp.(R)
}

func (c *client) handshake(version int16, mechanism string) *kmsg.SASLHandshakeResponse {
	c.t.Helper()
	return ask[*kmsg.SASLHandshakeResponse](c, version, &kmsg.SASLHandshakeRequest{Mechanism: mechanism})
}

func (c *client) token(token string) *kmsg.SASLAuthenticateResponse {
	c.t.Helper()
	return ask[*kmsg.SASLAuthenticateResponse](c, 2, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(token)})
}

func (c *client) login(name string) *kmsg.SASLAuthenticateResponse {
	c.t.Helper()
	if !expect.ErrorCode(c.t, "SaslHandshake", c.handshake(1, "NAME").ErrorCode, nil) {
		c.t.FailNow()
	}
	r := c.token(name)
	if !expect.ErrorCode(c.t, "SaslAuthenticate as "+name, r.ErrorCode, nil) {
		c.t.FailNow()
	}
	return r
}

// wantHandled checks which request reached the handler last, and whose it was.
func (s *saslTest) wantHandled(want string) {
	s.t.Helper()
	select {
	case got := <-s.handled:
		expect.Equal(s.t, "request that reached the handler", got, want)
	default:
		s.t.Errorf("request that reached the handler: got none, want %q", want)
	}
}

// wantRejected checks that the connection ends after the failed authentication delay, and without a response.
func (s *saslTest) wantRejected() {
	s.t.Helper()
	began := time.Now()
	s.wantClosed()
	if took := time.Since(began); took < failureDelay || took > 2*failureDelay {
		s.t.Errorf("time until the connection is closed: got %v, want %v to %v", took, failureDelay, 2*failureDelay)
	}
	expect.Equal(s.t, "failed authentications", s.logins.Failed.Load(), 1)
}

func TestSASL_only_ApiVersions_and_the_handshake_are_allowed_before_authentication(t *testing.T) {
	withSASL(t, "SASL_01 ApiVersions is allowed once", func(t *testing.T, s *saslTest) {
		s.want(s.send(2, apiVersions()))
		s.wantHandled("ApiVersions User:ANONYMOUS")
		s.send(2, apiVersions())
		s.wantRejected()
	})
	withSASL(t, "SASL_01 ApiVersions may be repeated after an unsupported version", func(t *testing.T, s *saslTest) {
		req := apiVersions()
		req.SetVersion(3)
		unknown := s.frame(req)
		binary.BigEndian.PutUint16(unknown[6:], 99)
		s.write(unknown)
		s.want(s.next)
		s.want(s.send(2, apiVersions()))
		s.login("alice")
	})
	withSASL(t, "SASL_01 any other request closes the connection", func(t *testing.T, s *saslTest) {
		s.send(1, metadata())
		s.wantRejected()
		expect.Equal(t, "requests that reached the handler", len(s.handled), 0)
	})
	withSASL(t, "SASL_01 a token without a handshake closes the connection", func(t *testing.T, s *saslTest) {
		s.send(2, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("alice")})
		s.wantRejected()
	})
	withSASL(t, "SASL_03 an unknown mechanism gets the names of the known ones", func(t *testing.T, s *saslTest) {
		began := time.Now()
		r := s.handshake(1, "GSSAPI")
		expect.ErrorCode(t, "SaslHandshake", r.ErrorCode, kerr.UnsupportedSaslMechanism)
		expect.Equal(t, "supported mechanisms", r.SupportedMechanisms, []string{"NAME", "OTHER"})
		expect.Equal(t, "response time", time.Since(began), failureDelay)
		s.wantClosed()
	})
	withSASL(t, "SASL_14 the size of a large frame closes the connection", func(t *testing.T, s *saslTest) {
		s.write(binary.BigEndian.AppendUint32(nil, 1001))
		s.wantClosed()
	})
	withSASL(t, "a slow authentication times out", func(t *testing.T, s *saslTest) {
		s.handshake(1, "NAME")
		began := time.Now()
		s.wantClosed()
		expect.Equal(t, "time until the connection is closed", time.Since(began), authenticationTimeout)
	})
	withSASL(t, "the timeout ends with the authentication", func(t *testing.T, s *saslTest) {
		s.login("alice")
		time.Sleep(2 * authenticationTimeout)
		s.want(s.send(1, metadata()))
		s.wantHandled("Metadata User:alice")
	})
}

func TestSASL_SASL_02_tokens_are_exchanged_in_requests_or_in_bare_frames(t *testing.T) {
	withSASL(t, "in requests", func(t *testing.T, s *saslTest) {
		s.handshake(1, "NAME")
		expect.Equal(t, "challenge", string(s.token("more").SASLAuthBytes), "who?")
		r := s.token("alice")
		expect.Equal(t, "final token", string(r.SASLAuthBytes), "hello")
		expect.Equal(t, "session lifetime", r.SessionLifetimeMillis, 0)

		s.want(s.send(1, metadata()))
		s.wantHandled("Metadata User:alice")
		expect.Equal(t, "successful authentications", s.logins.Succeeded.Load(), 1)
	})
	bare := func(s *saslTest, token string) {
		s.write(append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...))
	}
	withSASL(t, "bare", func(t *testing.T, s *saslTest) {
		s.handshake(0, "NAME")
		bare(s, "more")
		challenge := make([]byte, 4+len("who?"))
		_, err := io.ReadFull(s.nc, challenge)
		expect.RequireNoError(t, "reading the challenge", err)
		expect.RequireEqual(t, "challenge", string(challenge[4:]), "who?")

		bare(s, "alice")
		_, err = io.ReadFull(s.nc, make([]byte, 4+len("hello")))
		expect.RequireNoError(t, "reading the final token", err)

		s.want(s.send(1, metadata()))
		s.wantHandled("Metadata User:alice")
	})
	withSASL(t, "bare and wrong", func(t *testing.T, s *saslTest) {
		s.handshake(0, "NAME")
		bare(s, "nobody")
		s.wantRejected()
	})
	withSASL(t, "SASL_04 a failure is reported after a delay and closes the connection", func(t *testing.T, s *saslTest) {
		s.handshake(1, "NAME")
		began := time.Now()
		r := s.token("nobody")
		expect.ErrorCode(t, "SaslAuthenticate", r.ErrorCode, kerr.SaslAuthenticationFailed)
		expect.Equal(t, "error message", r.ErrorMessage, new("nobody is nobody"))
		expect.Equal(t, "response time", time.Since(began), failureDelay)
		s.wantClosed()
	})
	withSASL(t, "another request is rejected with a response of its own API", func(t *testing.T, s *saslTest) {
		s.handshake(1, "NAME")
		req := metadata()
		name := "t"
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
		r := ask[*kmsg.MetadataResponse](s.client, 1, req)
		expect.RequireEqual(t, "topics in the Metadata response", len(r.Topics), 1)
		expect.Equal(t, "topic name", r.Topics[0].Topic, &name)
		expect.ErrorCode(t, "Metadata before authentication", r.Topics[0].ErrorCode, kerr.IllegalSaslState)
		s.wantClosed()
	})
}

func TestSASL_a_session_that_expires_must_reauthenticate_as_the_same_principal(t *testing.T) {
	withSASL(t, "SASL_13 the handler rejects it if the session never expires", func(t *testing.T, s *saslTest) {
		s.login("alice")
		expect.ErrorCode(t, "second SaslHandshake", s.handshake(1, "NAME").ErrorCode, kerr.IllegalSaslState)
		s.wantHandled("SASLHandshake User:alice")
		s.want(s.send(1, metadata()))
	})
	withSASL(t, "SASL_11 the earlier expiry applies", func(t *testing.T, s *saslTest) {
		s.logins.MaxSession["NAME"] = time.Minute
		for name, want := range map[string]int64{"alice": 60_000, "alice/2m": 60_000, "alice/30s": 30_000, "alice/-1s": 0} {
			expect.Equal(t, "session lifetime of "+name, s.dial().login(name).SessionLifetimeMillis, want)
		}
	})
	withSASL(t, "SASL_11 a request after the expiry closes the connection", func(t *testing.T, s *saslTest) {
		s.login("alice/1m")
		time.Sleep(time.Minute)
		s.want(s.send(1, metadata()))
		time.Sleep(time.Minute)
		s.send(1, metadata())
		s.wantClosed()
		expect.Equal(t, "expired sessions", s.logins.Expired.Load(), 1)
	})
	withSASL(t, "SASL_12 reauthentication after the expiry succeeds", func(t *testing.T, s *saslTest) {
		s.login("alice/1m")
		time.Sleep(time.Hour / 10)
		s.login("alice/1m")
		s.want(s.send(1, metadata()))
		s.wantHandled("Metadata User:alice")
		expect.ErrorCode(t, "third SaslHandshake within a second", s.handshake(1, "NAME").ErrorCode, kerr.IllegalSaslState)
		s.want(s.send(1, metadata()))
		time.Sleep(time.Second)
		s.login("alice/1m")
	})
	withSASL(t, "SASL_12 another principal is rejected", func(t *testing.T, s *saslTest) {
		s.login("alice/1m")
		s.handshake(1, "NAME")
		r := s.token("bob")
		want := "Cannot change principals during re-authentication from User.alice: User.bob"
		expect.ErrorCode(t, "SaslAuthenticate as another principal", r.ErrorCode, kerr.SaslAuthenticationFailed)
		expect.Equal(t, "error message", r.ErrorMessage, &want)
		s.wantClosed()
	})
	withSASL(t, "SASL_12 another mechanism is rejected at its token", func(t *testing.T, s *saslTest) {
		s.login("alice/1m")
		expect.ErrorCode(t, "SaslHandshake with another mechanism", s.handshake(1, "OTHER").ErrorCode, nil)
		s.send(2, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("alice")})
		s.wantRejected()
	})
}
