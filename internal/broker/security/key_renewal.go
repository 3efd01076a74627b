package security

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// keyCheckInterval is how often key and certificate files are checked for changes.
	keyCheckInterval = 10 * time.Second
	// expiryWarningInterval is how often a warning is logged for a certificate that expires soon.
	expiryWarningInterval = 24 * time.Hour
)

// ApplyConfigs reloads the keys of the listeners whose dynamic TLS configs have changed. If the new configs are
// invalid, it logs an error and keeps the current keys.
func (e *Encryption) ApplyConfigs(layers config.Layers) {
	e.mu.Lock()
	defer e.mu.Unlock()
	before := e.layers
	e.layers = layers
	for _, listener := range slices.Sorted(maps.Keys(e.reloaders)) {
		if sameKeys(before, e.layers, listener) {
			continue
		}
		if err := e.reloaders[listener].Replace(e.settings(listener, e.layers)); err != nil {
			e.log.Error("the new TLS certificate or key is invalid; keeping the current "+
				"one", "listener", listener, "error", err)
			continue
		}
		e.log.Info("TLS certificate reloaded", "listener", listener, "subject", e.reloaders[listener].Certificate().Subject)
	}
}

// sameKeys reports whether a listener's TLS key configs are the same in a and b.
func sameKeys(a, b config.Layers, listener string) bool {
	for _, k := range config.Keys(config.Broker) {
		if isTLSSetting(k.Name) && a.OfListener(listener, k.Name) != b.OfListener(listener, k.Name) {
			return false
		}
	}
	return true
}

func isTLSSetting(name string) bool { return len(name) > 4 && name[:4] == "ssl." }

// Run renews the generated certificate, reloads changed files, and warns about expiring certificates until ctx is done.
func (e *Encryption) Run(ctx context.Context) error {
	if len(e.reloaders) == 0 && e.http == nil {
		return nil
	}
	ticker := time.NewTicker(keyCheckInterval)
	defer ticker.Stop()
	for {
		e.renew(time.Now())
		e.refresh(time.Now())
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		if e.sharesCA() {
			e.shareCA(ctx, e.node())
		}
	}
}

// refresh reloads the files that have changed.
func (e *Encryption) refresh(now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := maps.Clone(e.reloaders)
	if e.http != nil {
		all["HTTP"] = e.http
	}
	for _, listener := range slices.Sorted(maps.Keys(all)) {
		k := all[listener]
		if changed, err := k.Refresh(); err != nil {
			if now.Sub(e.warned[listener]) >= time.Minute {
				e.log.Warn("the new TLS certificate or key is invalid; keeping the current "+
					"one", "listener", listener, "error", err)
				e.warned[listener] = now
			}
			continue
		} else if changed {
			e.log.Info("TLS certificate reloaded", "listener", listener, "subject", k.Certificate().Subject)
			delete(e.warned, listener)
		}
		if k.Certificate() == nil {
			if now.Sub(e.warned[listener]) >= expiryWarningInterval {
				e.log.Warn("TLS listener has no key store or certificate, so it rejects all connections",
					"listener", listener, "missing", config.ListenerName(listener, tlskeys.KeystoreLocation))
				e.warned[listener] = now
			}
			continue
		}
		if warning := tlskeys.Warning(k.Certificate(), now); warning != "" &&
			now.Sub(e.warned[listener]) >= expiryWarningInterval {
			e.log.Warn("TLS certificate expires soon, has expired or is not yet valid", "listener", listener, "reason", warning)
			e.warned[listener] = now
		}
	}
}
