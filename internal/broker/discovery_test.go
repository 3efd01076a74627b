package broker

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestDiscovery_advertises_no_loopback_address_to_other_machines(t *testing.T) {
	testkit.NeedUDP(t)
	names := &serviceNames{pods: map[string]string{}}
	names.set("own", "127.0.1.1")
	names.set("remote", "192.0.2.1")
	sockets := testkit.Must(gossip.Listen(t.Context(), "127.0.0.1:0"))
	defer sockets.Close()

	const own, remote, routed = "own.kbroker.test", "remote.kbroker.test", ""
	for name, c := range map[string]struct {
		advertise, gossip string
		join              []string
		want              string
	}{
		"a seed on another machine":   {own, ":7946", []string{own + ":7946", remote + ":7946"}, routed},
		"a seed that doesn't resolve": {own, "0.0.0.0:7946", []string{"later.invalid:7946"}, routed},
		"no seeds":                    {own, ":7946", nil, routed},
		"only local seeds":            {own, ":7946", []string{own + ":7946", "127.0.0.1:7947"}, "127.0.1.1"},
		"gossip on loopback":          {own, "127.0.1.1:7946", nil, "127.0.1.1"},
		"a loopback address":          {"127.0.0.5", ":7946", nil, "127.0.0.5"},
		"a name with another address": {remote, ":7946", nil, "192.0.2.1"},
	} {
		d := gossipDiscovery{log: nopLog(), resolver: names, sockets: sockets, internalPort: 9093,
			cfg: &config.Cluster{Advertise: c.advertise, Gossip: c.gossip, Internal: ":9093", Join: c.join}}
		testkit.Check(t, d.findAddresses(t.Context()))
		if c.want == routed {
			c.want = listen.OwnAddress(t.Context(), c.join).String()
		}
		expect.Equal(t, "the gossip address with "+name, d.gossipAddress.Addr().String(), c.want)
		expect.Equal(t, "the internal address with "+name, d.internalAddress, c.advertise+":9093")
	}
}
