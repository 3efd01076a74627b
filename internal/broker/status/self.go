package status

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// internalListener is the name under which the inter-broker port's certificate is reported.
const internalListener = "internal"

// self provides the broker's information for GET /status and GET /config.
type self struct {
	view    *View
	started time.Time
}

// Self returns the source of GET /status and GET /config. The broker's uptime counts from this call.
func (v *View) Self() httpapi.Self { return self{view: v, started: time.Now()} }

func (s self) Status() httpapi.BrokerStatus {
	cfg := s.view.cfg.Load()
	status := httpapi.BrokerStatus{Profile: string(cfg.Profile), Started: s.started, Now: time.Now(),
		Listeners: []string{}, Capacities: []httpapi.Capacity{}, Warnings: len(cfg.Warnings),
		RejectedCertificates: s.rejectedCertificates()}
	for _, l := range cfg.Listeners {
		for i, address := range l.Addresses {
			if host, anyPort := strings.CutSuffix(address, ":0"); anyPort && i == 0 && s.view.source.Started() {
				address = host + ":" + strconv.Itoa(s.view.source.BoundPort(l))
			}
			status.Listeners = append(status.Listeners, l.Name+"://"+address)
		}
	}
	live := s.view.source.Live()
	if live == nil {
		return status
	}
	status.Scrub = live.Node.Scrubber().Stats().Coverage
	status.Tier = tierStatus(live.Node)
	status.Capacities = append(status.Capacities, live.Capacities()...)
	return status
}

func (s self) Certificates() []httpapi.Certificate {
	all := []httpapi.Certificate{}
	if c := s.view.cfg.Load().Cluster; c != nil && c.CertFile != "" {
		// The error is ignored here, because the inter-broker listener logs a warning about an unreadable certificate.
		if chain, err := tlskeys.Certificates("", c.CertFile); err == nil {
			// Brokers can use certificates that are only for client authentication.
			all = append(all, httpapi.Certificate{Listener: internalListener, Ends: chain[0].NotAfter,
				Unusable: tlskeys.NotYetValid(chain[0], time.Now())})
		}
	}
	certificates := s.view.source.Certificates()
	for _, name := range slices.Sorted(maps.Keys(certificates)) {
		c := certificates[name]
		all = append(all, httpapi.Certificate{Listener: name, Ends: c.NotAfter, Unusable: tlskeys.Unusable(c, time.Now())})
	}
	return all
}

func (s self) rejectedCertificates() (all []httpapi.RejectedCertificate) {
	if p := s.view.peers.Load(); p != nil {
		if err := p.ReloadError(); err != nil {
			c := s.view.cfg.Load().Cluster
			reason := tlskeys.WithoutPaths(err, c.CertFile, c.KeyFile, c.CAFile)
			all = append(all, httpapi.RejectedCertificate{Listener: internalListener, Reason: reason})
		}
	}
	reasons := s.view.source.RejectedCertificates()
	for _, name := range slices.Sorted(maps.Keys(reasons)) {
		all = append(all, httpapi.RejectedCertificate{Listener: name, Reason: reasons[name]})
	}
	return all
}

func (s self) Settings(defaults bool) httpapi.Settings {
	cfg := s.view.cfg.Load()
	settings := httpapi.Settings{Settings: cfg.Effective(defaults), Warnings: []string{}}
	if live := s.view.source.Live(); live != nil {
		settings.Settings = config.WithChanges(settings.Settings,
			live.Node.Image().Layers(cfg.Static, cfg.NodeID, ""))
	}
	for _, w := range cfg.Warnings {
		settings.Warnings = append(settings.Warnings, w.String())
	}
	return settings
}
