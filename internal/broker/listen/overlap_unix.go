//go:build unix

package listen

import "net/netip"

// checkOverlap returns an error for which addressInUse is true if another program accepts connections at an address.
//
// With SO_REUSEADDR, macOS and the BSDs bind 127.0.0.1:9092 beside another program's *:9092, and then send that
// program's local clients to the new socket. Without the option they reject this, but also a restart while connections
// are in TIME_WAIT. A connection attempt tells these two cases apart.
func checkOverlap(a netip.Addr, port int, dual bool) error {
	probe, err := bindSocket(a, port, socketOptions{dual: dual})
	if err == nil {
		probe.close()
		return nil
	}
	if !addressInUse(err) {
		return nil // the real bind reports it
	}
	if isServed(a, port, dual) {
		return err
	}
	return nil
}
