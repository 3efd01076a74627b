package config

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestListeners_have_the_protocol_of_their_name_or_of_the_map(t *testing.T) {
	c, err := New(Given{Kafka: map[string]string{
		"listeners": "PLAINTEXT://:1,SSL://:2,SASL_PLAINTEXT://:3,sasl_ssl://:4", "ssl.keystore.location": "key.p12"}})
	testkit.Check(t, err)
	want := []Protocol{Plaintext, SSL, SASLPlaintext, SASLSSL}
	for i, l := range c.Listeners {
		if l.Protocol != want[i] || l.Protocol.String() != l.Name {
			t.Errorf("%s has protocol %s, want %s as both name and protocol", l.Name, l.Protocol, want[i])
		}
	}
	c, err = New(Given{Kafka: map[string]string{"listeners": "IN://:1,OUT://:2",
		"listener.security.protocol.map": "IN:PLAINTEXT,OUT:sasl_ssl", "listener.name.out.ssl.keystore.key": "key"}})
	testkit.Check(t, err)
	if in, out := c.Listeners[0].Protocol, c.Listeners[1].Protocol; in != Plaintext || out != SASLSSL {
		t.Errorf("the protocols of IN and OUT: got %s and %s, want PLAINTEXT and SASL_SSL", in, out)
	}
}
