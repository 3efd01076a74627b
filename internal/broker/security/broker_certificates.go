package security

import (
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"strings"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
)

// BrokerCertificates returns a function that checks whether a certificate signed by --internal-ca belongs to a broker.
// It returns nil if that flag is not set. The check is needed because the CA usually also signs client certificates,
// and brokers have all permissions.
func BrokerCertificates(cfg *config.Config, log *slog.Logger) (func(own, peer *x509.Certificate) error, error) {
	if cfg.Cluster == nil || cfg.Cluster.CertFile == "" {
		return nil, nil
	}
	if origin, asked := cfg.JavaOptions().AsksForRevocationChecks(); asked {
		return nil, fmt.Errorf("%s: %s, so a revoked certificate of --internal-ca could join the cluster. List the brokers "+
			"in --internal-names, and remove the option", origin, noRevocationChecks)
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
		log.Warn("clients and brokers share a CA, so only certificates for the hosts of --join are accepted as broker "+
			"certificates",
			"hosts", strings.Join(brokers.Hosts, ","), "instead", "set --internal-names")
	default:
		log.Warn("every server certificate signed by --internal-ca is accepted as a broker certificate", "instead",
			"set --internal-names")
	}
	if err := brokers.CheckOwn(chain[0]); err != nil {
		return nil, fmt.Errorf("--internal-cert: %w", err)
	}
	return brokers.Check, nil
}

// joinHosts returns the broker hosts that are listed in the configuration.
func joinHosts(c *config.Cluster) (hosts []string) {
	for _, address := range c.Join {
		host, _, _ := net.SplitHostPort(address)
		hosts = append(hosts, host)
		// For 127.0.0.1, also accept a certificate that was issued for localhost.
		if host == "127.0.0.1" {
			hosts = append(hosts, "localhost")
		}
	}
	if len(hosts) == 0 {
		// Return a placeholder host that matches no certificate.
		return []string{""}
	}
	return hosts
}

// sharedWithClients reports whether clients may present certificates from the CA that signed this broker's certificate.
// A dedicated controller has no client listeners, but often has the same TLS settings as the brokers. There, the
// settings that would apply to a listener named SSL are checked.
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
		// Ignore the error: an unreadable truststore accepts no clients, and is reported when the listener's keys are loaded.
		if trusted, _ := tlskeys.Trusts(listenerSettings(cfg, layers, l), chain); trusted {
			return true
		}
	}
	return false
}
