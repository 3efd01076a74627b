package config

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// The names of the settings for encryption without Kafka's key stores.
const (
	ownTLS     = "tls"
	ownTLSCert = "tls-cert"
	ownTLSKey  = "tls-key"
	ownHTTPTLS = "http-tls"
)

var tlsSettings = []ownSetting{
	{name: ownTLS, argument: "BOOL", fallback: "false", boolean: true,
		doc: "Encrypts --listen's addresses that have no name. Without --tls-cert, a certificate and its authority are " +
			"made in the " +
			"data directory."},
	{name: ownTLSCert, argument: "FILE", doc: "The certificate for that, in PEM, with those that signed it."},
	{name: ownTLSKey, argument: "FILE", doc: "That certificate's private key, in PEM."},
	{name: ownHTTPTLS, argument: "BOOL", fallback: "false", boolean: true,
		doc: "Encrypts --http with the same certificate."},
}

// TLS says how the program's own flags encrypt connections. Listeners with a key store of Kafka's settings use that.
type TLS struct {
	// On says that the addresses of --listen without a name are encrypted.
	On bool
	// CertFile and KeyFile are PEM files; if they are empty, the broker makes its own certificate.
	CertFile, KeyFile string
	// HTTP says that HTTP is encrypted.
	HTTP bool
}

// TLS returns the settings that begin with tls, and http-tls.
func (c *Config) TLS() TLS {
	t, _ := tlsOf(c.own) // checked when the configuration was made
	return t
}

func tlsOf(own map[string]ownValue) (t TLS, err error) {
	for name, to := range map[string]*bool{ownTLS: &t.On, ownHTTPTLS: &t.HTTP} {
		if *to, err = strconv.ParseBool(own[name].joined()); err != nil {
			return t, own[name].problem(name, "%q is not allowed (allowed: true, false)", own[name].joined())
		}
	}
	t.CertFile, t.KeyFile = own[ownTLSCert].joined(), own[ownTLSKey].joined()
	switch {
	case t.CertFile != "" && t.KeyFile == "":
		return t, own[ownTLSCert].problem(ownTLSCert, "the key is missing (allowed: together with --%s)", ownTLSKey)
	case t.CertFile == "" && t.KeyFile != "":
		return t, own[ownTLSKey].problem(ownTLSKey, "the certificate is missing (allowed: together with --%s)", ownTLSCert)
	}
	t.On = t.On || t.CertFile != ""
	return t, nil
}

// checkTLS refuses --tls where it would encrypt no listener, and warns of what is less protected than it looks.
func (b *builder) checkTLS(c *Config) error {
	t, err := tlsOf(b.own)
	if err != nil {
		return err
	}
	v, name := b.own[ownTLS], ownTLS
	asked, _ := strconv.ParseBool(v.joined()) // checked by tlsOf
	if !asked && t.On && !t.HTTP {            // with --http-tls, the certificate may be for HTTP alone
		v, name, asked = b.own[ownTLSCert], ownTLSCert, true
	}
	switch plain := listenersWithout(c.Listeners, Protocol.TLS); {
	case !asked || len(plain) == 0:
	case len(plain) == len(c.Listeners):
		return v.problem(name, "nothing would be encrypted, because %s sets the listeners %s (allowed: a listener of %s or "+
			"%s there, or --%s without a name)", b.listenFrom.place(), endpointsOf(c.Listeners), SSL, SASLSSL, ownListen)
	default:
		b.warn(v.origin, "these listeners aren't encrypted all the same: %s", strings.Join(plain, ", "))
	}
	if s, set := b.get(clientAuth); set && !strings.EqualFold(trim(s.Value), "none") {
		for _, l := range c.Listeners {
			if _, own := b.get(ListenerName(l.Name, clientAuth)); l.Protocol == SASLSSL && !own {
				b.warn(s.Origin, "%s is for listeners of SSL alone, as in Kafka; clients of %s show a certificate only if %s "+
					"says so", clientAuth, l.Name, ListenerName(l.Name, clientAuth))
			}
		}
	}
	return nil
}

const clientAuth = "ssl.client.auth"

// ClientAuth returns whether the clients of a listener show a certificate. As in Kafka, the setting for all listeners
// doesn't count where clients log in.
func (l Layers) ClientAuth(listener Listener) string {
	if _, own := l.brokerValue(ListenerName(listener.Name, clientAuth)); listener.Protocol.SASL() && !own {
		return "none"
	}
	return l.OfListener(listener.Name, clientAuth)
}

// listenerOfAddress is the name of the listener that an address of --listen without a name belongs to.
func (b *builder) listenerOfAddress() (string, error) {
	t, err := tlsOf(b.own)
	return protocolOf(t.On, len(b.users.passwords) > 0).String(), err
}

// ListenerProblem returns an error about a setting of a listener. It begins with the place where the setting was made
// and with its name there, which may be that of all listeners.
func (s *Static) ListenerProblem(listener, name string, err error) error {
	full := ListenerName(listener, name)
	if !s.IsSet(full) {
		full = name
	}
	if _, known := Lookup(Broker, name); !known { // one of the program's own
		return fmt.Errorf("--%s: %w", name, err)
	}
	if !s.IsSet(full) {
		return errors.New("listener " + listener + ": " + full + ": " + err.Error())
	}
	return fmt.Errorf("%s: %s: %w", s.Origin(full).place(), full, err)
}
