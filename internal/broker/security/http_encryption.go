package security

import (
	"crypto/tls"
	"fmt"
	"net"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
)

// encryptHTTP chooses the keys for HTTP: those of --tls-cert or --tls, or else those of the first listener that has
// keys.
func (e *Encryption) encryptHTTP() (err error) {
	if !e.tlsFlags.HTTP {
		return nil
	}
	if e.tlsFlags.CertFile != "" {
		e.http, err = tlskeys.NewReloader(func(name string) string {
			switch name {
			case tlskeys.CertificateFile:
				return e.tlsFlags.CertFile
			case tlskeys.KeyFile:
				return e.tlsFlags.KeyFile
			case tlskeys.AllowNameChanges, tlskeys.AllowAltNameChanges:
				return config.Layers{Static: e.cfg.Static}.Effective(config.Broker, name)
			}
			return ""
		})
		if err != nil {
			return fmt.Errorf("--%w", err)
		}
		return nil
	}
	for _, l := range e.cfg.Listeners {
		if k := e.reloaders[l.Name]; k != nil && k.Certificate() != nil {
			e.http = k
			break
		}
	}
	return nil
}

// HasHTTP reports whether HTTP is encrypted. e may be nil.
func (e *Encryption) HasHTTP() bool { return e != nil && e.http != nil }

// EncryptedHTTP wraps the listener in TLS if --http-tls is set. HTTP clients need no certificate.
func (e *Encryption) EncryptedHTTP(l net.Listener) net.Listener {
	if !e.HasHTTP() {
		return l
	}
	return tls.NewListener(l, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		cfg := e.http.Config().Clone()
		cfg.ClientAuth, cfg.ClientCAs = tls.NoClientCert, nil
		return cfg, nil
	}})
}
