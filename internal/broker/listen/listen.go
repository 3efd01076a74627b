// Package listen opens a broker's ports, sets the limits of their connections, and decides which addresses are
// advertised to clients and to other brokers.
//
// The Kafka ports are bound first and opened last (see [Reserve]). A port in use is therefore reported before anything
// is written, and no client connects before a produce request can succeed.
package listen

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
)

// listenerSpec is a named listener and the addresses that it binds.
type listenerSpec struct {
	name      string
	addresses []string // HOST:PORT; a host name means all its local addresses, an empty host all interfaces
	setting   string   // the setting that the addresses come from
}

func listenerSpecs(cfg *config.Config) []listenerSpec {
	setting := "listen"
	if o := cfg.Static.Origin("listeners"); o.Kind != config.FromDefault {
		setting = o.String()
	}
	var specs []listenerSpec
	for _, l := range cfg.Listeners {
		specs = append(specs, listenerSpec{name: l.Name, addresses: l.Addresses, setting: setting})
	}
	return specs
}

// InUseError reports that another program listens at an address.
type InUseError struct{ Setting, Address, Remedy string }

func (e *InUseError) Error() string {
	return fmt.Sprintf("%s: the address %s is in use by another program; %s", e.Setting, e.Address, e.Remedy)
}

// Error returns a bind error that includes the address, the setting that it came from, and a remedy.
func Error(setting, address string, err error, allowed string) error {
	if addressInUse(err) {
		return &InUseError{Setting: setting, Address: address, Remedy: allowed}
	}
	if op := (*net.OpError)(nil); errors.As(err, &op) {
		err = op.Err
	}
	return fmt.Errorf("%s: can't listen on %s: %w; use HOST:PORT with an address of this machine", setting, address, err)
}

// FreeAddressRemedy is the remedy for an address that is in use.
const FreeAddressRemedy = "choose a free HOST:PORT"

// reservation is an address that is bound but doesn't accept connections yet. Connection attempts are refused.
type reservation struct {
	listenerSpec
	address string
	socket  boundSocket
	// injected is the listener from a Func, if any, which is used instead of a socket. It queues the connections of
	// clients that connect before the broker is ready.
	injected net.Listener
	// releaseFiles, if set, closes segment files. It is called when file descriptors for connections run low.
	releaseFiles func()
}

// port returns the port of the address, or 0 if it has none.
func (r reservation) port() int {
	if r.injected == nil {
		return r.socket.port()
	}
	if a, ok := r.injected.Addr().(*net.TCPAddr); ok {
		return a.Port
	}
	return 0
}

// Reserved holds the bound addresses of the Kafka listeners until Open or Release is called.
type Reserved []reservation

// Func opens a listener, given its name and configured address.
type Func func(name, address string) (net.Listener, error)

// Reserve binds every address of every listener. If one address fails, none remains bound. If custom is not nil, it
// replaces the machine's network.
func Reserve(ctx context.Context, cfg *config.Config, custom Func) (reserved Reserved, err error) {
	specs := listenerSpecs(cfg)
	if custom == nil {
		return reserve(ctx, specs)
	}
	for _, spec := range specs {
		for _, address := range spec.addresses {
			l, err := custom(spec.name, address)
			if err != nil {
				reserved.Release()
				return nil, Error(spec.setting, address, err, FreeAddressRemedy)
			}
			reserved = append(reserved, reservation{listenerSpec: spec, address: address, injected: l})
		}
	}
	return reserved, nil
}

// Port returns the port of a listener's first address, or 0 if it isn't reserved.
func (reserved Reserved) Port(l config.Listener) int {
	for _, r := range reserved {
		if bound := r.port(); r.name == l.Name && r.address == l.Addresses[0] && bound > 0 {
			return bound
		}
	}
	return 0
}

// reserve is Reserve on the machine's network.
func reserve(ctx context.Context, specs []listenerSpec) (reserved Reserved, err error) {
	defer func() {
		if err != nil {
			reserved.Release()
			reserved = nil
		}
	}()
	for _, spec := range specs {
		for _, address := range spec.addresses {
			sockets, err := bindAll(ctx, address, sharesPort(specs, address))
			for _, s := range sockets {
				reserved = append(reserved, reservation{listenerSpec: spec, address: address, socket: s})
			}
			if err != nil {
				return reserved, Error(spec.setting, address, err, FreeAddressRemedy)
			}
		}
	}
	return reserved, nil
}

// sharesPort reports whether another listener address has the same port as address. That is allowed if one is IPv4 and
// the other IPv6.
func sharesPort(specs []listenerSpec, address string) bool {
	_, port, _ := net.SplitHostPort(address)
	return port != "0" && slices.ContainsFunc(specs, func(s listenerSpec) bool {
		return slices.ContainsFunc(s.addresses, func(a string) bool { return a != address && strings.HasSuffix(a, ":"+port) })
	})
}

const (
	// portTries is the number of attempts to find a port that is free on all addresses of a host name.
	portTries = 20
	// maxNameAddresses is the maximum number of addresses of one host name that the broker listens on.
	maxNameAddresses = 16
)

// bindAll binds HOST:PORT on all local IPv4 and IPv6 addresses of the host, with the same port. As in Java, 0.0.0.0
// means both address families, unless sharedPort is set because another listener has the same port. On error, it also
// returns the sockets that it has already bound.
func bindAll(ctx context.Context, address string, sharedPort bool) ([]boundSocket, error) {
	host, service, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	port, err := net.DefaultResolver.LookupPort(ctx, "tcp", service)
	if err != nil {
		return nil, err
	}
	addrs, err := addressesOf(ctx, host)
	if err != nil {
		return nil, err
	}
	if len(addrs) == 1 && addrs[0] == netip.IPv4Unspecified() && !sharedPort {
		return bindWildcards(port)
	}
	return bindEach(addrs, port)
}

// bindWildcards binds a port on all IPv4 addresses. It also binds it on all IPv6 addresses if that is possible, because
// a client that connects to localhost may try ::1 first.
func bindWildcards(port int) ([]boundSocket, error) {
	for try := 1; ; try++ {
		v4, err := bind(netip.IPv4Unspecified(), port)
		if err != nil {
			return nil, err
		}
		v6, err := bindOnlyIPv6(v4.port())
		if err == nil {
			return []boundSocket{v4, v6}, nil
		}
		if port != 0 || !addressInUse(err) || try == portTries {
			return []boundSocket{v4}, nil
		}
		v4.close()
	}
}

// addressesOf returns the addresses to listen on for a host, IPv4 first. The zero address means all interfaces.
func addressesOf(ctx context.Context, host string) ([]netip.Addr, error) {
	switch host {
	case "":
		return []netip.Addr{{}}, nil
	case "localhost":
		// Use both the IPv4 and the IPv6 loopback address, regardless of the hosts file.
		return []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}, nil
	}
	if a, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{a}, nil
	}
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	for i, a := range found {
		found[i] = a.Unmap()
	}
	slices.SortFunc(found, netip.Addr.Compare) // sorts IPv4 first
	found = slices.Compact(found)
	return found[:min(len(found), maxNameAddresses)], nil
}

// bindEach binds the same port on each address in addrs, skipping those that don't belong to this machine. It fails if
// all are skipped.
func bindEach(addrs []netip.Addr, port int) (sockets []boundSocket, err error) {
	for range portTries {
		if sockets, err = bindOnce(addrs, port); port != 0 || !addressInUse(err) {
			break
		}
		for _, s := range sockets {
			s.close()
		}
		sockets = nil
	}
	return sockets, err
}

func bindOnce(addrs []netip.Addr, port int) (sockets []boundSocket, err error) {
	var notHere error
	for _, a := range addrs {
		s, err := bind(a, port)
		switch {
		case err == nil:
			sockets = append(sockets, s)
			port = s.port()
		case addressInUse(err):
			return sockets, err
		case notHere == nil:
			// The address belongs to another machine, or this machine doesn't support its address family.
			notHere = err
		}
	}
	if len(sockets) == 0 {
		return nil, notHere
	}
	return sockets, nil
}

// All listens on all addresses that bindAll binds. If one of them fails, it listens on none.
func All(ctx context.Context, address string) (listeners []net.Listener, err error) {
	sockets, err := bindAll(ctx, address, false)
	for i, s := range sockets {
		if err != nil {
			s.close()
			continue
		}
		var l net.Listener
		if l, err = sockets[i].listen(); err == nil {
			listeners = append(listeners, l)
		}
	}
	if err != nil {
		for _, l := range listeners {
			l.Close()
		}
		return nil, err
	}
	return listeners, nil
}

// TCP listens on one socket, as net.Listen does. Like the other functions here, it doesn't take over the local clients
// of another program that has the port.
func TCP(ctx context.Context, address string) (net.Listener, error) {
	return (&net.ListenConfig{Control: beforeBind}).Listen(ctx, "tcp", address)
}

// beforeBind prepares the socket of a net.ListenConfig as bind does. The address is resolved by then.
func beforeBind(network, address string, socket syscall.RawConn) error {
	if !kernelRejectsOverlap {
		return checkOverlapBeforeBind(network, address, socket)
	}
	local, _ := netip.ParseAddrPort(address) // an empty host leaves the zero address, which isn't a loopback address
	return socket.Control(func(fd uintptr) { chooseCongestionControl(fd, local.Addr()) })
}

// Open starts to accept connections at the reserved addresses. The reservations can't be used afterwards, even if Open
// fails.
func (reserved Reserved) Open() (listeners []wire.Listener, err error) {
	allowReuse(reserved)
	for i, r := range reserved {
		if r.injected != nil {
			listeners = append(listeners, wire.Listener{Name: r.name, Net: r.injected})
			continue
		}
		l, err := r.socket.listen()
		if err != nil {
			reserved[i+1:].Release()
			for _, l := range listeners {
				l.Net.Close()
			}
			return nil, Error(r.setting, r.address, err, FreeAddressRemedy)
		}
		listeners = append(listeners, wire.Listener{Name: r.name, Net: withDescriptorRelease(l, r.releaseFiles)})
	}
	return listeners, nil
}

// Release closes the reserved addresses.
func (reserved Reserved) Release() {
	for _, r := range reserved {
		if r.injected != nil {
			_ = r.injected.Close()
			continue
		}
		r.socket.close()
	}
}
