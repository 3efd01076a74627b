package catalog

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

// ParseRequestBody extracts the schema from a file that holds a request or response body of the registry's API,
// {"schema": "..."}, instead of a plain schema. ok is false for any other text. Without this step, such a file would be
// taken for a JSON Schema that accepts any record. The result's Type is empty if the body has no schemaType.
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
