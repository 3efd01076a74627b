package rest

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/internal/registry/catalog"
)

// maxSearched is the maximum number of versions that GET /schemas returns.
const maxSearched = 1000

func (q *request) search() (any, error) {
	offset, limit, err := q.window()
	if err != nil {
		return nil, err
	}
	if limit < 0 || limit > maxSearched {
		limit = maxSearched
	}
	return queryCatalog(q, func(c *catalog.Catalog) ([]catalog.Version, error) {
		return append([]catalog.Version{}, c.Search(catalog.Search{Prefix: q.prefix(), Filter: q.filter(),
			LatestOnly: q.flag("latestOnly"), Aliases: q.flag("aliases"), RuleType: q.query.Get("ruleType"),
			Offset: offset, Limit: limit})...), nil
	})
}

// id returns the ID in the path, and the subject or context in which to look for it.
func (q *request) id() (id int32, hint string, err error) {
	n, err := strconv.ParseInt(q.arguments[0], 10, 32)
	if err != nil {
		return 0, "", statusError(http.StatusNotFound)
	}
	return int32(n), catalog.Qualify(q.context, q.query.Get("subject")), nil
}

// schemaObject is the response to a lookup by ID or GUID. Its ID is omitted.
type schemaObject struct {
	catalog.Version
	MaxID int32 `json:"maxId,omitempty"`
}

// findImmutable looks up a schema by ID or GUID. The result of such a lookup never changes, so it may come from the
// cached catalog if the topic can't be read.
func (q *request) findImmutable(find func(*catalog.Catalog) (catalog.Version, error)) (s schemaObject, err error) {
	err = q.cfg.Registry.QueryImmutable(q.http.Context(), func(c *catalog.Catalog) error {
		v, err := find(c)
		s.Version, err = q.formatted(c, v, err)
		if q.flag("fetchMaxId") {
			s.MaxID = c.HighestID(v.Subject)
		}
		return err
	})
	s.ID = 0
	return s, err
}

func (q *request) namedSchema() (schemaObject, error) {
	id, hint, err := q.id()
	if err != nil {
		return schemaObject{}, err
	}
	return q.findImmutable(func(c *catalog.Catalog) (catalog.Version, error) { return c.ByID(id, c.Unalias(hint)) })
}

func (q *request) schemaByID() (any, error) { return q.namedSchema() }

func (q *request) textByID() (any, error) {
	s, err := q.namedSchema()
	return rawBody(s.Text), err
}

func (q *request) uses() ([]catalog.Version, error) {
	id, hint, err := q.id()
	if err != nil {
		return nil, err
	}
	return queryCatalog(q, func(c *catalog.Catalog) ([]catalog.Version, error) {
		return c.Uses(id, c.Unalias(hint), q.filter())
	})
}

func (q *request) subjectsOfID() (any, error) {
	found, err := q.uses()
	var names []string
	for _, v := range found {
		names = append(names, v.Subject)
	}
	return page(q, slices.Compact(names), err)
}

func (q *request) versionsOfID() (any, error) {
	type use struct {
		Subject string `json:"subject"`
		Version int32  `json:"version"`
	}
	found, err := q.uses()
	var uses []use
	for _, v := range found {
		uses = append(uses, use{v.Subject, v.Version})
	}
	return page(q, uses, err)
}

// withGUID returns one version for each schema ID that has the GUID given in the path.
func (q *request) withGUID(c *catalog.Catalog) ([]catalog.Version, error) {
	var guid catalog.GUID
	if err := guid.UnmarshalText([]byte(q.arguments[0])); err != nil {
		return nil, err
	}
	return c.ByGUID(guid)
}

func (q *request) schemaByGUID() (any, error) {
	return q.findImmutable(func(c *catalog.Catalog) (catalog.Version, error) {
		found, err := q.withGUID(c)
		if err != nil {
			return catalog.Version{}, err
		}
		return found[0], nil
	})
}

func (q *request) idsOfGUID() (any, error) {
	type id struct {
		Context string `json:"context"`
		ID      int32  `json:"id"`
	}
	found, err := queryCatalog(q, q.withGUID)
	var ids []id
	for _, v := range found {
		context, _ := catalog.Split(v.Subject)
		ids = append(ids, id{context, v.ID})
	}
	return page(q, ids, err)
}
