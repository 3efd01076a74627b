package peers

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/publicsuffix"

	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// certificateCheckInterval is the interval at which the certificate files are checked for changes.
	certificateCheckInterval = 10 * time.Second
	// certificateWarning is how long before its expiry a certificate causes a warning. The warning is repeated every
	// certificateWarnInterval.
	certificateWarning      = 14 * 24 * time.Hour
	certificateWarnInterval = 24 * time.Hour
)

var (
	errForeignDomain = errors.New("the peer's server-only certificate is for a different domain than this broker's " +
		"certificate. Use certificates from one domain, or certificates that also allow client authentication")
	errCertificateRejected = errors.New("the peer rejected this broker's certificate")
)

// verifyPeer verifies the certificate of another node. The certificate must chain to one of the root CAs; host names
// aren't verified. A server-only certificate, whose extended key usage doesn't allow client authentication, is accepted
// from clients too, because public CAs issue no other kind. However, public CAs issue certificates to anyone. So if a
// server-only certificate has public names, one of them must be in the same registered domain (such as example.com) as
// a name in this node's own certificate.
func verifyPeer(state tls.ConnectionState, own *x509.Certificate, roots *x509.CertPool) error {
	if len(state.PeerCertificates) == 0 {
		return errors.New("the peer presented no certificate")
	}
	leaf, intermediates := state.PeerCertificates[0], x509.NewCertPool()
	for _, c := range state.PeerCertificates[1:] {
		intermediates.AddCert(c)
	}
	options := x509.VerifyOptions{Roots: roots, Intermediates: intermediates,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	_, err := leaf.Verify(options)
	if invalid := (x509.CertificateInvalidError{}); errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage {
		options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
		if _, err = leaf.Verify(options); err == nil && !sameOwner(own, leaf) {
			err = errForeignDomain
		}
	}
	if err == nil && state.NegotiatedProtocol != alpn {
		err = errNoMagic
	}
	return err
}

// sameOwner reports whether the peer's certificate may have the same owner as this node's. That is the case if the
// peer's certificate has no name that a public CA would certify, or if it has a name in one of the registered domains
// of this node's certificate.
func sameOwner(own, peer *x509.Certificate) bool {
	domains := func(c *x509.Certificate) (registered []string) {
		for _, name := range c.DNSNames {
			name = strings.ToLower(strings.TrimPrefix(name, "*."))
			if _, public := publicsuffix.PublicSuffix(name); public {
				if domain, err := publicsuffix.EffectiveTLDPlusOne(name); err == nil {
					name = domain
				}
				registered = append(registered, name)
			}
		}
		for _, ip := range c.IPAddresses {
			if ip.IsGlobalUnicast() && !ip.IsPrivate() {
				registered = append(registered, ip.String())
			}
		}
		return registered
	}
	public := domains(peer)
	return len(public) == 0 || slices.ContainsFunc(domains(own), func(d string) bool { return slices.Contains(public, d) })
}

// certificateProblem describes what is wrong with a certificate that could not be verified. It returns "" for other
// errors.
func certificateProblem(err error) string {
	var invalid x509.CertificateInvalidError
	var unknown x509.UnknownAuthorityError
	switch {
	case errors.As(err, &unknown):
		return "the certificate was not issued by this cluster's CA; check that the cluster key and --internal-ca match"
	case errors.As(err, &notABrokerError{}):
		return "the certificate does not identify a broker; check its names against --internal-names"
	case errors.Is(err, errForeignDomain):
		return errForeignDomain.Error()
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Sprintf("the certificate is only valid from %s to %s; renew it, or check the clocks",
			invalid.Cert.NotBefore.UTC().Format(time.DateTime), invalid.Cert.NotAfter.UTC().Format(time.DateTime))
	case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
		return "the certificate's extended key usage allows neither server nor client authentication"
	case errors.As(err, &invalid):
		return invalid.Error()
	}
	return ""
}

// watchCertificates runs until Close. It reloads the certificate files when they change, and warns before this node's
// certificate expires. Open connections keep their certificates.
func (p *Peers) watchCertificates() {
	files := certificateFiles(p.cfg)
	var warned time.Time
	for {
		now := time.Now()
		if leaf := p.creds.Load().own; leaf.NotAfter.Sub(now) < certificateWarning &&
			now.Sub(warned) >= certificateWarnInterval {
			warned = now
			if left := leaf.NotAfter.Sub(now); left <= 0 {
				p.log.Error("inter-broker certificate has expired; other brokers will reject connections with this broker",
					"file", p.cfg.CertFile, "expired", leaf.NotAfter.UTC())
			} else {
				p.log.Warn("inter-broker certificate expires soon; replace the file, which is reloaded without a restart", "file",
					p.cfg.CertFile,
					"expires", leaf.NotAfter.UTC())
			}
		}
		if !wake.Sleep(p.ctx, certificateCheckInterval) {
			return
		}
		changed := certificateFiles(p.cfg)
		if maps.EqualFunc(files, changed, sameFile) {
			continue
		}
		files = changed
		next, err := newCredentials(p.cfg)
		p.reloadError.Store(&err)
		if err != nil {
			p.log.Warn("cannot load the changed inter-broker certificates; keeping the old ones", "error", err)
			continue
		}
		p.creds.Store(next)
		warned = time.Time{}
		p.log.Info("reloaded inter-broker certificates", "expires", p.creds.Load().own.NotAfter.UTC())
	}
}

// ReloadError returns why the changed certificate files were rejected, or nil if the latest files are in use.
func (p *Peers) ReloadError() error {
	if err := p.reloadError.Load(); err != nil {
		return *err
	}
	return nil
}

func certificateFiles(cfg Config) map[string]os.FileInfo {
	files := map[string]os.FileInfo{}
	for _, path := range []string{cfg.CertFile, cfg.KeyFile, cfg.CAFile} {
		if info, err := os.Stat(path); err == nil {
			files[path] = info
		}
	}
	return files
}

func sameFile(a, b os.FileInfo) bool {
	return a.Size() == b.Size() && a.ModTime().Equal(b.ModTime()) && os.SameFile(a, b)
}

// isCertificateRejection reports whether the peer aborted a handshake because of this node's certificate.
func isCertificateRejection(err error) bool {
	op := (*net.OpError)(nil)
	return errors.As(err, &op) && op.Op == "remote error" && strings.Contains(op.Err.Error(), "certificate")
}
