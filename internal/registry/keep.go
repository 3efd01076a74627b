package registry

import (
	"bytes"
	"context"
	"errors"

	"github.com/kbroker/kbroker/internal/registry/catalog"
)

// maxKeptBytes limits the size of the records that Keep preserves. They must fit into one inter-broker request.
const maxKeptBytes = 32 << 20

var errResetting = errors.New("the broker is being reset")

type clientKey struct{}

// ForClient marks a context as belonging to a client's request. Such requests wait while the broker is being reset, so
// that a new schema cannot be assigned the ID of a schema that is being restored.
func ForClient(ctx context.Context) context.Context { return context.WithValue(ctx, clientKey{}, true) }

// mustWait reports whether a request must wait for a reset to finish.
func (r *Registry) mustWait(ctx context.Context, b Broker) bool {
	return (b.Resetting || r.keepsInProgress.Load() > 0) && ctx.Value(clientKey{}) != nil
}

// Keep reads the records of the schemas topic, calls reset, which must wipe the brokers of the given registries, and
// then writes the records back. Clients cache schema IDs, so clients that keep running across a reset need the
// registry's contents to survive it.
func Keep(ctx context.Context, all []*Registry, reset func() error) (err error) {
	if len(all) == 0 {
		return reset()
	}
	for _, r := range all {
		r.keepsInProgress.Add(1)
		defer r.keepsInProgress.Add(-1)
	}
	var records []catalog.Record
	for _, r := range all { // some brokers may be unable to reach the leader
		if err = r.retry(ctx, readTimeout, func(ctx context.Context, b Broker) (err error) {
			records, err = r.committedRecords(ctx, b, maxKeptBytes)
			return err
		}); err == nil {
			break
		}
	}
	if err != nil {
		return err
	}
	// The reset registers a setup file's schemas before the records are back, and must not give them the IDs of others.
	if err := KeepIDs(ctx, all, reset); err != nil {
		return err
	}
	replay := catalog.Change{Kind: catalog.Replay, Records: records}
	_, err = all[0].Change(context.WithoutCancel(ctx), replay, Unrestricted)
	return err
}

// committedRecords returns the topic's committed records.
func (r *Registry) committedRecords(ctx context.Context, b Broker, maxBytes int) (all []catalog.Record, err error) {
	t, err := b.topic(ctx)
	for at, size := (position{}), 0; t != nil; {
		p, err := r.readChunk(ctx, b, t, at)
		if err != nil || len(p.Batches) == 0 {
			return all, err
		}
		if p.From != at {
			all, size, at = nil, 0, p.From
		}
		for rest := p.Batches; len(rest) > 0; {
			h, err := firstHeader(rest)
			if err == nil {
				err = eachRecord(&h, rest[:h.Size()], at.Next, func(_ int64, record catalog.Record) {
					record, valid := record.Relocatable()
					if !valid {
						return
					}
					record.Key, record.Value = bytes.Clone(record.Key), bytes.Clone(record.Value)
					all, size = append(all, record), size+len(record.Key)+len(record.Value)+recordOverhead
				})
			}
			if err != nil {
				return nil, err
			}
			if size > maxBytes {
				return nil, catalog.Errorf(catalog.TooLarge, "Cannot keep a copy of more than %d MiB of schemas",
					maxBytes>>20)
			}
			at.Next, at.Epoch, rest = h.NextOffset(), h.LeaderEpoch, rest[h.Size():]
		}
	}
	return nil, err
}
