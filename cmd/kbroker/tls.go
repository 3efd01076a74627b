package main

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"strings"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
)

const plainHTTP, encryptedHTTP = "http://", "https://"

// askingTLS is how commands connect to a broker's encrypted ports. On this machine any certificate will do: commands
// send no secrets, not even when they log in, and the broker's authority is often known to its clients alone. Elsewhere
// the certificate is checked, with the machine's authorities or those in the file that SSL_CERT_FILE names, and with
// the authority that --tls has made in the data directory.
func askingTLS(cfg *config.Config, address string) *tls.Config {
	host, _, _ := net.SplitHostPort(address)
	asking := &tls.Config{ServerName: host, InsecureSkipVerify: config.IsLoopback(host)}
	if authority, err := os.ReadFile(tlskeys.AuthorityIn(cfg.DataDirs[0])); err == nil && !asking.InsecureSkipVerify {
		if asking.RootCAs, err = x509.SystemCertPool(); err != nil {
			asking.RootCAs = x509.NewCertPool()
		}
		asking.RootCAs.AppendCertsFromPEM(authority)
	}
	return asking
}

// schemeOf returns how a broker's HTTP is reached: as the address says, else as --http-tls does.
func schemeOf(cfg *config.Config, address string) string {
	if strings.HasPrefix(address, encryptedHTTP) || cfg.TLS().HTTP && !strings.HasPrefix(address, plainHTTP) {
		return encryptedHTTP
	}
	return plainHTTP
}
