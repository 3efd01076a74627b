package httpauth

import (
	"context"
	"net"
	"net/http"
	"net/netip"
)

type listenerKey struct{}

// WithListener returns the base context for the requests that arrive at l.
func WithListener(ctx context.Context, l net.Listener) context.Context {
	return context.WithValue(ctx, listenerKey{}, ipOf(l.Addr().String()))
}

// isLocal reports whether a request comes from loopback. A listener on one other address can't be reached from there,
// so for it, that address counts as well. Headers such as X-Forwarded-For prove nothing.
func isLocal(r *http.Request) bool {
	from := ipOf(r.RemoteAddr)
	return from.IsLoopback() || (from.IsValid() && r.Context().Value(listenerKey{}) == from)
}

// ipOf returns the IP address of IP:PORT, or the zero value.
func ipOf(address string) netip.Addr {
	parsed, _ := netip.ParseAddrPort(address)
	return parsed.Addr().Unmap()
}
