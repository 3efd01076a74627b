package security

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
)

// truststoreSettings are all settings of a listener's truststore.
var truststoreSettings = []string{tlskeys.TruststoreLocation, tlskeys.TruststorePassword, tlskeys.TruststoreType,
	tlskeys.TruststoreCerts}

// javaTruststore maps truststore settings to the system properties of Java's default truststore.
var javaTruststore = map[string]string{
	tlskeys.TruststoreLocation: "javax.net.ssl.trustStore",
	tlskeys.TruststorePassword: "javax.net.ssl.trustStorePassword",
	tlskeys.TruststoreType:     "javax.net.ssl.trustStoreType",
}

// listenerSettings returns Kafka's ssl.* settings of a listener, with Java's default truststore if that applies.
func listenerSettings(cfg *config.Config, layers config.Layers, l config.Listener) tlskeys.Settings {
	usesJava := usesJavaTruststore(cfg, layers, l)
	return func(name string) string {
		if name == tlskeys.ClientAuth {
			return layers.ClientAuth(l)
		}
		if name == tlskeys.DefaultTruststore {
			return strconv.FormatBool(usesJava)
		}
		value := layers.OfListener(l.Name, name)
		if property, ok := javaTruststore[name]; ok && usesJava {
			value = string(cfg.JavaOptions().Properties[property])
		}
		isFile := name == tlskeys.KeystoreLocation || name == tlskeys.TruststoreLocation
		if isFile && cfg.ReadStore != nil {
			return tlskeys.Preloaded(value, cfg.ReadStore)
		}
		return value
	}
}

// usesJavaTruststore reports whether a listener verifies client certificates with the truststore that the JVM options
// name. As in Kafka, it does if it has none of its own. A type alone doesn't define a truststore.
func usesJavaTruststore(cfg *config.Config, layers config.Layers, l config.Listener) bool {
	asksForCertificates := !strings.EqualFold(layers.ClientAuth(l), "none")
	hasOwn := slices.ContainsFunc(truststoreSettings, func(name string) bool {
		return name != tlskeys.TruststoreType && layers.OfListener(l.Name, name) != ""
	})
	isNamed := cfg.JavaOptions().Properties[javaTruststore[tlskeys.TruststoreLocation]] != ""
	return asksForCertificates && !hasOwn && isNamed
}

// javaTruststoreProblem returns an error about Java's default truststore that names the JVM option and its variable.
func javaTruststoreProblem(cfg *config.Config, listener string, at *tlskeys.SettingError) error {
	origins, property := cfg.JavaOptions().Origins, javaTruststore[at.Setting]
	origin := cmp.Or(origins[property], origins[javaTruststore[tlskeys.TruststoreLocation]])
	return fmt.Errorf("%s: -D%s, which listener %s uses to verify client certificates: %w", origin, property, listener,
		at.Err)
}

// warnOfTruststore logs the problems of a listener's truststore that don't prevent the start. The listener's keys must
// have been loaded, which fails if it needs a truststore that can't be read.
func (e *Encryption) warnOfTruststore(listener string) {
	settings := e.settings(listener, e.layers)
	switch err := tlskeys.CheckTruststore(settings); {
	case err == nil:
	case tlskeys.TrustsNoClient(e.reloaders[listener].Config()):
		e.log.Warn("the truststore is missing, so the listener rejects every client that presents a certificate",
			"listener", listener, "reason", e.problem(listener, err))
	default:
		e.log.Warn("ignoring an unusable truststore, because the listener doesn't ask for client certificates",
			"listener", listener, "reason", e.problem(listener, err))
	}
	if expired := tlskeys.ExpiredCAs(settings, time.Now()); len(expired) > 0 {
		e.log.Warn("truststore has expired CA certificates; as in Kafka, certificates that they signed are still accepted",
			"listener", listener, "count", len(expired), "first", expired[0])
	}
}

// changesTruststore reports whether these configs give a listener another truststore than its current one.
func (e *Encryption) changesTruststore(listener string, layers config.Layers) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.ContainsFunc(truststoreSettings, func(name string) bool {
		return layers.OfListener(listener, name) != e.layers.OfListener(listener, name)
	})
}
