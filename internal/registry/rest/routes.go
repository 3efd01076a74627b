package rest

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// route is a method and a path with their handler.
type route struct {
	method string
	// path holds the path segments; * matches any segment.
	path   []string
	handle func(*request) (any, error)
}

// routes lists the routes. Each is also served under the prefix /contexts/{context}.
func routes() []route {
	at := func(pattern string, handle func(*request) (any, error)) route {
		method, path, _ := strings.Cut(pattern, " ")
		return route{method, strings.FieldsFunc(path, func(r rune) bool { return r == '/' }), handle}
	}
	always := func(text string) func(*request) (any, error) {
		return func(*request) (any, error) { return rawBody(text), nil }
	}
	return []route{
		at("GET /schemas/ids/*", (*request).schemaByID),
		at("GET /schemas/ids/*/schema", (*request).textByID),
		at("GET /schemas/ids/*/subjects", (*request).subjectsOfID),
		at("GET /schemas/ids/*/versions", (*request).versionsOfID),
		at("GET /schemas/guids/*", (*request).schemaByGUID),
		at("GET /schemas/guids/*/ids", (*request).idsOfGUID),
		at("GET /schemas/types", always(`["JSON","PROTOBUF","AVRO"]`)),
		at("GET /schemas", (*request).search),

		at("GET /subjects", (*request).subjects),
		at("POST /subjects/*", (*request).lookUp),
		at("DELETE /subjects/*", (*request).deleteSubject),
		at("GET /subjects/*/metadata", (*request).withProperties),
		at("GET /subjects/*/versions", (*request).versions),
		at("POST /subjects/*/versions", (*request).register),
		at("GET /subjects/*/versions/*", (*request).version),
		at("DELETE /subjects/*/versions/*", (*request).deleteVersion),
		at("GET /subjects/*/versions/*/schema", (*request).textOfVersion),
		at("GET /subjects/*/versions/*/referencedby", (*request).referrers),
		at("POST /compatibility/subjects/*/versions", (*request).compatibility),
		at("POST /compatibility/subjects/*/versions/*", (*request).compatibility),

		at("GET /config", (*request).settings),
		at("PUT /config", (*request).setSettings),
		at("DELETE /config", (*request).deleteSettings),
		at("GET /config/*", (*request).settings),
		at("PUT /config/*", (*request).setSettings),
		at("DELETE /config/*", (*request).deleteSettings),
		at("GET /mode", (*request).mode),
		at("PUT /mode", (*request).setMode),
		at("DELETE /mode", (*request).deleteMode),
		at("GET /mode/*", (*request).mode),
		at("PUT /mode/*", (*request).setMode),
		at("DELETE /mode/*", (*request).deleteMode),
		at("GET /contexts", (*request).contexts),
		at("DELETE /contexts/*", (*request).deleteContext),

		at("GET /", always(`{}`)),
		at("POST /", always(`{}`)),
		at("GET /v1/metadata/id", (*request).clusterID),
		at("GET /v1/metadata/version", (*request).serverVersion),
		at("GET /v1/metadata/deployment", always(`{"attributes":[]}`)),
		// kbroker has no subject associations, so serializers fall back to their default subject name.
		at("GET /associations/resources/*/*", always(`[]`)),
	}
}

// match finds the request's route, and records its context and wildcard segments. If no route matches the request's
// method, allowed lists the methods that the path supports. allowed is nil for an unknown path.
func (q *request) match(all []route) (found *route, allowed []string) {
	var segments []string
	for raw := range strings.FieldsFuncSeq(q.http.URL.EscapedPath(), func(r rune) bool { return r == '/' }) {
		segment, err := url.PathUnescape(raw)
		if err != nil {
			return nil, nil
		}
		segments = append(segments, segment)
	}
	if len(segments) > 2 && segments[0] == "contexts" {
		q.context, segments = contextNamed(segments[1]), segments[2:]
	}
	for i := range all {
		r := &all[i]
		if !slices.EqualFunc(r.path, segments, func(wanted, given string) bool { return wanted == "*" || wanted == given }) {
			continue
		}
		allowed = append(allowed, r.method)
		if r.method == http.MethodGet {
			allowed = append(allowed, http.MethodHead)
		}
		if slices.Contains(allowed, q.http.Method) {
			for at, wanted := range r.path {
				if wanted == "*" {
					q.arguments = append(q.arguments, segments[at])
				}
			}
			return r, allowed
		}
	}
	if allowed != nil {
		allowed = append(allowed, http.MethodOptions)
	}
	return nil, allowed
}

// contextNamed returns the schema context that a path segment names. The segment may omit the leading dot and the
// colons.
func contextNamed(name string) string {
	return "." + strings.TrimPrefix(strings.Trim(name, ":"), ".")
}
