package catalog

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

// ParseRequestBody recognizes a file that holds a request or response of the registry's API, {"schema": "..."}, instead
// of a schema. Parsed as a JSON Schema, such a file would accept any record. The result's Type is empty if the body has
// no schemaType.
func ParseRequestBody(text string) (c Content, ok bool) {
	var body fields
	if json.Unmarshal([]byte(text), &body) != nil || body["schema"] == nil {
		return c, false
	}
	for name := range body {
		if slices.Contains([]string{"$schema", "$ref", "type", "properties", "allOf", "anyOf", "oneOf"}, name) {
			return c, false
		}
	}
	if body["schema"][0] != '"' { // the schema was pasted without being quoted
		body = body.with("schema", string(body["schema"]))
	}
	err := json.Unmarshal(compact(body), &c)
	c.Type = schema.Type(strings.ToUpper(string(c.Type)))
	return c, err == nil
}
