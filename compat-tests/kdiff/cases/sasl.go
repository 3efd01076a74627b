package cases

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	scramclient "github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

func handshake(mechanism string) *kmsg.SASLHandshakeRequest {
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Mechanism = mechanism
	return req
}

func saslToken(token string) *kmsg.SASLAuthenticateRequest {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.SASLAuthBytes = []byte(token)
	return req
}

// mechanisms compares the listener's mechanisms without their order.
var mechanisms = diff.Unordered("SupportedMechanisms")

// saslAuthentication covers SASL: the requests allowed before authentication, valid and invalid tokens, and the
// requests after it.
func saslAuthentication(l *diff.List) {
	const alice = "\x00alice\x00alice-secret"
	for name, token := range map[string]string{
		"right": alice, "as_herself": "alice" + alice, "as_another": "bob" + alice, "wrong": "\x00alice\x00secret",
		"unknown_user": "\x00nobody\x00alice-secret", "no_user": "\x00\x00alice-secret", "no_password": "\x00alice\x00",
		"two_parts": "alice\x00alice-secret", "four_parts": alice + "\x00", "nothing": "",
	} {
		l.EachSecure("SASL/plain/"+name, "SASL-04 SASL-05", diff.Range(0, 2), func(t *diff.T, v int16) {
			c := t.DialSASL()
			diff.Do(c, "handshake", 1, handshake("PLAIN"), mechanisms)
			if r := diff.Do(c, "token", v, saslToken(token)); r.ErrorCode != 0 {
				c.Closed("after the failure")
				return
			}
			diff.Do(c, "coordinator", 0, kit.FindCoordinator(0, t.Name("g")))
		})
		l.AddSecure("SASL/plain_bare/"+name, "SASL-02", func(t *diff.T) {
			c := t.DialSASL()
			diff.Do(c, "handshake", 0, handshake("PLAIN"), mechanisms)
			c.SendFrame([]byte(token))
			c.Frame("after the token")
		})
	}
	scramAuthentication(l)
	beforeAuthentication(l)
	l.EachSecure("SASL/after_the_login", "SASL-13", diff.Range(0, 1), func(t *diff.T, v int16) {
		c := t.DialSASL()
		diff.Do(c, "handshake", 1, handshake("PLAIN"), mechanisms)
		diff.Do(c, "token", 1, saslToken(alice))
		diff.Do(c, "handshake again", v, handshake("PLAIN"), mechanisms)
		diff.Do(c, "token again", v, saslToken(alice))
		diff.Do(c, "versions again", 3, versionsRequest())
	})
	l.EachSecure("SASL/without_SASL", "SASL-13", diff.Range(0, 1), func(t *diff.T, v int16) {
		c := t.Dial()
		diff.Do(c, "handshake", v, handshake("PLAIN"), mechanisms)
		diff.Do(c, "token", v, saslToken(alice))
	})
}

func versionsRequest() *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "kdiff", "1"
	return req
}

func scramAuthentication(l *diff.List) {
	for name, user := range map[string]scramclient.Auth{
		"right": {User: "alice", Pass: "alice-secret"}, "wrong": {User: "alice", Pass: "secret"},
		"token_that_is_none": {User: "alice", Pass: "alice-secret", IsToken: true},
		"unknown_user":       {User: "nobody", Pass: "alice-secret"},
	} {
		l.AddSecure("SASL/scram/"+name, "SASL-06 SASL-07", func(t *diff.T) {
			created := kit.NewUser(t, "scram") // so that the test's set-up needs no users of its own
			// Kafka's broker learns of a new user a moment after the controller has responded. Dial waits for that.
			created.Dial().Close()
			if user.User == "alice" {
				user.User = created.Name
			}
			if user.Pass == "alice-secret" {
				user.Pass = created.Name + "-secret"
			}
			mechanism := user.AsSha256Mechanism()
			c := t.DialSASL()
			diff.Do(c, "handshake", 1, handshake(mechanism.Name()), mechanisms)
			session, token, err := mechanism.Authenticate(context.Background(), "")
			for n, done := 1, false; err == nil && !done; n++ {
				r := diff.Do(c, "token", 2, saslToken(string(token)), diff.Ignore("it has a random number", "SASLAuthBytes"))
				if r.ErrorCode != 0 {
					c.Closed("after the failure")
					return
				}
				done, token, err = session.Challenge(r.SASLAuthBytes)
			}
			t.Note("the client's error", err)
			diff.Do(c, "coordinator", 0, kit.FindCoordinator(0, t.Name("g")))
		})
	}
}

func beforeAuthentication(l *diff.List) {
	l.AddSecure("SASL/before/versions_twice", "SASL-01", func(t *diff.T) {
		c := t.DialSASL()
		diff.Do(c, "first", 3, versionsRequest())
		diff.Try(c, "second", 3, versionsRequest())
	})
	l.AddSecure("SASL/before/versions_unknown", "SASL-01 AV-01", func(t *diff.T) {
		c := t.DialSASL()
		c.SendHead(18, 99, true)
		c.Frame("unknown version")
		diff.Do(c, "known version", 3, versionsRequest())
		diff.Do(c, "handshake", 1, handshake("PLAIN"), mechanisms)
	})
	l.AddSecure("SASL/before/metadata", "SASL-01",
		func(t *diff.T) { diff.Try(t.DialSASL(), "metadata", 9, kit.Metadata()) })
	l.AddSecure("SASL/before/token", "SASL-01", func(t *diff.T) { diff.Try(t.DialSASL(), "token", 2, saslToken("x")) })
	l.AddSecure("SASL/before/unknown_mechanism", "SASL-03 SASL-15", func(t *diff.T) {
		c := t.DialSASL()
		diff.Do(c, "handshake", 1, handshake("GSSAPI"), mechanisms)
		c.Closed("after it")
	})
	l.AddSecure("SASL/before/large_frame", "SASL-14", func(t *diff.T) {
		c := t.DialSASL()
		c.SendRaw(binary.BigEndian.AppendUint32(nil, 524289))
		c.Closed("after its length")
	})
	l.AddSecure("SASL/before/nothing", "SASL-01", func(t *diff.T) { t.DialSASL().Silent("a second", time.Second) })
	between := func(name string, send func(t *diff.T, c *diff.Conn)) {
		l.AddSecure("SASL/between/"+name, "SASL-01", func(t *diff.T) {
			c := t.DialSASL()
			diff.Do(c, "handshake", 1, handshake("PLAIN"), mechanisms)
			send(t, c)
			c.Closed("after it")
		})
	}
	between("metadata", func(t *diff.T, c *diff.Conn) { diff.Do(c, "metadata", 9, kit.Metadata(t.Name("t"))) })
	between("versions", func(_ *diff.T, c *diff.Conn) { diff.Do(c, "versions", 3, versionsRequest()) })
	between("handshake", func(_ *diff.T, c *diff.Conn) { diff.Do(c, "handshake", 1, handshake("PLAIN"), mechanisms) })
	between("coordinator", func(t *diff.T,
		c *diff.Conn) {
		diff.Do(c, "coordinator", 4, kit.FindCoordinator(0, t.Name("g")))
	})
	between("commit", func(t *diff.T, c *diff.Conn) {
		req := kmsg.NewPtrDeleteGroupsRequest()
		req.Groups = []string{t.Name("g")}
		diff.Do(c, "delete groups", 2, req)
	})
}
