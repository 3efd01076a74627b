package listen

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// resolverFunc resolves a name to one address.
type resolverFunc func(ctx context.Context, host string) (string, error)

func (f resolverFunc) LookupIPAddr(ctx context.Context, host string) ([]net.IPAddr, error) {
	address, err := f(ctx, host)
	if err != nil {
		return nil, err
	}
	return []net.IPAddr{{IP: net.ParseIP(address)}}, nil
}

var errNoSuchHost = &net.DNSError{IsNotFound: true}

// withCertificate makes e's listeners cover these hosts, and returns a function that counts the warnings so far.
func withCertificate(e *Endpoints, hosts string) (warnings func() int) {
	resolver := resolverFunc(func(_ context.Context, host string) (string, error) {
		if address, ok := map[string]string{"a.test": "10.0.0.1", "b.test": "10.0.0.1", "proxy.test": "10.0.0.9"}[host]; ok {
			return address, nil
		}
		return "", errNoSuchHost
	})
	var log testkit.Output
	e.UseCertificates(func(_, host string) bool { return slices.Contains(strings.Fields(hosts), host) }, resolver,
		slog.New(slog.NewTextHandler(&log, nil)))
	return func() int { return strings.Count(log.String(), "--advertise") }
}

func TestEndpoints_a_name_replaces_an_automatic_address_that_the_certificate_lacks(t *testing.T) {
	for _, c := range []struct {
		name, listen, local, serverName, certificate, want string
	}{
		{"the address is covered", ":9093", "10.0.0.1", "a.test", "a.test 10.0.0.1", "10.0.0.1"},
		{"the client's name", ":9093", "10.0.0.1", "a.test", "a.test", "a.test"},
		{"the client's name comes first", "b.test:9093", "10.0.0.1", "a.test", "a.test b.test", "a.test"},
		{"the client's name isn't covered", "b.test:9093", "10.0.0.1", "a.test", "b.test", "b.test"},
		{"the client's name is a proxy's", ":9093", "10.0.0.1", "proxy.test", "proxy.test", "10.0.0.1"},
		{"the client's name is unknown", ":9093", "10.0.0.1", "c.test", "c.test", "10.0.0.1"},
		{"the client's name is localhost", "127.0.0.1:9093", "127.0.0.1", "localhost", "localhost", "localhost"},
		{"the listener's name", "b.test:0", "10.0.0.1", "", "b.test", "b.test"},
		{"a name at another port", "10.0.0.1:9093 b.test:9094", "10.0.0.1", "", "b.test", "10.0.0.1"},
		{"no name", ":9093", "10.0.0.1", "", "a.test localhost", "10.0.0.1"},
		{"localhost", "localhost:9093", "127.0.0.1", "", "localhost", "localhost"},
		{"all interfaces", "0.0.0.0:9093", "127.0.0.1", "", "localhost", "localhost"},
		{"both loopback addresses", "127.0.0.1:9093 [::1]:9093", "127.0.0.1", "", "localhost", "localhost"},
		{"only IPv4 loopback", "127.0.0.1:9093", "127.0.0.1", "", "localhost", "127.0.0.1"},
		{"only IPv6 loopback", "[::1]:9093", "::1", "", "localhost", "::1"},
		{"another listener has IPv6", "0.0.0.0:9094", "127.0.0.1", "", "localhost", "127.0.0.1"},
		{"another loopback address", ":9093", "127.0.0.2", "", "localhost", "127.0.0.2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := NewEndpoints(&config.Config{Listeners: []config.Listener{
				{Name: "SSL", Addresses: strings.Fields(c.listen)}, {Name: "OTHER", Addresses: []string{"[::]:9094"}},
			}}, nil)
			warnings := withCertificate(e, c.certificate)
			_, port, _ := net.SplitHostPort(strings.Fields(c.listen)[0])
			local := tcp(net.JoinHostPort(c.local, port))
			for range 2 {
				expect.Equal(t, "the advertised host", e.certifiedHost("SSL", c.local, c.serverName, local), c.want)
			}

			want := 1
			if slices.Contains(strings.Fields(c.certificate), c.want) {
				want = 0
			}
			expect.Equal(t, "the number of warnings", warnings(), want)
		})
	}
}

func TestEndpoints_no_name_replaces_the_address_of_a_published_port(t *testing.T) {
	e := NewEndpoints(&config.Config{Listeners: []config.Listener{{Name: "SSL", Addresses: []string{":9093"}}}}, nil)
	withCertificate(e, "a.test")
	for _, published := range []string{"localhost", "192.0.2.1"} {
		expect.Equal(t, "the advertised host", e.certifiedHost("SSL", published, "a.test", tcp("10.0.0.1:9093")), published)
	}
}

func TestEndpoints_a_cluster_warns_about_a_registered_address_that_the_certificate_lacks(t *testing.T) {
	self := &metadata.BrokerInfo{Endpoints: []metadata.Endpoint{{Listener: "A", Host: "10.0.0.1"}}}
	wildcard := config.Listener{Name: "A", Protocol: config.SSL}
	for _, c := range []struct {
		name, certificate string
		listener          config.Listener
		brokers, want     int
	}{
		{"only names", "a.test", wildcard, 3, 1},
		{"the address", "10.0.0.1", wildcard, 3, 0},
		{"a single broker", "a.test", wildcard, 1, 0},
		{"plaintext", "a.test", config.Listener{Name: "A"}, 3, 0},
		{"--advertise", "a.test", config.Listener{Name: "A", Protocol: config.SSL, AdvertisedHost: "10.0.0.1"}, 3, 0},
	} {
		cfg := &config.Config{Listeners: []config.Listener{c.listener}, Cluster: &config.Cluster{BootstrapExpect: c.brokers}}
		e := NewEndpoints(cfg, func() bool { return false })
		warnings := withCertificate(e, c.certificate)
		e.CheckCertificates(cfg, self)
		expect.Equal(t, "the number of warnings with "+c.name, warnings(), c.want)
	}
}

var brokerAddress = netip.MustParseAddr("10.0.0.1")

func TestNameCache_follows_changes_but_not_outages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failure error
		lookups := 0
		cache := newNameCache(resolverFunc(func(context.Context, string) (string, error) {
			lookups++
			return brokerAddress.String(), failure
		}))
		for _, step := range []struct {
			name        string
			after       time.Duration
			failure     error
			want        bool
			wantLookups int
		}{
			{"no record yet", 0, errNoSuchHost, false, 1},
			{"right afterwards", 0, nil, false, 1},
			{"the record has appeared", missingNameLifetime, nil, true, 2},
			{"within its lifetime", foundNameLifetime - time.Second, errNoSuchHost, true, 2},
			{"an outage", time.Second, &net.DNSError{IsTimeout: true}, true, 3},
			{"the record is gone", foundNameLifetime, errNoSuchHost, false, 4},
		} {
			time.Sleep(step.after)
			failure = step.failure
			expect.Equal(t, step.name+": whether the name resolves", cache.resolvesTo("a.test", brokerAddress), step.want)
			expect.Equal(t, step.name+": the number of lookups", lookups, step.wantLookups)
		}
	})
}

func TestNameCache_limits_the_number_and_duration_of_lookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lookups atomic.Int32
		cache := newNameCache(resolverFunc(func(ctx context.Context, _ string) (string, error) {
			lookups.Add(1)
			<-ctx.Done()
			return "", ctx.Err()
		}))
		start := time.Now()
		var callers sync.WaitGroup
		for i := range 4 * maxNameLookups { // two callers for each name
			callers.Go(func() { cache.resolvesTo(fmt.Sprint(i/2, ".test"), brokerAddress) })
		}
		callers.Wait()
		expect.Equal(t, "the number of lookups", lookups.Load(), maxNameLookups)
		expect.Equal(t, "the longest wait", time.Since(start), nameLookupTimeout)
	})
}

func TestNameCache_limits_the_number_of_names(t *testing.T) {
	cache := newNameCache(resolverFunc(func(_ context.Context, host string) (string, error) {
		if host != "a.test" {
			return "", errNoSuchHost
		}
		return brokerAddress.String(), nil
	}))
	for i := range 2 * maxCachedNames {
		cache.resolvesTo(fmt.Sprint(i, ".test"), brokerAddress)
	}
	expect.Equal(t, "whether a further name resolves", cache.resolvesTo("a.test", brokerAddress), true)
	expect.Equal(t, "the number of cached names", len(cache.names), maxCachedNames)
}
