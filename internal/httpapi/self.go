package httpapi

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi/prom"
)

// Self describes this broker process.
type Self interface {
	// Status returns the fields that only the broker can provide. The Server fills in the others from its Deps.
	Status() BrokerStatus
	// Certificates returns the certificates that the broker presents.
	Certificates() []Certificate
	// Settings returns the effective settings, without secrets. If defaults is set, it includes Kafka properties that have
	// their default value.
	Settings(defaults bool) Settings
}

// BrokerStatus is the response to GET /status. Like the metrics, it needs no authentication.
type BrokerStatus struct {
	Version string    `json:"version"`
	Profile string    `json:"profile"`
	Started time.Time `json:"started"`
	// Now is the system time on the broker's machine.
	Now   time.Time `json:"now"`
	Ready bool      `json:"ready"`
	// Waiting describes the cluster condition that keeps the broker from becoming ready.
	Waiting     string      `json:"waiting,omitempty"`
	WaitingKind ProblemKind `json:"waitingKind,omitempty"`
	// Listeners lists the listeners as NAME://HOST:PORT.
	Listeners   []string `json:"listeners"`
	Connections int      `json:"connections"`
	// Capacities lists the disks and budgets that limit how much data the broker can store.
	Capacities   []Capacity    `json:"rooms"`
	Certificates []Certificate `json:"certificates"`
	// RejectedCertificates lists the listeners that still present their previous certificate. Older brokers omit it.
	RejectedCertificates []RejectedCertificate `json:"rejectedCertificates,omitempty"`
	// Warnings counts the warnings about settings.
	Warnings int `json:"settingsWarnings"`
	// Tier is nil without tiered storage.
	Tier *TierStatus `json:"tieredStorage,omitempty"`
	// Scrub is nil if segments aren't verified in the background.
	Scrub *scrub.Coverage `json:"scrub,omitempty"`
}

// Capacity is the size and free space of a data directory's disk, or of a budget.
type Capacity struct {
	// Name is the directory's path, DiskBudgetName or MemoryBudgetName.
	Name string `json:"name"`
	// TotalBytes and FreeBytes are -1 if they aren't known.
	TotalBytes int64 `json:"totalBytes"`
	FreeBytes  int64 `json:"freeBytes"`
	// TotalInodes and FreeInodes are 0 if the file system doesn't report inodes.
	TotalInodes int64 `json:"totalInodes,omitempty"`
	FreeInodes  int64 `json:"freeInodes,omitempty"`
	// Failed is true if the directory has been taken offline.
	Failed bool `json:"failed,omitempty"`
}

// The names of the budgets.
const (
	DiskBudgetName   = "--disk-budget"
	MemoryBudgetName = "--memory-budget"
)

// Certificate is a certificate that the broker presents.
type Certificate struct {
	// Listener is a listener's name, "http", or "internal" for the inter-broker port.
	Listener string    `json:"listener"`
	Ends     time.Time `json:"ends"`
	// Unusable is why clients reject the certificate, apart from its expiry. Older brokers omit it.
	Unusable string `json:"unusable,omitempty"`
}

// RejectedCertificate says why a listener has rejected a renewed certificate.
type RejectedCertificate struct {
	// Listener is as in Certificate.
	Listener string `json:"listener"`
	// Reason has no path, because GET /status needs no authentication.
	Reason string `json:"reason"`
}

// Settings is the response to GET /config.
type Settings struct {
	Settings []config.EffectiveSetting `json:"settings"`
	Warnings []string                  `json:"warnings"`
}

func (s *Server) status(w http.ResponseWriter, _ *http.Request) {
	status := s.deps.Self.Status()
	status.Version, status.Ready, status.Certificates = s.deps.Version, s.deps.Ready(), s.deps.Self.Certificates()
	if !status.Ready && s.deps.Cluster != nil {
		waiting := s.deps.Cluster.Waiting()
		status.Waiting, status.WaitingKind = waiting.Cause, waiting.Kind
	}
	if s.deps.Connections != nil {
		status.Connections = s.deps.Connections.Connections().Open
	}
	document, err := json.MarshalIndent(status, "", "  ")
	writeJSON(w, document, err)
}

func (s *Server) settings(w http.ResponseWriter, r *http.Request) {
	settings := s.deps.Self.Settings(r.URL.Query().Get("all") == "true")
	document, err := json.MarshalIndent(settings, "", "  ")
	writeJSON(w, document, err)
}

// collectSelf exports tiered storage, the capacity of the data directories and the expiry of the certificates.
func (s *Server) collectSelf(page *prom.Page) {
	if s.deps.Self == nil {
		return
	}
	size := prom.New("kbroker_data_dir_size_bytes", "Size of the file system that a data directory is on.", "dir")
	free := prom.New("kbroker_data_dir_free_bytes", "Free space of the file system that a data directory is on.", "dir")
	status := s.deps.Self.Status()
	if status.Tier != nil {
		status.Tier.collect(metricWriter{page})
	}
	for _, r := range status.Capacities {
		if r.Name != DiskBudgetName && r.Name != MemoryBudgetName && r.TotalBytes > 0 && r.FreeBytes >= 0 {
			page.Gauge(size, float64(r.TotalBytes), r.Name)
			page.Gauge(free, float64(r.FreeBytes), r.Name)
		}
	}
	ends := prom.New("kbroker_certificate_end_timestamp_seconds",
		"Expiry time of a certificate that this broker presents.", "listener")
	for _, c := range s.deps.Self.Certificates() {
		page.Gauge(ends, float64(c.Ends.Unix()), c.Listener)
	}
}
