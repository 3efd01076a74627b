package broker

import (
	"crypto/tls"
	"net"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMetadata_of_a_TLS_listener_has_a_host_that_the_certificate_covers(t *testing.T) {
	for _, c := range []struct {
		name, advertised, want string
		certificate            []string
	}{
		{"only a name", "", "localhost", []string{"localhost"}},
		{"the address too", "", "127.0.0.1", []string{"localhost", "127.0.0.1"}},
		{"a configured address", "SSL://127.0.0.1:1", "127.0.0.1", []string{"localhost"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			store, authority := pemStore(t, c.certificate...)
			b, _ := started(t, map[string]string{"kafka:listeners": "SSL://127.0.0.1:0", "kafka:ssl.keystore.type": "PEM",
				"kafka:ssl.keystore.location": store, "kafka:advertised.listeners": c.advertised})
			_, port, _ := net.SplitHostPort(b.Addrs()[0])
			if c.advertised != "" {
				port = "1"
			}

			conn := tls.Client(testkit.Dial(t, b.Addrs()[0]), trusting(t, authority)) // it asks for localhost
			response, err := testkit.Exchange(conn, kmsg.NewPtrMetadataRequest())
			testkit.Check(t, err)
			broker := response.(*kmsg.MetadataResponse).Brokers[0]
			expect.Equal(t, "the advertised address", broker.Host+":"+strconv.Itoa(int(broker.Port)), c.want+":"+port)
		})
	}
}
