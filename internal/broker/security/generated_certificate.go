package security

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/config"
)

// generateCertificate generates a certificate for this machine if one is needed and none is configured.
func (e *Encryption) generateCertificate() error {
	if e.tlsFlags.CertFile != "" {
		return nil
	}
	httpNeedsOne := e.tlsFlags.HTTP && !e.hasStore()
	if !e.tlsFlags.On && !httpNeedsOne {
		return nil
	}
	// A key in ssl.keystore.key takes precedence on the Kafka listeners, so a generated certificate would be unused.
	if e.cfg.InMemory() && !e.tlsFlags.HTTP && e.cfg.Static.IsSet(tlskeys.KeystoreKey) {
		return nil
	}

	dir := e.cfg.DataDirs[0]
	if e.cfg.InMemory() {
		var err error
		if dir, err = os.MkdirTemp("", "kbroker-tls-"); err != nil {
			return err
		}
		e.temp = dir
	}
	// Use an absolute path, because users copy it into their client configurations.
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}

	generated, err := tlskeys.Generate(dir, CertificateNames(e.cfg), time.Now())
	if err != nil {
		return err
	}
	e.tlsFlags.CertFile, e.tlsFlags.KeyFile = generated.Certificate, generated.Key
	e.generated, e.renewed = &generated, time.Now()
	e.log.Info("clients must trust this broker's generated CA", "file", generated.CAFile)
	return nil
}

// renewalCheckInterval is how often the generated certificate is checked for expiry and for missing host names.
const renewalCheckInterval = time.Hour

// renew generates a new certificate if one is needed. The next call of refresh loads it.
func (e *Encryption) renew(now time.Time) {
	if e.generated == nil || now.Sub(e.renewed) < renewalCheckInterval {
		return
	}
	e.renewed = now
	if err := e.generated.Renew(CertificateNames(e.cfg), now); err != nil {
		e.log.Warn("failed to renew this broker's certificate; keeping the current one", "error", err)
	}
}

// hasStore reports whether any listener has a key store. If so, the HTTP listener can use that key store too.
func (e *Encryption) hasStore() bool {
	return slices.ContainsFunc(e.cfg.Listeners, func(l config.Listener) bool {
		return l.Protocol.TLS() &&
			e.layers.OfListener(l.Name, tlskeys.KeystoreLocation)+e.layers.OfListener(l.Name, tlskeys.KeystoreKey) != ""
	})
}

// Close removes the files that were generated for this run only.
func (e *Encryption) Close() {
	if e != nil && e.temp != "" {
		_ = os.RemoveAll(e.temp)
	}
}

// CertificateNames returns the names and addresses at which clients may reach a broker, which its certificate must
// have.
func CertificateNames(cfg *config.Config) []string {
	names := []string{"localhost", "127.0.0.1", "::1"}
	if host, err := os.Hostname(); err == nil {
		names = append(names, host)
	}
	for _, l := range cfg.Listeners {
		names = append(names, l.NamedHost())
		for _, address := range l.Addresses {
			host, _, _ := net.SplitHostPort(address)
			names = append(names, listen.ReachableHost(host))
			if listen.ReachableHost(host) == "" {
				names = append(names, machineAddresses()...)
			}
		}
	}
	if cfg.Cluster != nil { // clients may also use a --join name that resolves to all brokers
		names = append(append(names, cfg.Cluster.Advertise), joinHosts(cfg.Cluster)...)
	}
	if host, _, err := net.SplitHostPort(cfg.HTTP); err == nil {
		names = append(names, listen.ReachableHost(host))
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

// machineAddresses returns the addresses of this machine that others may reach.
func machineAddresses() (names []string) {
	// If this fails, the certificate is issued without the machine's IP addresses.
	addresses, _ := net.InterfaceAddrs()
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
			names = append(names, p.Addr().WithZone("").String())
		}
	}
	return names
}
