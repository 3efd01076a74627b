package tlskeys

import (
	"crypto/x509"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// Brokers distinguishes the certificates of a cluster's brokers from other certificates issued by the same CA.
type Brokers struct {
	// Names are patterns for the names in a broker's certificate, in which * matches any characters except a dot. If Names
	// is not empty, a certificate is a broker's if it matches one of the patterns, and no other check applies.
	Names []string
	// Hosts lists the brokers' hosts. If it is not empty, a broker's certificate must be valid for one of them.
	Hosts []string
}

// Check returns an error if peer is not a broker's certificate. If Names is empty, peer is compared with own, this
// broker's certificate: if own allows server authentication or has a host name, the same is required of peer.
func (b Brokers) Check(own, peer *x509.Certificate) error {
	var problem string
	switch {
	case len(b.Names) > 0:
		if !slices.ContainsFunc(b.Names, func(pattern string) bool { return hasName(peer, pattern) }) {
			problem = "matches none of the names in --internal-names"
		}
	case peer.Equal(own):
	case forServers(own) && !forServers(peer):
		problem = "is for client authentication only, so it isn't accepted as a broker certificate"
	case len(altHosts(own)) > 0 && len(altHosts(peer)) == 0:
		problem = "has no host name and may be a client certificate; use --internal-names to accept it"
	case len(b.Hosts) > 0 && !slices.ContainsFunc(b.Hosts, func(host string) bool { return isFor(peer, host) }):
		problem = "matches no host in --join, and clients use the same CA; use --internal-names to accept it"
	}
	if problem != "" {
		return fmt.Errorf("the certificate of %.200q %s", peer.Subject, problem)
	}
	return nil
}

// CheckOwn returns an error if other brokers with the same settings would reject this broker's certificate.
func (b Brokers) CheckOwn(own *x509.Certificate) error {
	if len(b.Names) > 0 {
		return b.Check(own, own)
	}
	if len(b.Hosts) > 0 && !slices.ContainsFunc(b.Hosts, func(host string) bool { return isFor(own, host) }) {
		return errors.New("broker certificates can't be distinguished from client certificates: the same CA issues both, " +
			"and this broker's certificate matches no host in --join. Set --internal-names to the names in the brokers' " +
			"certificates")
	}
	return nil
}

func forServers(c *x509.Certificate) bool {
	return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 ||
		slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// altHosts returns the DNS names and IP addresses among a certificate's subject alternative names.
func altHosts(c *x509.Certificate) []string {
	hosts := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// isFor reports whether a certificate is valid for a host. As in Java, the common name is used if there are no subject
// alternative names.
func isFor(c *x509.Certificate, host string) bool {
	if c.VerifyHostname(host) == nil {
		return true
	}
	return len(c.DNSNames) == 0 && strings.EqualFold(c.Subject.CommonName, host)
}

func hasName(c *x509.Certificate, pattern string) bool {
	asPath := func(name string) string { return strings.ReplaceAll(strings.ToLower(name), ".", "/") }
	return slices.ContainsFunc(append(altHosts(c), c.Subject.CommonName), func(name string) bool {
		matches, _ := path.Match(asPath(pattern), asPath(name)) // a bad pattern matches nothing
		return matches && name != "" && !strings.Contains(name, "/")
	})
}

// Certificates reads the certificates of a PEM file. setting is the config or flag that specifies the file, and is used
// in errors.
func Certificates(setting, file string) ([]*x509.Certificate, error) {
	content, err := readStore(setting, file)
	if err != nil {
		return nil, err
	}
	return pemCertificates(setting, string(content))
}

// Trusts reports whether the configured truststore accepts a certificate chain, which starts with the leaf. Without a
// truststore, the system's CAs are used.
func Trusts(s Settings, chain []*x509.Certificate) (bool, error) {
	trusted, err := trustStore(s)
	if err != nil {
		return false, err
	}
	o := x509.VerifyOptions{Roots: caPool(trusted), Intermediates: x509.NewCertPool(),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}, CurrentTime: chain[0].NotBefore}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err = chain[0].Verify(o)
	return err == nil, nil
}
