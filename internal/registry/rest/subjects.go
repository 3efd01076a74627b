package rest

import (
	"errors"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/registry/schema"
)

func (q *request) subjects() (any, error) {
	names, err := queryCatalog(q, func(c *catalog.Catalog) ([]string, error) {
		return c.Subjects(q.prefix(), q.listFilter()), nil
	})
	return page(q, names, err)
}

func (q *request) versions() (any, error) {
	filter, negative := q.listFilter(), q.flag("deletedAsNegative")
	if negative && filter == catalog.Live {
		filter = catalog.All
	}
	found, err := queryCatalog(q, func(c *catalog.Catalog) ([]catalog.Version, error) {
		return c.Versions(c.Unalias(q.subject()), filter)
	})
	var numbers []int32
	for _, v := range found {
		if negative && v.Deleted {
			v.Version = -v.Version
		}
		numbers = append(numbers, v.Version)
	}
	return page(q, numbers, err)
}

// namedVersion returns the version that the path names.
func (q *request) namedVersion() (catalog.Version, error) {
	number, err := q.number()
	if err != nil {
		return catalog.Version{}, err
	}
	return queryCatalog(q, func(c *catalog.Catalog) (catalog.Version, error) {
		find := c.VersionInAnyContext
		if q.hasContextPath() || strings.HasPrefix(q.arguments[0], ":.") {
			find = c.Version
		}
		v, err := find(c.Unalias(q.subject()), number, q.filter())
		return q.formatted(c, v, err)
	})
}

func (q *request) version() (any, error) { return q.namedVersion() }

func (q *request) textOfVersion() (any, error) {
	v, err := q.namedVersion()
	return rawBody(v.Text), err
}

func (q *request) referrers() (any, error) {
	number, err := q.number()
	if err != nil {
		return nil, err
	}
	ids, err := queryCatalog(q, func(c *catalog.Catalog) ([]int32, error) {
		return c.Referrers(c.Unalias(q.subject()), number, q.filter())
	})
	return page(q, ids, err)
}

func (q *request) withProperties() (any, error) {
	wanted, values := catalog.Properties{}, q.query["value"]
	for i, key := range q.query["key"] {
		if i < len(values) {
			wanted[key] = values[i]
		}
	}
	return queryCatalog(q, func(c *catalog.Catalog) (catalog.Version, error) {
		v, err := c.WithProperties(c.Unalias(q.subject()), wanted, q.filter())
		return q.formatted(c, v, err)
	})
}

func (q *request) lookUp() (any, error) {
	draft, err := q.draft()
	if err != nil {
		return nil, err
	}
	return queryCatalog(q, func(c *catalog.Catalog) (catalog.Version, error) {
		v, err := c.LookUp(c.Unalias(q.subject()), draft, q.flag("normalize"), q.filter())
		return q.formatted(c, v, err)
	})
}

// registerResponse is the response to a registration.
type registerResponse struct {
	ID      int32        `json:"id"`
	Version int32        `json:"version"`
	GUID    catalog.GUID `json:"guid"`
	catalog.Content
}

func (q *request) registerDraft() (catalog.Outcome, error) {
	draft, err := q.draft()
	if err != nil {
		return catalog.Outcome{}, err
	}
	return q.change(catalog.Change{Kind: catalog.Register, Subject: q.subject(), Draft: draft,
		Normalize: q.flag("normalize"), Force: q.flag("force")})
}

func (q *request) register() (any, error) {
	o, err := q.registerDraft()
	if err != nil {
		if report := q.rejected.Load(); report != nil {
			(*report)(q.subject(), err.Error())
		}
		return nil, err
	}
	v := *o.Version
	if q.query.Get("format") != "" {
		v, err = queryCatalog(q, func(c *catalog.Catalog) (catalog.Version, error) {
			stored, err := c.Version(v.Subject, v.Version, catalog.All)
			return q.formatted(c, stored, err)
		})
	} else if v.Type == schema.Protobuf {
		// Omit the .proto text, because the Python client would cache it and its deserializer would then decode it as base64.
		v.Text = ""
	}
	return registerResponse{ID: v.ID, Version: v.Version, GUID: v.GUID, Content: v.Content}, err
}

func (q *request) deleteSubject() (any, error) {
	o, err := q.change(catalog.Change{Kind: catalog.DeleteSubject, Subject: q.subject(), Permanent: q.flag("permanent")})
	return o.Deleted, err
}

func (q *request) deleteVersion() (any, error) {
	number, err := q.number()
	if err != nil {
		return nil, err
	}
	o, err := q.change(catalog.Change{Kind: catalog.DeleteVersion, Subject: q.subject(), Version: number,
		Permanent: q.flag("permanent")})
	if err != nil {
		return nil, err
	}
	return o.Deleted[0], nil
}

// compatibilityResponse is the response to a compatibility check. Messages is nil unless the request has verbose=true.
type compatibilityResponse struct {
	Compatible bool     `json:"is_compatible"`
	Messages   []string `json:"messages,omitzero"`
}

func (q *request) compatibility() (any, error) {
	number := int32(catalog.ByLevel)
	draft, err := q.draft()
	if err == nil && len(q.arguments) > 1 {
		number, err = q.number()
	}
	if err != nil {
		return nil, err
	}
	reasons, err := queryCatalog(q, func(c *catalog.Catalog) ([]string, error) {
		return c.Incompatibilities(c.Unalias(q.subject()), number, draft, q.flag("normalize"))
	})
	if !q.flag("verbose") {
		return compatibilityResponse{Compatible: len(reasons) == 0}, err
	}
	if rejection, ok := errors.AsType[*catalog.Error](err); ok && rejection.Code == catalog.InvalidSchema {
		reasons, err = []string{rejection.Message}, nil
	}
	return compatibilityResponse{Compatible: len(reasons) == 0, Messages: append([]string{}, reasons...)}, err
}
