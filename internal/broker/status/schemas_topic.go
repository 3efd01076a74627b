package status

import (
	"context"

	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/registry"
)

// RegistrySource is a Source that has a schema registry.
type RegistrySource interface {
	// SchemasTopicWarnings returns what is wrong with the registry's topic, or nil if the registry is off. It leaves out
	// what other brokers haven't reported when ctx ends.
	SchemasTopicWarnings(ctx context.Context) []registry.TopicWarning
}

// addSchemasTopicWarnings warns if the schema registry's topic loses schemas.
func (v *View) addSchemasTopicWarnings(ctx context.Context, status *httpapi.ClusterStatus) {
	source, ok := v.source.(RegistrySource)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, damageQueryTimeout)
	defer cancel()
	for _, w := range source.SchemasTopicWarnings(ctx) {
		status.Warnings = append(status.Warnings, w.Cause+"; "+w.Remedy)
	}
}
