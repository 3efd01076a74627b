package tlskeys

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/auth/subject"
)

// The settings that control what may change when a certificate is replaced.
const (
	AllowNameChanges    = "ssl.allow.dn.changes"
	AllowAltNameChanges = "ssl.allow.san.changes"
)

// Reloader holds the TLS configuration of one listener, and reloads it when configs or files change. Existing
// connections are unaffected. An invalid configuration is rejected, and the current one stays in use.
type Reloader struct {
	current atomic.Pointer[tls.Config]
	// rejection is nil unless the latest reload has failed. It is read without mu, which is held while files are read.
	rejection atomic.Pointer[rejection]

	mu       sync.Mutex
	settings Settings
	files    map[string]os.FileInfo // state of the key files just before they were last read
}

// rejection is why a reload has failed.
type rejection struct {
	reason string // without paths
	// ofFiles is set if only the files had changed, and not the settings.
	ofFiles bool
}

// NewReloader loads the keys that the settings specify. If there are none, all handshakes fail until Replace provides a
// key.
func NewReloader(s Settings) (*Reloader, error) {
	k := &Reloader{settings: s, files: stat(s)}
	cfg, err := Server(s)
	if errors.Is(err, errNoKey) {
		cfg, err = keyless, nil
	}
	if err != nil {
		return nil, err
	}
	k.current.Store(cfg)
	return k, nil
}

// keyless is the configuration of a listener that has no key yet.
var keyless = &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return nil, errors.New("no private key is configured for the listener")
}}

// Config returns the configuration for new connections.
func (k *Reloader) Config() *tls.Config { return k.current.Load() }

// Certificate returns the certificate that is presented to clients by default; nil if there is no key yet.
func (k *Reloader) Certificate() *x509.Certificate {
	if all := k.Config().Certificates; len(all) > 0 {
		return all[0].Leaf
	}
	return nil
}

// Covers reports whether a client that connects to this host gets a certificate for it. A client selects one of several
// certificates by name (SNI), and sends no name for an IP address.
func (k *Reloader) Covers(host string) bool {
	candidates := k.Config().Certificates
	if net.ParseIP(host) != nil {
		candidates = candidates[:min(len(candidates), 1)]
	}
	return slices.ContainsFunc(candidates, func(c tls.Certificate) bool { return isFor(c.Leaf, host) })
}

// Rejection returns why the latest reload has failed, without the paths of files. It returns "" if it hasn't failed.
func (k *Reloader) Rejection() string {
	if r := k.rejection.Load(); r != nil {
		return r.reason
	}
	return ""
}

// Check returns the error that Replace would return for these settings, without applying them.
func (k *Reloader) Check(s Settings) error {
	_, err := k.next(s)
	return err
}

// Replace loads the keys that the new settings specify, and uses them for new connections.
func (k *Reloader) Replace(s Settings) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	err := k.replace(s, stat(s))
	if err != nil {
		k.rejection.Store(&rejection{reason: WithoutPaths(err, paths(s)...)})
	}
	return err
}

// Refresh reloads the files if any of them has changed, and reports whether it found a change. After an error, the old
// keys stay in use, and the next call retries.
func (k *Reloader) Refresh() (changed bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	files := stat(k.settings)
	if maps.EqualFunc(files, k.files, sameFile) {
		if r := k.rejection.Load(); r != nil && r.ofFiles { // the files that are in use were put back
			k.rejection.Store(nil)
		}
		return false, nil
	}

	if err = k.replace(k.settings, files); err != nil {
		k.rejection.Store(&rejection{reason: WithoutPaths(err, paths(k.settings)...), ofFiles: true})
	}
	return true, err
}

func (k *Reloader) replace(s Settings, files map[string]os.FileInfo) error {
	cfg, err := k.next(s)
	if err != nil {
		return err
	}
	k.settings, k.files = s, files
	k.current.Store(cfg)
	k.rejection.Store(nil)
	return nil
}

// next builds the configuration that replaces the current one. Like Kafka, it rejects a new certificate that has a
// different subject or is missing one of the current certificate's alternative names, because that is usually a
// mistake. The configs ssl.allow.dn.changes and ssl.allow.san.changes disable these checks.
func (k *Reloader) next(s Settings) (*tls.Config, error) {
	cfg, err := Server(s)
	if err != nil {
		return nil, err
	}
	before, after := k.Certificate(), cfg.Certificates[0].Leaf
	if before == nil {
		return cfg, nil
	}
	if TrustsNoClient(cfg) && !TrustsNoClient(k.Config()) { // the file may be in the middle of its replacement
		return nil, &SettingError{TruststoreLocation, fs.ErrNotExist}
	}
	if s(AllowNameChanges) != "true" {
		was, err := subject.Name(before.RawSubject)
		if err != nil {
			return nil, err
		}
		if is, err := subject.Name(after.RawSubject); err != nil || is != was {
			return nil, settingErrorf(firstSet(s, KeystoreLocation, KeystoreChain, CertificateFile),
				"the new certificate is for %q, but the current one is for %q; use the same subject, or set %s=true", is, was,
				AllowNameChanges)
		}
	}
	if s(AllowAltNameChanges) != "true" {
		names := altNames(after)
		for _, name := range altNames(before) {
			if !slices.Contains(names, name) {
				return nil, settingErrorf(firstSet(s, KeystoreLocation, KeystoreChain, CertificateFile),
					"the new certificate doesn't cover %s; include all subject alternative names of the current certificate, "+
						"or set %s=true", name,
					AllowAltNameChanges)
			}
		}
	}
	return cfg, nil
}

// firstSet returns the first of the names whose setting has a value. If none of them is set, it returns the first name.
func firstSet(s Settings, names ...string) string {
	for _, name := range names {
		if s(name) != "" {
			return name
		}
	}
	return names[0]
}

func altNames(c *x509.Certificate) (names []string) {
	names = append(names, c.DNSNames...)
	names = append(names, c.EmailAddresses...)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	for _, uri := range c.URIs {
		names = append(names, uri.String())
	}
	return names
}

// fileSettings are the settings that specify files.
var fileSettings = []string{KeystoreLocation, TruststoreLocation, CertificateFile, KeyFile}

// paths returns the paths of the files that the settings specify.
func paths(s Settings) (all []string) {
	for _, name := range fileSettings {
		path, _, _ := strings.Cut(s(name), separator) // see Preloaded
		all = append(all, path)
	}
	return all
}

// stat returns the file info of the files that the settings specify. Missing files have no entry.
func stat(s Settings) map[string]os.FileInfo {
	files := map[string]os.FileInfo{}
	for _, name := range fileSettings {
		if path := s(name); path != "" {
			if info, err := os.Stat(path); err == nil {
				files[path] = info
			}
		}
	}
	return files
}

func sameFile(a, b os.FileInfo) bool {
	return a.Size() == b.Size() && a.ModTime().Equal(b.ModTime()) && os.SameFile(a, b)
}

// Warning returns a warning if a certificate is not yet valid, has expired or expires soon. Otherwise it returns "".
func Warning(c *x509.Certificate, now time.Time) string {
	switch left := c.NotAfter.Sub(now); {
	case now.Before(c.NotBefore):
		return fmt.Sprintf("the certificate is not valid before %s", c.NotBefore.UTC().Format(time.DateTime))
	case left <= 0:
		return fmt.Sprintf("the certificate expired on %s", c.NotAfter.UTC().Format(time.DateTime))
	case left < expiryWarningPeriod:
		return fmt.Sprintf("the certificate expires on %s", c.NotAfter.UTC().Format(time.DateTime))
	}
	return ""
}

// Unusable returns why clients reject a server certificate, apart from its expiry, or "". Like Kafka, a listener
// presents such a certificate anyway.
func Unusable(c *x509.Certificate, now time.Time) string {
	if !forServers(c) {
		return "its extended key usage excludes server authentication"
	}
	return NotYetValid(c, now)
}

// NotYetValid is like Unusable, but ignores the extended key usage.
func NotYetValid(c *x509.Certificate, now time.Time) string {
	if now.Before(c.NotBefore) {
		return "it is not valid before " + c.NotBefore.UTC().Format(time.RFC3339)
	}
	return ""
}

// expiryWarningPeriod is how long before a certificate's expiration Warning starts to report it.
const expiryWarningPeriod = 14 * 24 * time.Hour
