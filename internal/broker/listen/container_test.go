package listen

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Each row is a client of a broker in a container that publishes its port under the same number: its addresses as the
// broker sees them, and the address that the client needs.
func TestEndpoints_auto_is_what_the_clients_of_containers_need(t *testing.T) {
	engine := containerNetwork{isolated: true}
	pod := containerNetwork{routed: true}
	tests := []struct {
		name                   string
		in                     containerNetwork
		gateway, local, remote string
		want                   string
	}{
		{"Docker Engine on Linux, a client on the host", engine, "172.17.0.1", "172.17.0.2/16", "172.17.0.1", "localhost"},
		{"Docker Engine on Linux, a client on the host that uses the host's address", engine, "172.17.0.1", "172.17.0.2/16",
			"192.168.1.10", "localhost"},
		{"Docker Desktop", engine, "172.17.0.1", "172.17.0.2/16", "192.168.65.1", "localhost"},
		{"Docker Desktop, newer", engine, "172.17.0.1", "172.17.0.2/16", "172.65.32.248", "localhost"},
		{"rootless Podman, slirp4netns", engine, "10.0.2.2", "10.0.2.100/24", "10.0.2.100", "localhost"},
		{"rootless Podman, a network of its own", engine, "10.89.0.1", "10.89.0.2/24", "10.89.0.1", "localhost"},
		{"rootless Podman, pasta, another machine", engine, "192.168.1.1", "192.168.1.10/24", "192.168.1.50", "192.168.1.10"},
		{"rootless Docker, Colima, WSL2", engine, "172.17.0.1", "172.17.0.2/16", "172.17.0.1", "localhost"},
		{"OrbStack", engine, "192.168.215.1", "192.168.215.2/24", "198.19.249.3", "localhost"},
		{"compose, a second container", engine, "172.18.0.1", "172.18.0.2/16", "172.18.0.3", "172.18.0.2"},
		{"compose over IPv6, a second container", engine, "fd00:1::1", "fd00:1::2/64", "fd00:1::3", "fd00:1::2"},
		{"kubectl port-forward", pod, "10.244.1.1", "127.0.0.1/8", "127.0.0.1", "127.0.0.1"},
		{"Kubernetes, a pod on another node", pod, "10.244.1.1", "10.244.1.5/24", "10.244.2.7", "10.244.1.5"},
		{"Kubernetes, a client on the node", pod, "10.244.1.1", "10.244.1.5/24", "10.244.1.1", "10.244.1.5"},
		{"host networking, a client on the host", pod, "192.168.1.1", "192.168.1.10/24", "192.168.1.10", "192.168.1.10"},
		{"host networking, a client behind the router", pod, "192.168.1.1", "192.168.1.10/24", "192.168.1.1", "192.168.1.10"},
		{"no container, a client of another network", containerNetwork{}, "10.0.0.1", "10.0.0.5/24", "10.0.3.7", "10.0.0.5"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			local := netip.MustParsePrefix(tt.local)
			network := tt.in
			e := &Endpoints{container: func() containerNetwork { return network }}
			network.gateways = map[netip.Addr]bool{netip.MustParseAddr(tt.gateway): true}
			network.network = func(own netip.Addr) netip.Prefix {
				if own != local.Addr() {
					t.Errorf("asked for the network of %s", own)
				}
				return local.Masked()
			}
			at := func(a netip.Addr, port uint16) string { return netip.AddrPortFrom(a, port).String() }
			host, port, ok := e.auto("PLAINTEXT", tcp(at(local.Addr(), 9092)), tcp(at(netip.MustParseAddr(tt.remote), 50000)))
			if host != tt.want || port != 9092 || !ok {
				t.Errorf("told %s:%d, want %s:9092", host, port, tt.want)
			}
		})
	}
}

func TestContainerNetwork_the_host_s_is_known_by_its_interfaces(t *testing.T) {
	for _, tt := range []struct {
		name  string
		files []string
		want  bool
	}{
		{"a container's", []string{"lo/uevent", "eth0/uevent"}, false},
		{"a machine's", []string{"lo/uevent", "ens3/device/vendor"}, true},
		{"a machine's with containers of its own", []string{"lo/uevent", "docker0/bridge/bridge_id", "veth1/uevent"}, true},
		{"a file system without interfaces", nil, false},
	} {
		dir := t.TempDir()
		for _, f := range tt.files {
			testkit.Check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, f)), 0o755))
			testkit.Check(t, os.WriteFile(filepath.Join(dir, f), []byte("INTERFACE=x\n"), 0o644))
		}
		if got := hostNetwork(dir); got != tt.want {
			t.Errorf("%s: the host's is %v", tt.name, got)
		}
	}
	dir := t.TempDir()
	_ = os.Mkdir(filepath.Join(dir, "eth0"), 0o755)
	if err := os.WriteFile(filepath.Join(dir, "eth0", "uevent"), []byte("DEVTYPE=macvlan\nINTERFACE=eth0\n"),
		0o644); err != nil || !hostNetwork(dir) {
		t.Errorf("a macvlan interface isn't taken for one of the host's network, %v", err)
	}
}

func TestGateways_are_read_from_the_tables_of_routes(t *testing.T) {
	v4 := map[string]string{
		"eth0\t00000000\t010011AC\t0003\t0\t0\t0\t00000000\t0\t0\t0": "172.17.0.1",
		// its own network
		"eth0\t000011AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0": "",
		// a default route without a gateway
		"eth0\t00000000\t00000000\t0001\t0\t0\t0\t00000000\t0\t0\t0":                                    "",
		"Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT          ": "",
		"": "", "eth0 00000000": "", "eth0 00000000 0100": "", "eth0 00000000 zz0011AC": "",
	}
	for line, want := range v4 {
		a, ok := gatewayIPv4(line)
		if ok != (want != "") || ok && a.String() != want {
			t.Errorf("%q gives %v, %v, want %q", line, a, ok, want)
		}
	}
	const zeroes = "00000000000000000000000000000000"
	v6 := map[string]string{
		zeroes + " 00 " + zeroes +
			" 00 fe800000000000000042000000000001 00000400 00000001 00000000 00000003     eth0": "fe80::42:0:0:1",
		zeroes + " 00 " + zeroes + " 00 " + zeroes +
			" ffffffff 00000001 00000000 00200200       lo": "",
		"fe800000000000000000000000000000 40 " + zeroes + " 00 " + zeroes +
			" 00000100 00000001 00000000 00000001     eth0": "",
		"fe800000000000000000000000000000 40 " + zeroes +
			" 00 fe800000000000000042000000000001 00000100 00000001 00000000 00000001     eth0": "",
		"": "", zeroes + " 00": "", zeroes + " 00 " + zeroes + " 00 fe80": "",
	}
	for line, want := range v6 {
		a, ok := gatewayIPv6(line)
		if ok != (want != "") || ok && a.String() != want {
			t.Errorf("%q gives %v, %v, want %q", line, a, ok, want)
		}
	}
}
