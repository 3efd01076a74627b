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
	if r := c.handshake(1, "NAME"); r.ErrorCode != 0 {
		c.t.Fatalf("handshake: %v", kerr.ErrorForCode(r.ErrorCode))
	}
	r := c.token(name)
	if r.ErrorCode != 0 {
		c.t.Fatalf("login: %v", kerr.ErrorForCode(r.ErrorCode))
	}
	return r
}

// wantHandled checks which request reached the handler last, and whose it was.
func (s *saslTest) wantHandled(want string) {
	s.t.Helper()
	select {
	case got := <-s.handled:
		if got != want {
			s.t.Errorf("handled %s, want %s", got, want)
		}
	default:
		s.t.Errorf("nothing was handled, want %s", want)
	}
}

// wantRejected checks that the connection ends after the failed authentication delay, and without a response.
func (s *saslTest) wantRejected() {
	s.t.Helper()
	began := time.Now()
	s.wantClosed()
	if took := time.Since(began); took < failureDelay || took > 2*failureDelay {
		s.t.Errorf("closed after %v", took)
	}
	if n := s.logins.Failed.Load(); n != 1 {
		s.t.Errorf("%d failures counted", n)
	}
}

func TestSASL_before_authentication(t *testing.T) {
	withSASL(t, "SASL_01 versions may be asked for, once", func(t *testing.T, s *saslTest) {
		s.want(s.send(2, apiVersions()))
		s.wantHandled("ApiVersions User:ANONYMOUS")
		s.send(2, apiVersions())
		s.wantRejected()
	})
	withSASL(t, "SASL_01 and again where the version is unknown", func(t *testing.T, s *saslTest) {
		req := apiVersions()
		req.SetVersion(3)
		unknown := s.frame(req)
		binary.BigEndian.PutUint16(unknown[6:], 99)
		s.write(unknown)
		s.want(s.next)
		s.want(s.send(2, apiVersions()))
		s.login("alice")
	})
	withSASL(t, "SASL_01 anything else ends the connection", func(t *testing.T, s *saslTest) {
		s.send(1, metadata())
		s.wantRejected()
		if len(s.handled) > 0 {
			t.Error("the handler saw it")
		}
	})
	withSASL(t, "SASL_01 a token without a handshake, too", func(t *testing.T, s *saslTest) {
		s.send(2, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("alice")})
		s.wantRejected()
	})
	withSASL(t, "SASL_03 an unknown mechanism gets the names of the known ones", func(t *testing.T, s *saslTest) {
		began := time.Now()
		r := s.handshake(1, "GSSAPI")
		if r.ErrorCode != kerr.UnsupportedSaslMechanism.Code || strings.Join(r.SupportedMechanisms, " ") != "NAME OTHER" {
			t.Errorf("%+v", r)
		}
		if took := time.Since(began); took != failureDelay {
			t.Errorf("answered after %v", took)
		}
		s.wantClosed()
	})
	withSASL(t, "SASL_14 a large frame ends it when its length is known", func(t *testing.T, s *saslTest) {
		s.write(binary.BigEndian.AppendUint32(nil, 1001))
		s.wantClosed()
	})
	withSASL(t, "a client that takes its time is shut out", func(t *testing.T, s *saslTest) {
		s.handshake(1, "NAME")
		began := time.Now()
		s.wantClosed()
		if took := time.Since(began); took != authenticationTimeout {
			t.Errorf("closed after %v", took)
		}
	})
	withSASL(t, "after it nobody is in a hurry", func(t *testing.T, s *saslTest) {
		s.login("alice")
		time.Sleep(2 * authenticationTimeout)
		s.want(s.send(1, metadata()))
		s.wantHandled("Metadata User:alice")
	})
}

func TestSASL_SASL_02_tokens(t *testing.T) {
	withSASL(t, "in requests", func(t *testing.T, s *saslTest) {
		s.handshake(1, "NAME")
		if r := s.token("more"); string(r.SASLAuthBytes) != "who?" {
			t.Errorf("%+v", r)
		}
		if r := s.token("alice"); string(r.SASLAuthBytes) != "hello" || r.SessionLifetimeMillis != 0 {
			t.Errorf("%+v", r)
		}
		s.want(s.send(1, metadata()))
		s.wantHandled("Metadata User:alice")
		if n := s.logins.Succeeded.Load(); n != 1 {
			t.Errorf("%d logins counted", n)
		}
	})
	bare := func(s *saslTest, token string) {
		s.write(append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...))
	}
	withSASL(t, "bare", func(t *testing.T, s *saslTest) {
		s.handshake(0, "NAME")
		for token, want := range map[string]string{"more": "who?"} {
			bare(s, token)
			got := make([]byte, 4+len(want))
			if _, err := io.ReadFull(s.nc, got); err != nil || string(got[4:]) != want {
				t.Fatalf("%q, %v", got, err)
			}
		}
		bare(s, "alice")
		if _, err := io.ReadFull(s.nc, make([]byte, 4+len("hello"))); err != nil {
			t.Fatal(err)
		}
		s.want(s.send(1, metadata()))
		s.wantHandled("Metadata User:alice")
	})
	withSASL(t, "bare and wrong", func(t *testing.T, s *saslTest) {
		s.handshake(0, "NAME")
		bare(s, "nobody")
		s.wantRejected()
	})
	withSASL(t, "SASL_04 a failure is told late, then the connection ends", func(t *testing.T, s *saslTest) {
		s.handshake(1, "NAME")
		began := time.Now()
		r := s.token("nobody")
		if r.ErrorCode != kerr.SaslAuthenticationFailed.Code || *r.ErrorMessage != "nobody is nobody" {
			t.Errorf("%+v", r)
		}
		if took := time.Since(began); took != failureDelay {
			t.Errorf("answered after %v", took)
		}
		s.wantClosed()
	})
	withSASL(t, "another request is refused in its own form", func(t *testing.T, s *saslTest) {
		s.handshake(1, "NAME")
		req := metadata()
		name := "t"
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
		r := ask[*kmsg.MetadataResponse](s.client, 1, req)
		if len(r.Topics) != 1 || *r.Topics[0].Topic != "t" || r.Topics[0].ErrorCode != kerr.IllegalSaslState.Code {
			t.Errorf("%+v", r)
		}
		s.wantClosed()
	})
}

func TestSASL_reauthentication(t *testing.T) {
	withSASL(t, "SASL_13 without an end the handler refuses it", func(t *testing.T, s *saslTest) {
		s.login("alice")
		if r := s.handshake(1, "NAME"); r.ErrorCode != kerr.IllegalSaslState.Code {
			t.Errorf("%+v", r)
		}
		s.wantHandled("SASLHandshake User:alice")
		s.want(s.send(1, metadata()))
	})
	withSASL(t, "SASL_11 the earlier end counts", func(t *testing.T, s *saslTest) {
		s.logins.MaxSession["NAME"] = time.Minute
		for name, want := range map[string]int64{"alice": 60_000, "alice/2m": 60_000, "alice/30s": 30_000, "alice/-1s": 0} {
			if r := s.dial().login(name); r.SessionLifetimeMillis != want {
				t.Errorf("%s: %d ms, want %d", name, r.SessionLifetimeMillis, want)
			}
		}
	})
	withSASL(t, "SASL_11 then requests end the connection", func(t *testing.T, s *saslTest) {
		s.login("alice/1m")
		time.Sleep(time.Minute)
		s.want(s.send(1, metadata()))
		time.Sleep(time.Minute)
		s.send(1, metadata())
		s.wantClosed()
		if n := s.logins.Expired.Load(); n != 1 {
			t.Errorf("%d counted", n)
		}
	})
	withSASL(t, "SASL_12 and a new login doesn't", func(t *testing.T, s *saslTest) {
		s.login("alice/1m")
		time.Sleep(time.Hour / 10)
		s.login("alice/1m")
		s.want(s.send(1, metadata()))
		s.wantHandled("Metadata User:alice")
		if r := s.handshake(1, "NAME"); r.ErrorCode != kerr.IllegalSaslState.Code {
			t.Errorf("a third login within a second: %+v", r)
		}
		s.want(s.send(1, metadata()))
		time.Sleep(time.Second)
		s.login("alice/1m")
	})
	withSASL(t, "SASL_12 as somebody else it fails", func(t *testing.T, s *saslTest) {
		s.login("alice/1m")
		s.handshake(1, "NAME")
		r := s.token("bob")
		want := "Cannot change principals during re-authentication from User.alice: User.bob"
		if r.ErrorCode != kerr.SaslAuthenticationFailed.Code || *r.ErrorMessage != want {
			t.Errorf("%+v", r)
		}
		s.wantClosed()
	})
	withSASL(t, "SASL_12 by another mechanism it fails at the token", func(t *testing.T, s *saslTest) {
		s.login("alice/1m")
		if r := s.handshake(1, "OTHER"); r.ErrorCode != 0 {
			t.Errorf("%+v", r)
		}
		s.send(2, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("alice")})
		s.wantRejected()
	})
}
