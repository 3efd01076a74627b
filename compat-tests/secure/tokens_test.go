package secure

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// conversation is a connection without a client, which would hide what a broker says about a token.
type conversation struct {
	net.Conn
	said []string
}

// ask sends a request, and returns its answer; nil if there is none.
func (c *conversation) ask(req kmsg.Request) kmsg.Response {
	resp, err := testkit.Exchange(c, req)
	if _, broken := errors.AsType[*net.OpError](err); broken || errors.Is(err, io.EOF) {
		err = errors.New("closed")
	}
	if err != nil {
		c.said = append(c.said, err.Error())
		return nil
	}
	return resp
}

func (c *conversation) authenticate(message string) bool {
	resp, ok := c.ask(&kmsg.SASLAuthenticateRequest{Version: 2,
		SASLAuthBytes: []byte(message)}).(*kmsg.SASLAuthenticateResponse)
	if !ok {
		return false
	}
	said := string(resp.SASLAuthBytes)
	if resp.SessionLifetimeMillis > 0 {
		said += "for a while"
	}
	if refused := kerr.TypedErrorForCode(resp.ErrorCode); refused != nil {
		said += refused.Message
	}
	if resp.ErrorMessage != nil && *resp.ErrorMessage != "" {
		said += " " + *resp.ErrorMessage
	}
	c.said = append(c.said, said)
	return resp.ErrorCode == 0
}

// present shows a token, and lists the topics if it is good. It returns all that the broker says.
func (p *place) present(t *testing.T, b *broker, listener, token string) string {
	t.Helper()
	conn := testkit.Dial(t, b.addrs[listener])
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(patience)) // an open connection takes it
	if listener == "SASL_SSL" {
		conn = tls.Client(conn, p.tls(t, login{}))
	}
	c := &conversation{Conn: conn}
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Version, handshake.Mechanism = 1, "OAUTHBEARER"
	if c.ask(handshake) == nil || !c.authenticate("n,,\x01auth=Bearer "+token+"\x01\x01") {
		return strings.Join(c.said, "; ")
	}
	if strings.Contains(c.said[0], "{") {
		c.authenticate("\x01") // the client has read the reason
		return strings.Join(c.said, "; ")
	}
	if list, ok := c.ask(&kmsg.MetadataRequest{Version: 9}).(*kmsg.MetadataResponse); ok {
		for _, topic := range list.Topics {
			c.said = append(c.said, *topic.Topic)
		}
	}
	return strings.Join(c.said, "; ")
}

// What a broker says about a token.
const (
	// accepted is that alice, who may see one topic, is logged in for a while.
	accepted = "for a while; orders"
	refused  = `{"status":"invalid_token"}; SASL_AUTHENTICATION_FAILED {"status":"invalid_token"}`
	// over is that the login succeeds, and its session is over at once.
	over = "; closed"
)

type tokenCase struct {
	algorithm jose.SignatureAlgorithm // RS256 where empty
	claims    map[string]any
	want      string
}

// tokenCases are right and wrong tokens. Claims that aren't named are right.
func tokenCases() map[string]tokenCase {
	now := time.Now().Unix()
	type claims = map[string]any
	return map[string]tokenCase{
		"signed with RS256":          {want: accepted},
		"signed with RS512":          {algorithm: jose.RS512, want: accepted},
		"signed with PS256":          {algorithm: jose.PS256, want: accepted},
		"signed with ES256":          {algorithm: jose.ES256, want: accepted},
		"signed with a known secret": {algorithm: jose.HS256, want: refused},
		"for another audience":       {claims: claims{"aud": "others"}, want: refused},
		"for several audiences":      {claims: claims{"aud": []string{"others", "another"}}, want: accepted},
		"for no audience":            {claims: claims{"aud": nil}, want: refused},
		"of another issuer":          {claims: claims{"iss": issuer + "/"}, want: refused},
		"of no issuer":               {claims: claims{"iss": nil}, want: refused},
		"ended":                      {claims: claims{"iat": now - 600, "exp": now - 120}, want: refused},
		"ended within the skew":      {claims: claims{"iat": now - 600, "exp": now - 1}, want: over},
		"without an end":             {claims: claims{"exp": nil}, want: refused},
		"an end with a fraction":     {claims: claims{"exp": float64(now) + 600.5}, want: accepted},
		"an end that is text":        {claims: claims{"exp": fmt.Sprint(now + 600)}, want: refused},
		"begins within the skew":     {claims: claims{"nbf": now + 25}, want: accepted},
		"begins later":               {claims: claims{"nbf": now + 3600}, want: refused},
		"issued in the future":       {claims: claims{"iat": now + 120}, want: accepted},
		"without an issue time":      {claims: claims{"iat": nil}, want: refused},
		"without a user":             {claims: claims{"sub": nil}, want: refused},
		"the user is a blank":        {claims: claims{"sub": " "}, want: refused},
		"blanks around the user":     {claims: claims{"sub": " alice "}, want: accepted},
		"the user is a number":       {claims: claims{"sub": 5}, want: refused},
		"without a scope":            {claims: claims{"scope": nil}, want: accepted},
		"an empty scope":             {claims: claims{"scope": ""}, want: refused},
		"two equal scopes in a text": {claims: claims{"scope": "a a"}, want: accepted},
		"a list of scopes":           {claims: claims{"scope": []string{"a", "b"}}, want: accepted},
		"two equal scopes":           {claims: claims{"scope": []string{"a", "a "}}, want: refused},
		"a scope that is a number":   {claims: claims{"scope": 5}, want: accepted},
	}
}

// tokens presents right and wrong tokens of OAUTHBEARER.
func (p *place) tokens(t *testing.T, brokers []*broker) {
	for name, c := range tokenCases() {
		token := p.provider.token(t, "rsa", cmp.Or(c.algorithm, jose.RS256), c.claims)
		ours := p.present(t, brokers[0], "SASL_PLAINTEXT", token)
		if ours != c.want {
			t.Errorf("%s: %q, want %q", name, ours, c.want)
		}
		for _, b := range brokers[1:] {
			if theirs := p.present(t, b, "SASL_PLAINTEXT", token); theirs != ours {
				t.Errorf("%s: %q, and at %s: %q", name, ours, b.name, theirs)
			}
		}
	}
}

// newKeys has the provider change its keys while the brokers run.
func (p *place) newKeys(t *testing.T, brokers []*broker) {
	p.provider.add(t, "next")
	p.provider.serve(t, "next")
	old, next := p.provider.token(t, "rsa", jose.RS256, nil), p.provider.token(t, "next", jose.RS256, nil)
	for _, b := range brokers {
		if said := p.present(t, b, "SASL_SSL", old); said != accepted {
			t.Errorf("%s knows the old key: %q", b.name, said)
		}
		// A login doesn't wait for the provider: that with a new key fails, and soon another one succeeds.
		if said := p.present(t, b, "SASL_SSL", next); said != refused {
			t.Errorf("%s knows the new key already: %q", b.name, said)
		}
		until(t, b.name+" has the new key", func() error {
			if said := p.present(t, b, "SASL_SSL", next); said != accepted {
				return errors.New(said)
			}
			return nil
		})
		if said := p.present(t, b, "SASL_SSL", old); said != refused {
			t.Errorf("%s believes a key that is gone: %q", b.name, said)
		}
	}
}
