package registry

import (
	"context"

	"github.com/kbroker/kbroker/internal/registry/catalog"
)

// Preview is a private copy of a registry, in which changes can be tried without writing them. It is not safe for
// concurrent use.
type Preview struct{ *Registry }

// Preview returns a copy of the registry's current contents.
func (r *Registry) Preview(ctx context.Context) (Preview, error) {
	p := Preview{New(r.cfg)}
	err := p.retry(ctx, requestTimeout, p.catchUp)
	p.isPreview = true
	return p, err
}

// EmptyPreview returns a registry with the same settings, and without subjects or configs.
func (r *Registry) EmptyPreview() Preview {
	p := Preview{New(r.cfg)}
	p.isPreview = true
	p.known = &scan{catalog: catalog.New(r.cfg.DefaultLevel)}
	p.known.catalog.UseArchive(r.cfg.History.get())
	return p
}

// Change applies a change to the copy only.
func (p Preview) Change(_ context.Context, change catalog.Change, _ Permissions) (catalog.Outcome, error) {
	d, err := p.known.catalog.Decide(change)
	for _, record := range d.Records {
		if err := p.known.catalog.Apply(record); err != nil {
			return d.Outcome, err
		}
	}
	return d.Outcome, err
}
