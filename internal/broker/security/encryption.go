package security

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/auth/subject"
	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
)

const (
	principalRules   = "ssl.principal.mapping.rules"
	principalBuilder = "principal.builder.class"
	// defaultPrincipalBuilder is the Kafka class whose behaviour internal/auth/subject implements.
	defaultPrincipalBuilder = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"
)

// Encryption holds the TLS keys of the listeners, and keeps them up to date.
type Encryption struct {
	cfg       *config.Config
	tlsFlags  config.TLS // the TLS flags, with the paths of any generated files filled in
	temp      string     // directory of the generated files, for an in-memory broker
	log       *slog.Logger
	reloaders map[string]*tlskeys.Reloader // by listener name; only for TLS listeners
	rules     map[string]subject.Rules     // by listener
	http      *tlskeys.Reloader            // nil if HTTP isn't encrypted

	// These fields are accessed during startup, and afterwards only by the Run method.
	generated     *tlskeys.Generated // nil unless the broker generated its certificate
	renewed       time.Time          // when the generated certificate was last checked for renewal
	shared        tlskeys.Shared     // the cluster's CA, once this broker uses it
	sharingFailed bool
	node          func() *cluster.Node

	mu     sync.Mutex
	layers config.Layers        // the configs that the keys were last read from
	warned map[string]time.Time // when each listener's expiry warning was last logged
}

// StartEncryption loads the TLS keys before anything is written to disk. If the keys are unusable but this broker has
// run before, its dynamic configs may specify other keys. StartEncryption then returns nil and no error, and
// FinishEncryption loads the keys once the metadata is available.
func StartEncryption(cfg *config.Config, firstStart bool, log *slog.Logger) (*Encryption, error) {
	e, err := newEncryption(cfg, log, config.Layers{Static: cfg.Static})
	switch {
	case err == nil && firstStart && cfg.Cluster == nil:
		return e, e.checkAnyListenerUsable()
	case err != nil && !firstStart && !cfg.TLS().HTTP:
		return nil, nil
	}
	return e, err
}

// FinishEncryption applies the dynamic configs to the result of StartEncryption, and in a cluster switches to the
// shared CA. node returns the broker's current node. The caller must close the result even if there is an error.
func FinishEncryption(
	ctx context.Context, e *Encryption, cfg *config.Config, node func() *cluster.Node, log *slog.Logger,
) (_ *Encryption, err error) {
	layers := node().Image().Layers(cfg.Static, cfg.NodeID, "")
	if e == nil {
		if e, err = newEncryption(cfg, log, layers); err != nil {
			return e, err
		}
	}
	for _, l := range cfg.Listeners { // a dynamic config may ask for client certificates
		if err := checkCertificateChecks(cfg, layers, l); err != nil {
			return e, err
		}
	}
	e.ApplyConfigs(layers)
	if e.sharesCA() {
		e.node = node
		awaitControllerCA(ctx, node())
		e.shareCA(ctx, node())
	}
	// In a cluster, start even if no listener has a key, because keys can be configured dynamically through another
	// broker.
	if cfg.Cluster != nil {
		return e, nil
	}
	return e, e.checkAnyListenerUsable()
}

// reloadersWithHTTP returns the reloaders of the TLS listeners and of HTTP. The name "http" can't collide with that of
// a listener, because those are upper case.
func (e *Encryption) reloadersWithHTTP() map[string]*tlskeys.Reloader {
	reloaders := maps.Clone(e.reloaders)
	if e.http != nil {
		reloaders["http"] = e.http
	}
	return reloaders
}

// RejectedCertificates returns why the latest reload has failed, for each listener where it has. No reason has a path.
func (e *Encryption) RejectedCertificates() map[string]string {
	reasons := map[string]string{}
	for name, reloader := range e.reloadersWithHTTP() {
		if reason := reloader.Rejection(); reason != "" {
			reasons[name] = reason
		}
	}
	return reasons
}

// Certificates returns the current certificate of each TLS listener that has one.
func (e *Encryption) Certificates() map[string]*x509.Certificate {
	all := map[string]*x509.Certificate{}
	for name, reloader := range e.reloadersWithHTTP() {
		if c := reloader.Certificate(); c != nil {
			all[name] = c
		}
	}
	return all
}

// Covers reports whether a client that connects to a TLS listener at this host gets a certificate for that host.
func (e *Encryption) Covers(listener, host string) bool {
	reloader := e.reloaders[listener]
	return reloader != nil && reloader.Covers(host)
}

// checkAnyListenerUsable returns an error if no client can connect because no listener has a key. As in Kafka, it is
// not an error if only some listeners have no key; TLS handshakes on those listeners fail.
func (e *Encryption) checkAnyListenerUsable() error {
	for _, l := range e.cfg.Listeners {
		if k := e.reloaders[l.Name]; k == nil || k.Certificate() != nil {
			return nil
		}
	}
	l := e.cfg.Listeners[0]
	return fmt.Errorf("%s: listener %s uses %s, but has no key store or certificate; set %s, pass --%s, or use PLAINTEXT",
		e.cfg.Static.Origin("listeners"), l.Name, l.Protocol, tlskeys.KeystoreLocation, tlskeys.CertificateFile)
}

// newEncryption reads the keys of all TLS listeners. Its error names the invalid setting and its source.
func newEncryption(cfg *config.Config, log *slog.Logger, layers config.Layers) (*Encryption, error) {
	e := &Encryption{cfg: cfg, tlsFlags: cfg.TLS(), log: log, reloaders: map[string]*tlskeys.Reloader{},
		rules:  map[string]subject.Rules{},
		layers: layers, warned: map[string]time.Time{}}
	if err := e.generateCertificate(); err != nil {
		return nil, fmt.Errorf("--tls: failed to create a certificate: %w; pass your own with --tls-cert and --tls-key", err)
	}
	for _, l := range cfg.Listeners {
		if err := cmp.Or(checkPrincipalBuilder(cfg, layers, l), checkCertificateChecks(cfg, layers, l)); err != nil {
			return nil, err
		}
		if !l.Protocol.TLS() {
			continue
		}
		rules, err := subject.ParseRules(e.layers.OfListener(l.Name, principalRules))
		if err != nil {
			return nil, cfg.Static.ListenerProblem(l.Name, principalRules, err)
		}
		e.rules[l.Name] = rules
		if e.reloaders[l.Name], err = tlskeys.NewReloader(e.settings(l.Name, e.layers)); err != nil {
			return nil, e.problem(l.Name, err)
		}
		e.warnOfTruststore(l.Name)
	}
	return e, e.encryptHTTP()
}

// settings returns the TLS settings of one listener.
func (e *Encryption) settings(listener string, layers config.Layers) tlskeys.Settings {
	kafkaSettings := listenerSettings(e.cfg, layers, e.listener(listener))
	return func(name string) string {
		switch {
		case name != tlskeys.CertificateFile && name != tlskeys.KeyFile:
			return kafkaSettings(name)
		case !e.tlsFlags.On:
			// Without --tls, a certificate that is generated or configured is for the HTTP listener only.
			return ""
		case name == tlskeys.CertificateFile:
			return e.tlsFlags.CertFile
		}
		return e.tlsFlags.KeyFile
	}
}

// listener returns a listener by name. It must exist.
func (e *Encryption) listener(name string) config.Listener {
	return e.cfg.Listeners[slices.IndexFunc(e.cfg.Listeners, func(l config.Listener) bool { return l.Name == name })]
}

// problem adds the source of the offending setting to an error.
func (e *Encryption) problem(listener string, err error) error {
	at, ok := errors.AsType[*tlskeys.SettingError](err)
	if !ok {
		return fmt.Errorf("listener %s: %w", listener, err)
	}
	_, ofTruststore := javaTruststore[at.Setting]
	if ofTruststore && usesJavaTruststore(e.cfg, e.layers, e.listener(listener)) {
		return javaTruststoreProblem(e.cfg, listener, at)
	}
	return e.cfg.Static.ListenerProblem(listener, at.Setting, at.Err)
}

// Encrypt wraps the listener in TLS if its protocol requires that.
func (e *Encryption) Encrypt(name string, l net.Listener) net.Listener {
	reloader, encrypted := e.reloaders[name]
	if !encrypted {
		return l
	}
	t := &wire.TLS{Config: reloader.Config}
	// Derive the principal from the client certificate only if the listener doesn't use SASL.
	if !e.listener(name).Protocol.SASL() {
		rules := e.rules[name]
		t.Principal = func(c *x509.Certificate) (auth.Principal, error) { return principal(rules, c) }
	}
	return wire.Encrypted(l, t)
}

func principal(rules subject.Rules, c *x509.Certificate) (auth.Principal, error) {
	name, err := subject.Name(c.RawSubject)
	if err != nil {
		return auth.Principal{}, err
	}
	user, matched := rules.Apply(name)
	if !matched {
		return auth.Principal{}, fmt.Errorf("no rule of %s matches the client certificate's subject %q", principalRules, name)
	}
	return auth.User(user), nil
}
