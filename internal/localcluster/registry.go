package localcluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"

	"github.com/kbroker/kbroker/internal/base/httpjson"
	"github.com/kbroker/kbroker/internal/registry"
	"github.com/kbroker/kbroker/internal/registry/catalog"
)

var errRegistryOff = errors.New("the schema registry is disabled. Enable it with --registry=on")

// Schema is a subject version that a cluster starts with.
type Schema struct {
	Subject string
	catalog.Content
}

// registryPort is the port of a cluster's schema registry. It belongs to the cluster, so it stays open when individual
// brokers stop.
type registryPort struct {
	mu   sync.Mutex
	url  string
	stop func() // nil while the port isn't open
}

// fillSchemas registers the cluster's initial schemas.
func (c *Cluster) fillSchemas(ctx context.Context, schemas []Schema) error {
	for _, s := range schemas {
		b := c.servingBroker()
		if b == nil || b.Registry() == nil {
			return errRegistryOff
		}
		change := catalog.Change{Kind: catalog.Register, Subject: catalog.Qualify(catalog.DefaultContext, s.Subject),
			Draft: catalog.Draft{Content: s.Content}}
		if _, err := b.Registry().Change(ctx, change, registry.Unrestricted); err != nil {
			return fmt.Errorf("registering the schema of subject %s: %w", s.Subject, err)
		}
	}
	return nil
}

// serveRegistry passes a registry request to one of the running brokers. The caller must reject cross-site requests.
func (c *Cluster) serveRegistry(w http.ResponseWriter, r *http.Request) {
	switch b := c.servingBroker(); {
	case b == nil:
		rejectRegistryRequest(w, http.StatusServiceUnavailable, "no broker is running")
	case b.RegistryHandler() == nil:
		rejectRegistryRequest(w, http.StatusForbidden, errRegistryOff.Error())
	default:
		b.RegistryHandler().ServeHTTP(w, r)
	}
}

func rejectRegistryRequest(w http.ResponseWriter, status int, reason string) {
	httpjson.Write(w, status, catalog.Error{Code: catalog.Code(status), Message: reason})
}

// RegistryURL returns the URL of the cluster's schema registry. The first call opens a port on 127.0.0.1 for it, which
// stays open until CloseRegistry or Close.
func (c *Cluster) RegistryURL() (string, error) {
	p := &c.registry
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.url != "" {
		return p.url, nil
	}
	if b := c.servingBroker(); b == nil {
		return "", errors.New("no broker is running")
	} else if b.Registry() == nil {
		return "", errRegistryOff
	}
	addr, stop, err := c.security.openRegistryPort("", http.HandlerFunc(c.serveRegistry))
	if err != nil {
		return "", err
	}
	u := url.URL{Scheme: "http", Host: addr.String()}
	if c.security.registryTLS != nil {
		u.Scheme = "https"
	}
	if s := c.Security(); c.members[0].spec.Security != "" && s != nil && s.Username != "" {
		u.User = url.UserPassword(s.Username, s.Password)
	}
	p.url, p.stop = u.String(), stop
	return p.url, nil
}

// CloseRegistry closes the port of RegistryURL permanently, if it is open.
func (c *Cluster) CloseRegistry() {
	p := &c.registry
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stop != nil {
		p.stop()
		p.stop = nil
	}
}
