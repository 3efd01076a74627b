package tlskeys

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/auth/subject"
)

// The settings that control what may change when a certificate is replaced.
const (
	allowNameChanges    = "ssl.allow.dn.changes"
	allowAltNameChanges = "ssl.allow.san.changes"
)

// Keeper has the TLS configuration of one listener. It replaces it when settings or files change; connections that are
// open keep theirs. What can't be used is rejected, and changes nothing.
type Keeper struct {
	current atomic.Pointer[tls.Config]

	mu       sync.Mutex
	settings Settings
	files    map[string]os.FileInfo // the files of the current configuration, as they were before they were read
}

// NewKeeper reads the keys that the settings name. If they name none, every handshake fails until Replace brings one.
func NewKeeper(s Settings) (*Keeper, error) {
	k := &Keeper{settings: s, files: stat(s)}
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
	return nil, errors.New("the listener has no key")
}}

// Config returns the configuration for new connections.
func (k *Keeper) Config() *tls.Config { return k.current.Load() }

// Certificate returns the certificate that clients see first; nil if there is no key yet.
func (k *Keeper) Certificate() *x509.Certificate {
	if all := k.Config().Certificates; len(all) > 0 {
		return all[0].Leaf
	}
	return nil
}

// Check returns why Replace would fail with these settings.
func (k *Keeper) Check(s Settings) error {
	_, err := k.next(s)
	return err
}

// Replace reads the keys that other settings name, and uses them from now on.
func (k *Keeper) Replace(s Settings) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.replace(s, stat(s))
}

// Refresh reads the files again if one of them has changed, and reports whether that was so. After an error the old
// keys stay in use, and the next call retries.
func (k *Keeper) Refresh() (changed bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	files := stat(k.settings)
	if maps.EqualFunc(files, k.files, sameFile) {
		return false, nil
	}
	return true, k.replace(k.settings, files)
}

func (k *Keeper) replace(s Settings, files map[string]os.FileInfo) error {
	cfg, err := k.next(s)
	if err != nil {
		return err
	}
	k.settings, k.files = s, files
	k.current.Store(cfg)
	return nil
}

// next builds the configuration that replaces the current one. Like Kafka, it rejects a certificate with another
// identity, because that is more often a mistake than intended.
func (k *Keeper) next(s Settings) (*tls.Config, error) {
	cfg, err := Server(s)
	if err != nil {
		return nil, err
	}
	before, after := k.Certificate(), cfg.Certificates[0].Leaf
	if before == nil {
		return cfg, nil
	}
	if s(allowNameChanges) != "true" {
		was, err := subject.Name(before.RawSubject)
		if err != nil {
			return nil, err
		}
		if is, err := subject.Name(after.RawSubject); err != nil || is != was {
			return nil, wrong(setFirst(s, KeystoreLocation, KeystoreChain, CertificateFile),
				"the new certificate is for %q, but the current one is for %q; use the same subject, or set %s=true", is, was,
				allowNameChanges)
		}
	}
	if s(allowAltNameChanges) != "true" {
		names := altNames(after)
		for _, name := range altNames(before) {
			if !slices.Contains(names, name) {
				return nil, wrong(setFirst(s, KeystoreLocation, KeystoreChain, CertificateFile),
					"the new certificate doesn't cover %s; include all names of the current one, or set %s=true", name,
					allowAltNameChanges)
			}
		}
	}
	return cfg, nil
}

// setFirst returns the first of some settings that is set, or the first of all.
func setFirst(s Settings, names ...string) string {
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

// stat checks the files that settings name. A missing one has no entry.
func stat(s Settings) map[string]os.FileInfo {
	files := map[string]os.FileInfo{}
	for _, name := range []string{KeystoreLocation, TruststoreLocation, CertificateFile, KeyFile} {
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

// Warning reports that a certificate has ended or will end soon; "" if it won't.
func Warning(c *x509.Certificate, now time.Time) string {
	switch left := c.NotAfter.Sub(now); {
	case now.Before(c.NotBefore):
		return fmt.Sprintf("it is not valid before %s", c.NotBefore.UTC().Format(time.DateTime))
	case left <= 0:
		return fmt.Sprintf("it expired on %s", c.NotAfter.UTC().Format(time.DateTime))
	case left < soon:
		return fmt.Sprintf("it expires on %s", c.NotAfter.UTC().Format(time.DateTime))
	}
	return ""
}

// soon is how long before its end a certificate is warned of.
const soon = 14 * 24 * time.Hour
