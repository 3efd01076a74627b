package config

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// The names of kbroker's own TLS settings, which are an alternative to Kafka's key store properties.
const (
	ownTLS     = "tls"
	ownTLSCert = "tls-cert"
	ownTLSKey  = "tls-key"
	ownHTTPTLS = "http-tls"
)

var tlsSettings = []ownSetting{
	{name: ownTLS, argument: "BOOL", fallback: "false", boolean: true,
		doc: "Enable TLS on each --listen address that has no NAME:// prefix. Without --tls-cert, a CA and a certificate " +
			"are generated in the data directory."},
	{name: ownTLSCert, argument: "FILE", doc: "PEM file with the broker's certificate chain. Implies --tls."},
	{name: ownTLSKey, argument: "FILE", doc: "PEM file with the private key of --tls-cert."},
	{name: ownHTTPTLS, argument: "BOOL", fallback: "false", boolean: true,
		doc: "Enable TLS on the --http listener, with the same certificate as the Kafka listeners. With --tls, or " +
			"with users and only TLS listeners beyond loopback, set it to true or false, or else other machines get " +
			"only health checks and metrics."},
}

// TLS holds kbroker's own TLS flags. A listener that has a key store in Kafka's properties uses that instead.
type TLS struct {
	// On enables TLS on each --listen address without a NAME:// prefix.
	On bool
	// CertFile and KeyFile are PEM files; if they are empty, the broker generates a certificate.
	CertFile, KeyFile string
	// HTTP enables TLS on the HTTP listener.
	HTTP bool
}

// TLS returns the values of the TLS flags.
func (c *Config) TLS() TLS {
	t, _ := tlsOf(c.own) // validated when the configuration was loaded
	return t
}

func tlsOf(own map[string]ownValue) (t TLS, err error) {
	for name, to := range map[string]*bool{ownTLS: &t.On, ownHTTPTLS: &t.HTTP} {
		if *to, err = strconv.ParseBool(own[name].joined()); err != nil {
			return t, own[name].problem(name, "invalid value %q: must be true or false", own[name].joined())
		}
	}
	t.CertFile, t.KeyFile = own[ownTLSCert].joined(), own[ownTLSKey].joined()
	switch {
	case t.CertFile != "" && t.KeyFile == "":
		return t, own[ownTLSCert].problem(ownTLSCert, "the private key is missing. Pass it with --%s", ownTLSKey)
	case t.CertFile == "" && t.KeyFile != "":
		return t, own[ownTLSKey].problem(ownTLSKey, "the certificate is missing. Pass it with --%s", ownTLSCert)
	}
	t.On = t.On || t.CertFile != ""
	return t, nil
}

// checkTLS rejects --tls if it would apply to no listener, and warns about listeners that it leaves unprotected.
func (b *builder) checkTLS(c *Config) error {
	t, err := tlsOf(b.own)
	if err != nil {
		return err
	}
	v, name := b.own[ownTLS], ownTLS
	requested, _ := strconv.ParseBool(v.joined()) // tlsOf has already validated the value
	// --tls-cert implies --tls, so it gets the same check. With --http-tls the check is skipped, because the certificate
	// may then be meant for HTTP only.
	if !requested && t.On && !t.HTTP {
		v, name, requested = b.own[ownTLSCert], ownTLSCert, true
	}
	switch plain := listenersWithout(c.Listeners, Protocol.TLS); {
	case !requested || len(plain) == 0:
	case len(plain) == len(c.Listeners):
		return v.problem(name, "nothing would be encrypted: %s defines only the listeners %s. Add an %s or %s "+
			"listener there, or pass --%s as HOST:PORT without NAME://", b.listenFrom.place(), endpointsOf(c.Listeners), SSL,
			SASLSSL, ownListen)
	default:
		b.warn(v.origin, "these listeners remain unencrypted: %s", strings.Join(plain, ", "))
	}
	if s, set := b.get(clientAuth); set && !strings.EqualFold(trim(s.Value), "none") {
		for _, l := range c.Listeners {
			if _, own := b.get(ListenerName(l.Name, clientAuth)); l.Protocol == SASLSSL && !own {
				b.warn(s.Origin, "%s applies only to SSL listeners, as in Kafka. To request client certificates on %s, "+
					"set %s", clientAuth, l.Name, ListenerName(l.Name, clientAuth))
			}
		}
	}
	return nil
}

const clientAuth = "ssl.client.auth"

// ClientAuth returns a listener's ssl.client.auth. As in Kafka, the broker-wide setting doesn't apply to SASL
// listeners.
func (l Layers) ClientAuth(listener Listener) string {
	if _, own := l.brokerValue(ListenerName(listener.Name, clientAuth)); listener.Protocol.SASL() && !own {
		return "none"
	}
	return l.OfListener(listener.Name, clientAuth)
}

// RequiresCertificate reports whether a listener accepts only clients with a certificate.
func (l Layers) RequiresCertificate(listener Listener) bool {
	return listener.Protocol.TLS() && strings.EqualFold(trim(l.ClientAuth(listener)), "required")
}

// listenerOfAddress returns the listener name for --listen addresses without a NAME:// prefix.
func (b *builder) listenerOfAddress() (string, error) {
	t, err := tlsOf(b.own)
	return protocolOf(t.On, len(b.users.passwords) > 0).String(), err
}

// ListenerProblem returns an error about a setting of a listener. The message starts with the setting's source and the
// name under which it was set, which may be the broker-wide name.
func (s *Static) ListenerProblem(listener, name string, err error) error {
	full := ListenerName(listener, name)
	if !s.IsSet(full) {
		full = name
	}
	if _, known := Lookup(Broker, name); !known { // the name is a kbroker flag, not a Kafka property
		return fmt.Errorf("--%s: %w", name, err)
	}
	if !s.IsSet(full) {
		return errors.New("listener " + listener + ": " + full + ": " + err.Error())
	}
	return fmt.Errorf("%s: %s: %w", s.Origin(full).place(), full, err)
}
