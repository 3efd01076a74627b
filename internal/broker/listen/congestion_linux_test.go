package listen

import (
	"net"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// acceptedAlgorithm connects to a listener over loopback, and returns the congestion control of the accepted socket.
func acceptedAlgorithm(t *testing.T, l net.Listener) (name string) {
	defer l.Close()
	address := *l.Addr().(*net.TCPAddr)
	if address.IP.IsUnspecified() {
		address.IP = net.IPv4(127, 0, 0, 1)
	}
	client := testkit.Must(net.DialTCP("tcp", nil, &address))
	defer client.Close()
	accepted := testkit.Must(l.Accept())
	defer accepted.Close()
	testkit.Check(t, testkit.Must(accepted.(*net.TCPConn).SyscallConn()).Control(func(fd uintptr) {
		name = testkit.Must(unix.GetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION))
	}))
	return name
}

func TestListeners_use_reno_only_on_loopback_addresses(t *testing.T) {
	system := strings.TrimSpace(string(testkit.Must(os.ReadFile("/proc/sys/net/ipv4/tcp_congestion_control"))))
	for address, want := range map[string]string{"127.0.0.1:0": "reno", "localhost:0": "reno", ":0": system} {
		for _, l := range testkit.Must(All(t.Context(), address)) {
			expect.Equal(t, "algorithm after All("+address+")", acceptedAlgorithm(t, l), want)
		}
		l := testkit.Must(TCP(t.Context(), address))
		expect.Equal(t, "algorithm after TCP("+address+")", acceptedAlgorithm(t, l), want)
	}
}
