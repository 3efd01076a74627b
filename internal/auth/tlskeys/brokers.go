package tlskeys

import (
	"crypto/x509"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// Brokers distinguishes the certificates of a cluster's brokers from the others that the same CA has signed.
type Brokers struct {
	// Names are patterns for brokers' names, in which * stands for any text without a dot. If there are any, only they
	// apply.
	Names []string
	// Hosts, unless there are none, are all hosts that a broker's certificate may be for.
	Hosts []string
}

// Check returns why a certificate isn't a broker's. own is this broker's certificate. Without Names, it shows what
// brokers' certificates are like: if it is for a server or for a host, those of clients that aren't are rejected.
func (b Brokers) Check(own, peer *x509.Certificate) error {
	var problem string
	switch {
	case len(b.Names) > 0:
		if !slices.ContainsFunc(b.Names, func(pattern string) bool { return hasName(peer, pattern) }) {
			problem = "matches none of --internal-names"
		}
	case peer.Equal(own):
	case forServers(own) && !forServers(peer):
		problem = "is for client authentication only"
	case len(altHosts(own)) > 0 && len(altHosts(peer)) == 0:
		problem = "names no host, like a client certificate; use --internal-names to accept it"
	case len(b.Hosts) > 0 && !slices.ContainsFunc(b.Hosts, func(host string) bool { return isFor(peer, host) }):
		problem = "names no host of --join, and clients share the CA; use --internal-names to accept it"
	}
	if problem != "" {
		return fmt.Errorf("the certificate of %.200q %s", peer.Subject, problem)
	}
	return nil
}

// CheckOwn returns why other brokers with the same settings would refuse this broker's certificate.
func (b Brokers) CheckOwn(own *x509.Certificate) error {
	if len(b.Names) > 0 {
		return b.Check(own, own)
	}
	if len(b.Hosts) > 0 && !slices.ContainsFunc(b.Hosts, func(host string) bool { return isFor(own, host) }) {
		return errors.New("clients have certificates from the same CA, and this broker's certificate names no host of " +
			"--join, so brokers can't be told from clients; set --internal-names")
	}
	return nil
}

func forServers(c *x509.Certificate) bool {
	return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 ||
		slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// altHosts returns the names and addresses of the hosts that a certificate is for.
func altHosts(c *x509.Certificate) []string {
	hosts := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// isFor reports whether a certificate is for a host. As in Java, its common name counts if it has no other names.
func isFor(c *x509.Certificate, host string) bool {
	return c.VerifyHostname(host) == nil || len(c.DNSNames) == 0 && strings.EqualFold(c.Subject.CommonName, host)
}

func hasName(c *x509.Certificate, pattern string) bool {
	asPath := func(name string) string { return strings.ReplaceAll(strings.ToLower(name), ".", "/") }
	return slices.ContainsFunc(append(altHosts(c), c.Subject.CommonName), func(name string) bool {
		matches, _ := path.Match(asPath(pattern), asPath(name)) // a bad pattern matches nothing
		return matches && name != "" && !strings.Contains(name, "/")
	})
}

// Certificates reads the certificates of a PEM file. setting is the name of what names the file, for errors.
func Certificates(setting, file string) ([]*x509.Certificate, error) {
	content, err := readStore(setting, file)
	if err != nil {
		return nil, err
	}
	return pemCertificates(setting, string(content))
}

// Trusts reports whether the trust store of the settings accepts a certificate, which is followed by those that signed
// it. Without a store, the system's CAs are used.
func Trusts(s Settings, chain []*x509.Certificate) (bool, error) {
	trusted, err := trustStore(s)
	if err != nil {
		return false, err
	}
	o := x509.VerifyOptions{Roots: authorities(trusted), Intermediates: x509.NewCertPool(),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}, CurrentTime: chain[0].NotBefore}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err = chain[0].Verify(o)
	return err == nil, nil
}
