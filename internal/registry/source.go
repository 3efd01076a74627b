package registry

import (
	"context"
	"errors"
	"math"

	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// SchemaByID implements serde.Source.
func (r *Registry) SchemaByID(ctx context.Context, id int, subject string) (serde.Registered, error) {
	if id < 0 || id > math.MaxInt32 {
		return serde.Registered{}, serde.ErrNotFound
	}
	return registered(ctx, r.QueryImmutable, func(c *catalog.Catalog) (catalog.Version, error) {
		return c.ByID(int32(id), catalog.Qualify(catalog.DefaultContext, subject))
	})
}

// SchemaByGUID implements serde.Source.
func (r *Registry) SchemaByGUID(ctx context.Context, text string) (serde.Registered, error) {
	var guid catalog.GUID
	if guid.UnmarshalText([]byte(text)) != nil {
		return serde.Registered{}, serde.ErrNotFound
	}
	return registered(ctx, r.QueryImmutable, func(c *catalog.Catalog) (catalog.Version, error) {
		found, err := c.ByGUID(guid)
		if err != nil {
			return catalog.Version{}, err
		}
		return found[0], nil
	})
}

// LatestSchema implements serde.Source.
func (r *Registry) LatestSchema(ctx context.Context, subject string) (serde.Registered, error) {
	return r.SchemaByVersion(ctx, subject, catalog.Latest)
}

// SchemaByVersion returns a version of a subject. number may be catalog.Latest.
func (r *Registry) SchemaByVersion(ctx context.Context, subject string, number int32) (serde.Registered, error) {
	return registered(ctx, r.Query, func(c *catalog.Catalog) (catalog.Version, error) {
		return c.Version(c.Unalias(catalog.Qualify(catalog.DefaultContext, subject)), number, catalog.Live)
	})
}

// registered finds a version and parses it.
func registered(ctx context.Context, query func(context.Context, func(*catalog.Catalog) error) error,
	find func(*catalog.Catalog) (catalog.Version, error)) (found serde.Registered, err error) {
	err = query(ctx, func(c *catalog.Catalog) error {
		v, err := find(c)
		if err != nil {
			return err
		}
		found = serde.Registered{ID: int(v.ID), GUID: v.GUID.String()}
		found.Schema, err = c.Parsed(v)
		return err
	})
	if rejection, ok := errors.AsType[*catalog.Error](err); ok && rejection.Code.Status() == 404 {
		err = serde.ErrNotFound
	}
	return found, err
}
