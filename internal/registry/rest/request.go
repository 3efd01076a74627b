package rest

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/registry/catalog"
)

// request is an HTTP request together with the values that routing has extracted from its path.
type request struct {
	*Handler
	http  *http.Request
	query url.Values
	// context is the schema context given in the path.
	context string
	// arguments are the decoded path segments that match the route's wildcards.
	arguments []string
}

// subject returns the subject in the path. If the path has no subject, it returns the schema context, or "" for the
// whole registry.
func (q *request) subject() string {
	if len(q.arguments) == 0 {
		return catalog.Qualify(q.context, "")
	}
	return catalog.Qualify(q.context, q.arguments[0])
}

// hasContextPath reports whether the path starts with a context, which may be the default one.
func (q *request) hasContextPath() bool { return strings.HasPrefix(q.http.URL.Path, "/contexts/") }

// number returns the version that follows the subject in the path.
func (q *request) number() (int32, error) {
	given := strings.TrimSpace(q.arguments[1])
	n, err := strconv.ParseInt(given, 10, 32)
	switch {
	case strings.EqualFold(given, "latest"):
		return catalog.Latest, nil
	case err != nil || (n < 1 && n != catalog.Latest):
		return 0, catalog.Errorf(catalog.InvalidVersion, "The specified version '%s' is not a valid version id. Allowed "+
			"values are between [1, 2^31-1] and the string \"latest\"", given)
	}
	return int32(n), nil
}

// flag reads a boolean query parameter.
func (q *request) flag(name string) bool { return strings.EqualFold(q.query.Get(name), "true") }

// filter returns the version filter that the query parameters select.
func (q *request) filter() catalog.Filter {
	if q.flag("deleted") {
		return catalog.All
	}
	return catalog.Live
}

// listFilter is like filter, for the routes that support deletedOnly.
func (q *request) listFilter() catalog.Filter {
	if q.flag("deletedOnly") {
		return catalog.OnlyDeleted
	}
	return q.filter()
}

// prefix returns the requested subject prefix.
func (q *request) prefix() string {
	given := q.query.Get("subjectPrefix")
	switch {
	case q.context != catalog.DefaultContext:
		return catalog.Qualify(q.context, strings.TrimPrefix(given, catalog.AllContexts))
	case q.query.Has("subjectPrefix") || q.hasContextPath():
		return given
	}
	return catalog.AllContexts
}

// window returns the requested offset and limit. A negative limit means no limit.
func (q *request) window() (offset, limit int, err error) {
	values := []int{0, -1}
	for i, name := range []string{"offset", "limit"} {
		if given := q.query.Get(name); given != "" {
			if values[i], err = strconv.Atoi(given); err != nil {
				return 0, 0, catalog.Errorf(http.StatusBadRequest, "The parameter %s is not a number", name)
			}
		}
	}
	return max(values[0], 0), values[1], nil
}

// page returns the requested page of a list. If err is not nil, it returns err instead.
func page[T any](q *request, list []T, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	offset, limit, err := q.window()
	list = list[min(offset, len(list)):]
	if limit >= 0 {
		list = list[:min(limit, len(list))]
	}
	return append([]T{}, list...), err
}

// body reads the request's body, a JSON object.
func (q *request) body(into any) error {
	raw, err := io.ReadAll(io.LimitReader(q.http.Body, maxBodyBytes+1))
	if len(raw) > maxBodyBytes {
		return bodyTooLarge()
	}
	var document string
	if err == nil {
		document, err = text.Decode(raw)
	}
	if err == nil {
		err = text.CheckUTF8(document)
	}
	if document = strings.TrimSpace(document); err == nil && (document == "" || document == "null") {
		return catalog.Errorf(http.StatusUnprocessableEntity, "The request needs a body that contains a JSON object")
	}
	if err == nil {
		err = json.Unmarshal([]byte(document), into)
	}
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		field := strings.TrimPrefix(strings.TrimPrefix(typeErr.Field, "Draft."), "Content.")
		switch field {
		case "":
			return catalog.Errorf(http.StatusBadRequest, "The request body must be a JSON object, and its numbers must be integers")
		case "schema":
			return catalog.Errorf(http.StatusBadRequest, "The field schema must be a string that holds the schema's text")
		}
		return catalog.Errorf(http.StatusBadRequest, "Invalid value for field %s: %s", field, typeErr.Value)
	}
	if err != nil {
		return catalog.Errorf(http.StatusBadRequest, "Invalid request body: %v", err)
	}
	return nil
}

// draft reads a schema from the request's body.
func (q *request) draft() (catalog.Draft, error) {
	var body struct {
		catalog.Draft
		TagsToAdd    []json.RawMessage `json:"schemaTagsToAdd"`
		TagsToRemove []json.RawMessage `json:"schemaTagsToRemove"`
	}
	err := q.body(&body)
	if err == nil && len(body.TagsToAdd)+len(body.TagsToRemove) > 0 {
		err = catalog.Errorf(catalog.InvalidSchema, "schemaTagsToAdd and schemaTagsToRemove are not supported. Put the "+
			"tags into the schema or into metadata.tags")
	}
	return body.Draft, err
}

// queryCatalog runs a query on the up-to-date catalog.
func queryCatalog[T any](q *request, query func(*catalog.Catalog) (T, error)) (found T, err error) {
	err = q.cfg.Registry.Query(q.http.Context(), func(c *catalog.Catalog) (err error) {
		found, err = query(c)
		return err
	})
	return found, err
}

func (q *request) change(change catalog.Change) (catalog.Outcome, error) {
	return q.cfg.Registry.Change(q.http.Context(), change, q.cfg.Permissions(q.http))
}

// formatted returns v in the requested format. If err is not nil, it returns err instead.
func (q *request) formatted(c *catalog.Catalog, v catalog.Version, err error) (catalog.Version, error) {
	if err != nil {
		return v, err
	}
	if strings.EqualFold(q.query.Get("referenceFormat"), "qualified") {
		context, _ := catalog.Split(v.Subject)
		v.References = append([]catalog.Reference{}, v.References...)
		for i, r := range v.References {
			v.References[i].Subject = catalog.Qualify(context, r.Subject)
		}
	}
	v.Text, err = c.Formatted(v, q.query.Get("format"))
	return v, err
}
