package catalog

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/registry/schema"
)

// DetectContent returns the Content for the text of a schema, or of a request body (see ParseRequestBody). A schema
// that could be either Avro or JSON Schema is Avro.
func DetectContent(text string) Content {
	c, isBody := ParseRequestBody(text)
	if !isBody {
		c = Content{Text: text}
	}
	c.Type = cmp.Or(c.Type, languageOf(c.Text))
	return c
}

// languageOf detects a schema's language from its text, which may be invalid.
func languageOf(content string) schema.Type {
	content = jsontext.WithoutComments(content)
	if start := strings.TrimSpace(content); start != "" && !strings.ContainsAny(start[:1], `{["`) {
		return schema.Protobuf
	}
	var object map[string]any
	if json.Unmarshal([]byte(content), &object) != nil {
		return schema.Avro
	}
	kind, named := object["type"].(string)
	items, _ := object["items"].(map[string]any)
	switch {
	case object["$schema"] != nil, !named, slices.Contains([]string{"object", "integer", "number"}, kind):
		return schema.JSON
	case kind == "array" && items != nil:
		// This can't fail, because items was decoded from JSON.
		inner, _ := json.Marshal(items)
		return languageOf(string(inner))
	}
	return schema.Avro
}
