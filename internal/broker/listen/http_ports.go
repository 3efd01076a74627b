package listen

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"

	"github.com/kbroker/kbroker/internal/config"
)

// HTTPPorts holds the listeners of --http and of the schema registry's dedicated ports. Either list may be empty.
type HTTPPorts struct{ HTTP, Registry []net.Listener }

// OpenHTTP opens the HTTP ports of a configuration. fallback, if set, replaces the address of --http if that is
// unavailable. On error, no port stays open.
func OpenHTTP(ctx context.Context, cfg *config.Config, fallback string, log *slog.Logger) (p HTTPPorts, err error) {
	if cfg.HTTP != "" {
		p.HTTP, err = All(ctx, cfg.HTTP)
		if err != nil && fallback != "" {
			p.HTTP, err = All(ctx, fallback)
		}
		if err != nil {
			return HTTPPorts{}, Error("http", cfg.HTTP, err, "choose another address, or pass --http off")
		}
	}

	if p.Registry, err = openRegistry(ctx, cfg.Registry, log); err != nil {
		for _, l := range p.HTTP {
			l.Close()
		}
		return HTTPPorts{}, err
	}
	return p, nil
}

func openRegistry(ctx context.Context, cfg config.Registry, log *slog.Logger) (all []net.Listener, err error) {
	open := func(address string) ([]net.Listener, error) {
		listeners, err := All(ctx, address)
		if err != nil {
			return nil, Error("registry", address, err, "choose another address, or set --registry to on or off")
		}
		return listeners, nil
	}
	if cfg.Address != "" {
		return open(cfg.Address)
	}
	for _, address := range cfg.IfFree {
		listeners, err := open(address)
		if err != nil {
			log.Warn("failed to open a --registry-listen address; the schema registry won't be available there",
				"reason", err)
		}
		all = slices.Concat(all, listeners)
	}
	return all, nil
}

// Addr returns the address of --http, or nil if HTTP is disabled.
func (p HTTPPorts) Addr() net.Addr {
	if len(p.HTTP) == 0 {
		return nil
	}
	return p.HTTP[0].Addr()
}

// RegistryLocation returns the registry's URL for local clients without its scheme, or "" if the registry is disabled
// or has no port. path is where the port of --http serves it.
func (p HTTPPorts) RegistryLocation(cfg *config.Config, path string) string {
	switch {
	case len(p.Registry) > 0:
		return namedAddress(p.Registry[0].Addr(), cfg.Registry.Address)
	case len(p.HTTP) > 0 && cfg.Registry.On:
		return namedAddress(p.Addr(), cfg.HTTP) + path
	}
	return ""
}

// namedAddress returns the HOST:PORT of an HTTP port. It uses the configured host name instead of the IP address,
// because the TLS certificate was issued for that name.
func namedAddress(bound net.Addr, configured string) string {
	host, port, _ := net.SplitHostPort(bound.String())
	if a, err := netip.ParseAddr(host); err == nil && a.IsUnspecified() {
		host = "localhost"
	} else if name, _, _ := net.SplitHostPort(configured); name != "" {
		host = name
	}
	return net.JoinHostPort(host, port)
}
