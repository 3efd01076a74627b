package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/rest"
)

const (
	// maxClusters is the maximum number of clusters per Host.
	maxClusters = 100
	// maxClusterName is the maximum length of a cluster ID.
	maxClusterName = 64
)

// Host runs the clusters that the control API creates (control.Clusters). The zero Host is ready for use.
type Host struct {
	// Address is the host that the brokers listen on. The default is 127.0.0.1.
	Address string
	Logger  *slog.Logger // may be nil
	// Setup is the setup file of the broker that runs the Host, or empty.
	Setup string

	mu           sync.Mutex
	clusters     map[string]*hostedCluster
	generatedIDs int // how many IDs were generated
}

// hostedCluster is a Host's entry for one cluster.
type hostedCluster struct {
	ready   chan struct{} // closed when the fields below are set
	cluster *Cluster      // nil if it failed to start
	handler http.Handler
	info    control.ClusterInfo
	err     error
	// closed is closed when the cluster is removed from the Host.
	closed chan struct{}
}

// Make starts a cluster, and returns when it is ready. An existing cluster with the same ID is left unchanged.
func (h *Host) Make(ctx context.Context, r control.ClusterRequest) (control.ClusterInfo, error) {
	if r.Brokers < 0 || r.Brokers > MaxBrokers {
		return control.ClusterInfo{}, rest.BadRequest("a cluster can't have %d brokers: the number must be between 1 and %d",
			r.Brokers, MaxBrokers)
	}
	if n := max(r.Brokers, 1); r.Port < 0 || r.Port > 65536-n {
		return control.ClusterInfo{}, rest.BadRequest("cannot assign %d consecutive ports starting at %d: the first port must "+
			"be between 1 and %d",
			n, r.Port, 65536-n)
	}
	if onePerBroker := r.Port == 0 && len(r.Ports) == max(r.Brokers, 1); len(r.Ports) > 0 && !onePerBroker {
		return control.ClusterInfo{}, rest.BadRequest("ports must list one port for each broker, and port must not be set")
	}
	if !validName(r.ID) {
		return control.ClusterInfo{}, rest.BadRequest("invalid cluster ID %q: use at most %d letters, digits, '-' and '_'",
			r.ID, maxClusterName)
	}
	c, first, err := h.findOrAdd(&r)
	if err != nil {
		return control.ClusterInfo{}, err
	}
	if !first {
		select {
		case <-c.ready:
			if c.err == nil && r.Brokers != 0 && r.Brokers != c.info.Brokers {
				return c.info, &rest.Problem{Status: http.StatusConflict, State: c.info, Text: fmt.Sprintf(
					"cluster %s has %d brokers, not %d. Use another ID, or DELETE it first", r.ID, c.info.Brokers, r.Brokers)}
			}
			return c.info, c.err
		case <-ctx.Done():
			return control.ClusterInfo{}, ctx.Err()
		}
	}
	c.cluster, c.err = h.start(ctx, r)
	if c.err != nil {
		h.mu.Lock()
		delete(h.clusters, r.ID)
		h.mu.Unlock()
	} else {
		c.handler = c.cluster.handler()
		c.info = control.ClusterInfo{ID: r.ID, Bootstrap: strings.Join(reachable(c.cluster.Addrs()), ","),
			Control: "/v1/clusters/" + r.ID, Registry: "/v1/clusters/" + r.ID + "/registry", Brokers: c.cluster.Len(),
			Security: c.cluster.Security()}
	}
	close(c.ready)
	return c.info, c.err
}

// handler serves the cluster's control API, and its schema registry under /registry. It doesn't use http.ServeMux,
// which cleans paths and would therefore redirect requests for subjects whose names contain slashes or dots.
func (c *Cluster) handler() http.Handler {
	calls, registry := c.Control().Handler(), http.StripPrefix("/registry", http.HandlerFunc(c.serveRegistry))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/registry" || strings.HasPrefix(r.URL.Path, "/registry/") {
			if s := c.Security(); s != nil && s.Username != "" { // the parent broker has already authenticated the caller
				r = r.Clone(r.Context())
				r.SetBasicAuth(s.Username, s.Password)
			}
			registry.ServeHTTP(w, r)
			return
		}
		calls.ServeHTTP(w, r)
	})
}

// findOrAdd returns the cluster with the request's ID, or a new entry that the caller must fill in. If the request has
// no ID, it generates one.
func (h *Host) findOrAdd(r *control.ClusterRequest) (c *hostedCluster, first bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for r.ID == "" {
		h.generatedIDs++
		if id := strconv.Itoa(h.generatedIDs); h.clusters[id] == nil {
			r.ID = id
		}
	}
	if c := h.clusters[r.ID]; c != nil {
		return c, false, nil
	}
	if len(h.clusters) >= maxClusters {
		return nil, false, &rest.Problem{Status: http.StatusServiceUnavailable,
			Text: fmt.Sprintf("there are already %d clusters, which is the limit. DELETE those that you no longer "+
				"need", maxClusters)}
	}
	if h.clusters == nil {
		h.clusters = map[string]*hostedCluster{}
	}
	c = &hostedCluster{ready: make(chan struct{}), closed: make(chan struct{})}
	h.clusters[r.ID] = c
	return c, true, nil
}

func (h *Host) start(ctx context.Context, r control.ClusterRequest) (*Cluster, error) {
	spec := Spec{Brokers: r.Brokers, Settings: h.settingsOf(r), Port: r.Port, Ports: r.Ports, Filled: r.Topics,
		IDsFromZero: r.IDsFromZero, Logger: h.Logger, Security: r.Security, Flags: map[string][]string{
			"listen": {net.JoinHostPort(cmp.Or(h.Address, "127.0.0.1"), "0")}, "log-level": {"warn"}}}
	if r.KafkaVersion != "" {
		spec.Flags["kafka-version"] = []string{r.KafkaVersion}
	}
	if r.Setup {
		spec.Flags["setup"] = []string{h.Setup}
	}
	if h.Logger != nil {
		spec.Logger = h.Logger.With("in", r.ID)
	}
	c, err := Start(ctx, spec)
	if err != nil {
		return nil, rest.BadRequest("the cluster can't start: %v", err)
	}
	if err := c.security.ServeRegistry(h.Address, http.HandlerFunc(c.serveRegistry)); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// settingsOf returns a request's broker properties, without the unknown ones of Override.
func (h *Host) settingsOf(r control.ClusterRequest) map[string]string {
	settings := map[string]string{}
	for name, value := range r.Override {
		if k, known := config.LookupBroker(name); known && !k.DynamicOnly {
			settings[name] = value
		} else if h.Logger != nil {
			h.Logger.Warn("setting may not have the intended effect", "in", r.ID, "setting", name,
				"reason", "ignoring unknown broker property")
		}
	}
	maps.Copy(settings, r.Config)
	return settings
}

// validName reports whether an ID can be used in a path. "" is valid, and means that an ID is generated.
func validName(id string) bool {
	return len(id) <= maxClusterName && !strings.ContainsFunc(id, func(r rune) bool {
		return (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z') && r != '-' && r != '_'
	})
}

// reachable converts listen addresses to addresses that local clients can connect to.
func reachable(addrs []string) []string {
	for i, a := range addrs {
		if at, err := netip.ParseAddrPort(a); err == nil && at.Addr().IsUnspecified() {
			addrs[i] = net.JoinHostPort("localhost", strconv.Itoa(int(at.Port())))
		}
	}
	return addrs
}

// find returns a cluster that is ready, or nil.
func (h *Host) find(id string) *hostedCluster {
	h.mu.Lock()
	c := h.clusters[id]
	h.mu.Unlock()
	if c != nil {
		select {
		case <-c.ready:
			if c.err == nil {
				return c
			}
		default:
		}
	}
	return nil
}

// List lists the clusters that are ready, ordered by ID.
func (h *Host) List() []control.ClusterInfo {
	h.mu.Lock()
	ids := make([]string, 0, len(h.clusters))
	for id := range h.clusters {
		ids = append(ids, id)
	}
	h.mu.Unlock()
	slices.Sort(ids)
	all := []control.ClusterInfo{}
	for _, id := range ids {
		if c := h.find(id); c != nil {
			all = append(all, c.info)
		}
	}
	return all
}

// Handler returns the control API of a cluster, or nil for an unknown ID.
func (h *Host) Handler(id string) http.Handler {
	if c := h.find(id); c != nil {
		return c.handler
	}
	return nil
}

// Close stops a cluster and discards its data. An unknown ID is ignored.
func (h *Host) Close(id string) error {
	if c := h.find(id); c != nil {
		return h.close(id, c)
	}
	return nil
}

// CloseWith ties a cluster's lifetime to ctx: it stops the cluster when ctx is canceled. It blocks until then, or until
// another call closes the cluster.
func (h *Host) CloseWith(ctx context.Context, id string) {
	c := h.find(id)
	if c == nil {
		return
	}
	select {
	case <-c.closed:
	case <-ctx.Done():
		if err := h.close(id, c); err != nil && h.Logger != nil {
			h.Logger.Warn("a broker of a test cluster had failed by the time the cluster was closed", "in", id, "error", err)
		}
	}
}

func (h *Host) close(id string, c *hostedCluster) error {
	h.mu.Lock()
	if h.clusters[id] == c {
		delete(h.clusters, id)
		close(c.closed)
	}
	h.mu.Unlock()
	return c.cluster.Close()
}

// CloseAll stops all clusters.
func (h *Host) CloseAll() error {
	var errs []error
	for _, c := range h.List() {
		errs = append(errs, h.Close(c.ID))
	}
	return errors.Join(errs...)
}
