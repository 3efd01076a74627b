package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/base/systemroots"
	"github.com/kbroker/kbroker/internal/config"
)

const plainHTTP, encryptedHTTP = "http://", "https://"

// clientTLS returns the TLS configuration with which commands connect to a broker. On loopback any certificate is
// accepted, because the broker's machine often doesn't have the CA certificate; only the clients do. Elsewhere the
// certificate is verified against the system's CAs (or those in $SSL_CERT_FILE) and the CA that --tls generated in the
// data directory.
func clientTLS(cfg *config.Config, address string) *tls.Config {
	host, _, _ := net.SplitHostPort(address)
	client := &tls.Config{ServerName: host, InsecureSkipVerify: config.IsLoopback(host)}
	if client.InsecureSkipVerify {
		return client
	}

	client.RootCAs = systemroots.Pool()
	ca, err := os.ReadFile(tlskeys.CAFileIn(cfg.DataDirs[0]))
	if err != nil {
		return client
	}
	if client.RootCAs == nil {
		if client.RootCAs, err = x509.SystemCertPool(); err != nil {
			client.RootCAs = x509.NewCertPool()
		}
	}
	client.RootCAs.AppendCertsFromPEM(ca)
	return client
}

// schemeOf returns the URL scheme of a broker's HTTP listener, from the address or else from --http-tls.
func schemeOf(cfg *config.Config, address string) string {
	switch {
	case strings.HasPrefix(address, encryptedHTTP):
		return encryptedHTTP
	case strings.HasPrefix(address, plainHTTP):
		return plainHTTP
	case cfg.TLS().HTTP:
		return encryptedHTTP
	}
	return plainHTTP
}

// checkPassword returns an error if a command that has --tls would send its password in clear to the broker at a URL.
func checkPassword(cfg *config.Config, url string) error {
	address, isPlain := strings.CutPrefix(url, plainHTTP)
	if user, _ := cfg.FirstUser(); user == "" || !isPlain || !cfg.TLS().On || cfg.HTTPHasScheme() {
		return nil
	}
	if err := config.CheckPasswordOverHTTP(address); err != nil {
		return fmt.Errorf("%w. If the broker has --http-tls, pass that flag instead", err)
	}
	return nil
}
