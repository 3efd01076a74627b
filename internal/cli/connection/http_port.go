package connection

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/systemroots"
	"github.com/kbroker/kbroker/internal/base/tlshint"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// The schemes of an HTTP port.
const (
	PlainHTTP     = "http://"
	EncryptedHTTP = "https://"
)

// ErrInvalidAddress is wrapped by the error for an HTTP address that isn't HOST:PORT.
var ErrInvalidAddress = errors.New("invalid HTTP address")

// httpFlagHints are for an HTTP port whose TLS settings are flags.
var httpFlagHints = tlshint.Hints{Enable: "Pass --http-tls", Disable: "Pass --http-tls=false",
	Trust: "To trust the broker's CA, pass --tls-ca FILE or set SSL_CERT_FILE. " + generatedCA}

// HTTPPort is a broker's HTTP port, with all that a command needs to call it.
type HTTPPort struct {
	// URL has a scheme, and no trailing slash.
	URL string
	// IsOfFile is set if the client properties name this port, and their secrets may therefore go there.
	IsOfFile bool

	tls   func(host string) *tls.Config
	hints tlshint.Hints

	user, password string
	// mustProtectPassword is set if the command was asked for TLS, and nothing says that plain HTTP is intended.
	mustProtectPassword bool
	// loginHint tells the user what to do about status 401.
	loginHint string
}

// LocalBroker is what a command knows from a broker's own settings.
type LocalBroker struct {
	// CAFile, if it exists, is trusted in addition to the system's CAs by a command that names no CA.
	CAFile string
}

// HTTPPort returns the port of --http, or else that of the client properties.
func (f *Flags) HTTPPort(local LocalBroker) (HTTPPort, error) {
	file, err := f.File()
	if err != nil {
		return HTTPPort{}, err
	}
	if f.HTTP != "" {
		return f.portAt(f.HTTP, file, local)
	}

	urls, err := file.httpURLs()
	if err != nil {
		return HTTPPort{}, err
	}
	for _, address := range urls {
		if f.HTTPTLS != nil && *f.HTTPTLS != strings.HasPrefix(address, EncryptedHTTP) {
			return HTTPPort{}, fmt.Errorf("--http-tls=%t contradicts %s=%s in %s. Change one of them", *f.HTTPTLS,
				kafkaclient.HTTPURLProperty, address, file.Path)
		}
	}
	if f.file.chosenURL == "" {
		f.file.chosenURL = firstListening(urls)
	}

	// If no port is known to listen, the command's own request to the first one finds out why.
	p := HTTPPort{URL: cmp.Or(f.file.chosenURL, urls[0]), IsOfFile: true}
	where := kafkaclient.HTTPURLProperty + " in " + file.Path
	p.hints = tlshint.Hints{Enable: "Use https:// for " + where, Disable: "Use http:// for " + where,
		Trust: httpFlagHints.Trust}
	return f.complete(p, file, local)
}

// portAt returns the port at HOST:PORT. Without a scheme, --http-tls decides about TLS, or else --tls-ca enables it.
func (f *Flags) portAt(address string, file File, local LocalBroker) (HTTPPort, error) {
	p := HTTPPort{hints: httpFlagHints}
	scheme := PlainHTTP
	switch {
	case strings.HasPrefix(address, EncryptedHTTP):
		scheme, p.hints.Disable = EncryptedHTTP, "Give the address with http://, and without --http-tls"
	case strings.HasPrefix(address, PlainHTTP):
		p.hints.Enable = "Pass --http-tls, and give the address without http://"
	case f.HTTPTLS != nil && *f.HTTPTLS, f.HTTPTLS == nil && f.CAFile != "":
		scheme = EncryptedHTTP
	default:
		p.mustProtectPassword = f.asksForTLS(file)
	}

	hostPort := strings.TrimSuffix(strings.TrimPrefix(address, scheme), "/")
	if _, _, err := net.SplitHostPort(hostPort); err != nil {
		return p, fmt.Errorf("%w %q: must be HOST:PORT", ErrInvalidAddress, address)
	}
	p.URL = scheme + Reachable(hostPort)
	ofFile, _ := file.httpURLs() // an invalid list matches no port
	p.IsOfFile = slices.Contains(ofFile, p.URL)
	p.mustProtectPassword = p.mustProtectPassword && !p.IsOfFile
	return f.complete(p, file, local)
}

// complete adds the login and the TLS settings to a port.
func (f *Flags) complete(p HTTPPort, file File, local LocalBroker) (HTTPPort, error) {
	ofLogin := file
	p.loginHint = "Pass --user NAME:PASSWORD or --user-file"
	switch {
	case f.hasUser():
		p.loginHint = "Check --user or --user-file"
	case p.IsOfFile:
		p.loginHint = "Check the user in " + file.Path + ", or pass --user NAME:PASSWORD or --user-file"
		if _, err := file.Settings().Password(); err != nil && file.Properties["sasl.jaas.config"] != "" {
			p.loginHint = fmt.Sprintf("%s has no usable password: %v", file.Path, err)
		}
	case file.Path != "":
		ofLogin = File{}
		p.loginHint += ". The password in " + file.Path + " goes only to its " + kafkaclient.HTTPURLProperty
	}
	login, err := f.login(ofLogin)
	if err != nil {
		return p, err
	}
	p.user, p.password = login.User, login.Password

	usesStores := file.enablesTLS() || (p.IsOfFile && strings.HasPrefix(p.URL, EncryptedHTTP))
	if f.CAFile != "" || !usesStores {
		p.tls, err = f.Trust(local)
		return p, err
	}

	stores, err := file.Settings().TLSOfProperties()
	if err != nil {
		return p, fmt.Errorf("%s: %w", file.Path, err)
	}
	if !p.IsOfFile {
		stores.Certificates = nil
	}
	p.tls = func(host string) *tls.Config { return kafkaclient.TLSForHost(stores, host) }
	p.hints.Trust = file.trustHint()
	return p, nil
}

// Trust returns a function that gives the TLS configuration for a host, from --tls-ca or else from the defaults.
func (f *Flags) Trust(local LocalBroker) (func(host string) *tls.Config, error) {
	if f.CAFile == "" {
		return local.tls, nil
	}
	trusted, err := f.trustedCAs()
	return func(host string) *tls.Config { return kafkaclient.TLSForHost(trusted, host) }, err
}

// tls returns the configuration for a host, for a command that names no CA.
func (b LocalBroker) tls(host string) *tls.Config {
	client := defaultTLS(host)
	client.ServerName = host
	if client.InsecureSkipVerify {
		return client
	}

	client.RootCAs = systemroots.Pool()
	ca, err := os.ReadFile(b.CAFile)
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

// TLS returns the TLS configuration with which the command connects to a host of this port's cluster.
func (p HTTPPort) TLS(host string) *tls.Config { return p.tls(host) }

// Address returns the port's HOST:PORT.
func (p HTTPPort) Address() string { return p.parsed().Host }

func (p HTTPPort) parsed() *url.URL {
	u, err := url.Parse(p.URL)
	if err != nil {
		return &url.URL{} // a request reports the error
	}
	return u
}

// Login returns the user and password for the port. They are empty if the command has none for it.
func (p HTTPPort) Login() (user, password string, _ error) {
	if p.user != "" && p.mustProtectPassword {
		if err := config.CheckPasswordOverHTTP(p.Address()); err != nil {
			return "", "", fmt.Errorf("%w. If the broker has --http-tls, pass that flag instead", err)
		}
	}
	return p.user, p.password, nil
}

// Unauthorized returns the error for status 401.
func (p HTTPPort) Unauthorized() error {
	if p.user != "" {
		return fmt.Errorf("authentication failed: the broker rejected the credentials of user %s. %s", p.user, p.loginHint)
	}
	return errors.New("authentication failed: the broker requires authentication. " + p.loginHint)
}

// Client returns a client that keeps at most this many idle connections. It ignores any HTTP proxy in the environment,
// because the broker is expected to be on this machine or in its network.
func (p HTTPPort) Client(idleConnections int) *http.Client {
	base := &http.Transport{TLSClientConfig: p.tls(p.parsed().Hostname()), MaxIdleConnsPerHost: idleConnections,
		DisableKeepAlives: idleConnections == 0}
	return &http.Client{Transport: tlshint.Transport{Base: base, Hints: p.hints}, CheckRedirect: p.checkRedirect}
}

// maxRedirects is the number of redirects that a request to an HTTP port follows.
const maxRedirects = 10

// checkRedirect keeps a file's password from following a redirect to another port, or out of TLS.
func (p HTTPPort) checkRedirect(next *http.Request, before []*http.Request) error {
	if len(before) > maxRedirects {
		return fmt.Errorf("stopped after %d redirects", maxRedirects)
	}
	first := before[0].URL
	isElsewhere := next.URL.Host != first.Host || next.URL.Scheme != first.Scheme
	if p.IsOfFile && isElsewhere {
		return fmt.Errorf("%s redirects to this URL. If you trust it, use it as %s", p.URL, kafkaclient.HTTPURLProperty)
	}
	return nil
}

// Reachable returns the address to connect to for a broker's listen address. A wildcard host becomes the loopback
// address.
func Reachable(address string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	if a, err := netip.ParseAddr(host); host == "" || (err == nil && a.IsUnspecified()) {
		// Use the IP address rather than "localhost", because some containers can't resolve names.
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}
