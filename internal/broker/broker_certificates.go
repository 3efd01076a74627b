package broker

import (
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"strings"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
)

// brokerCertificates returns the check that a certificate of --internal-ca's authority is a broker's; nil without such
// an authority. An authority usually signs for clients, too, and a broker may do everything.
func brokerCertificates(cfg *config.Config, log *slog.Logger) (func(own, peer *x509.Certificate) error, error) {
	if cfg.Cluster == nil || cfg.Cluster.CertFile == "" {
		return nil, nil
	}
	chain, err := tlskeys.Certificates("--internal-cert", cfg.Cluster.CertFile)
	if err != nil {
		return nil, err
	}
	brokers := tlskeys.Brokers{Names: cfg.Cluster.BrokerNames}
	switch {
	case len(brokers.Names) > 0:
	case sharedWithClients(cfg, chain):
		brokers.Hosts = joinHosts(cfg.Cluster)
		log.Warn("clients and brokers share a CA, so only certificates for the hosts of --join are accepted as brokers",
			"hosts", strings.Join(brokers.Hosts, ","), "instead", "set --internal-names")
	default:
		log.Warn("every server certificate signed by --internal-ca is accepted as a broker", "instead",
			"set --internal-names")
	}
	if err := brokers.CheckOwn(chain[0]); err != nil {
		return nil, fmt.Errorf("--internal-cert: %w", err)
	}
	return brokers.Check, nil
}

// joinHosts returns the hosts that the settings name as those of brokers.
func joinHosts(c *config.Cluster) (hosts []string) {
	for _, address := range c.Join {
		host, _, _ := net.SplitHostPort(address)
		hosts = append(hosts, host)
		if host == "127.0.0.1" { // which is what localhost becomes
			hosts = append(hosts, "localhost")
		}
	}
	if len(hosts) == 0 {
		return []string{""} // no certificate is for it
	}
	return hosts
}

// sharedWithClients reports whether clients may show certificates of the authority that has signed this broker's. A
// controller has no listeners, but often the brokers' settings.
func sharedWithClients(cfg *config.Config, chain []*x509.Certificate) bool {
	listeners := cfg.Listeners
	if len(listeners) == 0 {
		listeners = []config.Listener{{Name: config.SSL.String(), Protocol: config.SSL}}
	}
	layers := config.Layers{Static: cfg.Static}
	for _, l := range listeners {
		if !l.Protocol.TLS() || layers.ClientAuth(l) == "none" {
			continue
		}
		// A store that can't be read lets no client in, and is reported with the listener's keys.
		if trusted, _ := tlskeys.Trusts(func(name string) string { return layers.OfListener(l.Name, name) }, chain); trusted {
			return true
		}
	}
	return false
}
