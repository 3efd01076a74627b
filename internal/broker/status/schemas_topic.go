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
	// SharedSchemaIDs describes the IDs that name two schemas. found is false if none is known when ctx ends.
	SharedSchemaIDs(ctx context.Context) (_ registry.TopicWarning, found bool)
}

// addSchemasTopicWarnings warns if the schema registry's topic loses schemas, and reports IDs that it can't serve.
func (v *View) addSchemasTopicWarnings(ctx context.Context, status *httpapi.ClusterStatus) {
	source, ok := v.source.(RegistrySource)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, damageQueryTimeout)
	defer cancel()
	if shared, found := source.SharedSchemaIDs(ctx); found {
		status.AddProblems(httpapi.Problem{Kind: httpapi.ProblemSharedSchemaID, Cause: shared.Cause, Remedy: shared.Remedy})
	}
	for _, w := range source.SchemasTopicWarnings(ctx) {
		status.Warnings = append(status.Warnings, w.Cause+"; "+w.Remedy)
	}
}
