package broker

import (
	"context"
	"net/http"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/internal/registry"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/registry/rest"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// schemaRegistry is the broker's schema registry. It survives resets, and detects when a reset has replaced its topic.
type schemaRegistry struct {
	// service exists even if the registry is disabled, because this broker may be the leader of the schemas topic and must
	// then serve requests from the registries of other brokers.
	service *registry.Registry
	topic   string
	cors    httpapi.CORS
	routes  *rest.Handler // nil if disabled
}

// newRegistry creates the schema registry without reading or starting anything.
func (b *Broker) newRegistry() {
	r := &b.registry
	r.topic = b.cfg.Registry.Topic
	r.cors = httpapi.CORS{Origins: b.cfg.Registry.AllowOrigins, Methods: b.cfg.Registry.AllowMethods}
	r.service = registry.New(registry.Config{Broker: b.forRegistry, Logger: b.log,
		DefaultLevel: catalog.Level(b.cfg.Registry.Level), History: &b.options.History.SchemaIDs})
	if b.cfg.Registry.On {
		r.routes = rest.New(rest.Config{Registry: r.service, Permissions: topicsToWrite, Version: b.cfg.Version})
	}
}

func (b *Broker) forRegistry() registry.Broker {
	s := b.live()
	if s == nil {
		return registry.Broker{Topic: b.registry.topic}
	}
	found := registry.Broker{Node: s.node, Static: s.broker.cfg.Static, Topic: b.registry.topic}
	// A reset is in progress if stateLock is held and the broker is ready. A shutdown also holds the lock, but clears the
	// ready flag first.
	resetting := len(b.stateLock) > 0 && b.ready.Load()
	found.Resetting = resetting || b.settingUp.Load()
	found.BeforeChange = s.links.BeforeSchemaChange
	found.AfterMiss = s.links.RefreshSchemas
	if s.membership != nil {
		found.Call = s.membership.peers.Call
	}
	return found
}

// ingest returns the component that validates client records before they are appended. It validates against the schemas
// topic even if the registry's HTTP API is off, because an external schema registry may write to that topic.
func (b *Broker) ingest() ingest.Gate { return ingest.Gate{Schemas: b.registry.service} }

func (s controlledState) Ingest() ingest.Gate { return s.broker.ingest() }

func topicsToWrite(r *http.Request) registry.Permissions {
	caller := httpauth.CallerOf(r.Context())
	const write, onTopic = kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic
	return registry.Permissions{
		May:       func(topic string) bool { return caller.May(write, onTopic, topic) },
		Authorize: func(topic string) bool { return caller.Authorize(write, onTopic, topic) },
	}
}

// forHTTP adapts the registry to package httpapi.
func (r *schemaRegistry) forHTTP(wrap func(http.Handler) http.Handler) *httpapi.Registry {
	if r.routes == nil {
		return &httpapi.Registry{Stats: r.stats}
	}
	return &httpapi.Registry{Handler: r.routes, Wrap: wrap, Reject: r.routes.Reject, Stats: r.stats, CORS: r.cors}
}

func (r *schemaRegistry) stats(ctx context.Context) httpapi.RegistryStats {
	stats := httpapi.RegistryStats{Errors: map[string]uint64{}}
	for k, n := range r.service.Rejections() {
		stats.Rejections = append(stats.Rejections, httpapi.RejectedRecords{Topic: k.Topic, Reason: k.Reason, Count: n})
	}
	if r.routes == nil {
		return stats
	}
	for code, n := range r.routes.ErrorCounts() {
		stats.Errors[strconv.Itoa(int(code))] = n
	}
	if counts, ok := r.service.Counts(ctx); ok {
		stats.Subjects, stats.Versions, stats.Schemas = counts.Subjects, counts.Versions, map[string]int{}
		for language, n := range counts.Schemas {
			stats.Schemas[string(language)] = n
		}
	}
	return stats
}

// schemas returns the source of schemas for decoding and encoding records, or nil if the registry is disabled.
func (b *Broker) schemas() serde.Source {
	if r := b.Registry(); r != nil {
		return r
	}
	return nil
}

// Registry returns the schema registry, or nil if it is disabled.
func (b *Broker) Registry() *registry.Registry {
	if b.registry.routes == nil {
		return nil
	}
	return b.registry.service
}

// RegistryHandler returns the registry's HTTP handler for authenticated requests, or nil if the registry is disabled.
func (b *Broker) RegistryHandler() http.Handler { return b.http.RegistryAPI() }

// RegistryURL returns the registry's URL for local clients, or "" if it is disabled or has no port.
func (b *Broker) RegistryURL() string {
	location := b.httpPorts.RegistryLocation(b.cfg, httpapi.RegistryPath)
	switch {
	case location == "":
		return ""
	case b.encryption.HasHTTP():
		return "https://" + location
	}
	return "http://" + location
}

// registryCalls routes other brokers' schema registry requests to the registry, and all other requests to the
// membership.
type registryCalls struct {
	*membership
	service *registry.Registry
}

// Call implements peers.Handler.
func (c registryCalls) Call(ctx context.Context, from int32, request []byte) []byte {
	if registry.IsCall(request) && from >= 0 {
		return c.service.HandleCall(ctx, request)
	}
	return c.membership.Call(ctx, from, request)
}
