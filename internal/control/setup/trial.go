package setup

import (
	"context"
	"log/slog"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/registry"
)

// CheckReset returns the error that the schemas and records would cause after a reset, if the broker has started
// although the registry rejected a schema. That schema may be invalid, or only incompatible with what the reset erases.
// It changes nothing.
func (f *File) CheckReset(ctx context.Context, t Target) error {
	// With --restore, a reset returns to a snapshot, whose subjects and topics the file leaves alone.
	if !f.hasRejected.Load() || t.Config.Restore() != "" {
		return nil
	}
	t.isTrial = true
	t.Log = slog.New(slog.DiscardHandler)
	schemas, preview, err := t.planSchemas(ctx, f)
	if err != nil {
		return err
	}

	p := &plan{schemas: schemas, postponed: map[string]bool{}, cache: new(cache)}
	for _, declared := range f.topics {
		if declared.Partitions <= 0 {
			declared.Partitions = int32(t.settingsOf(topic{}).Int(config.Broker, "num.partitions"))
		}
		if err := t.encodeOrPostpone(ctx, p, declared, preview, func(int, *preparedRecord, int64) {}); err != nil {
			return err
		}
	}
	return nil
}

// previewRegistry returns a copy of the registry that a plan starts from.
func (t Target) previewRegistry(ctx context.Context) (registry.Preview, error) {
	if t.isTrial {
		return t.Registry.EmptyPreview(), nil
	}
	return t.Registry.Preview(ctx)
}

// image returns the metadata whose dynamic configs apply to a planned topic.
func (t Target) image() *metadata.Image {
	if t.isTrial {
		return &metadata.Image{}
	}
	return t.Node.Image()
}
