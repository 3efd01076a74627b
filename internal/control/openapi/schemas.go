package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/control/journal"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/control/scenarios"
	"github.com/kbroker/kbroker/internal/control/warnings"
)

func ref(name string) *jsonschema.Schema {
	return &jsonschema.Schema{Ref: "#/components/schemas/" + name}
}

// simple holds the schemas of non-object types that package jsonschema would describe less precisely.
var simple = map[reflect.Type]*jsonschema.Schema{
	reflect.TypeFor[time.Duration]():   ref("Duration"),
	reflect.TypeFor[control.Data]():    ref("Data"),
	reflect.TypeFor[time.Time]():       {Type: "string", Format: "date-time"},
	reflect.TypeFor[[]byte]():          {Type: "string", ContentEncoding: "base64"},
	reflect.TypeFor[json.RawMessage](): {Description: "any JSON"},
	reflect.TypeFor[int16]():           {Type: "integer", Format: "int32"},
	reflect.TypeFor[int32]():           {Type: "integer", Format: "int32"},
	// The int fields hold counts and IDs, which all fit into 32 bits.
	reflect.TypeFor[int]():           {Type: "integer", Format: "int32"},
	reflect.TypeFor[int64]():         {Type: "integer", Format: "int64"},
	reflect.TypeFor[uint64]():        {Type: "integer", Format: "int64"},
	reflect.TypeFor[float64]():       {Type: "number", Format: "double"},
	reflect.TypeFor[faults.Times]():  {Type: "integer", Format: "int32"},
	reflect.TypeFor[faults.Chance](): {Type: "number", Format: "double"},
	reflect.TypeFor[faults.Moment](): ref("CloseMoment"),
	reflect.TypeFor[faults.Sender](): ref("Sender"),
	reflect.TypeFor[control.Side]():  ref("Side"),
}

// renamed gives schema names to the types whose Go names are either unclear without the package name or reserved words
// in other languages.
var renamed = map[reflect.Type]string{
	reflect.TypeFor[faults.Rule]():        "FaultRule",
	reflect.TypeFor[faults.Hit]():         "FaultHit",
	reflect.TypeFor[scenarios.State]():    "ScenarioState",
	reflect.TypeFor[scenarios.Evidence](): "ScenarioEvidence",
	reflect.TypeFor[warnings.List]():      "WarningList",
	reflect.TypeFor[warnings.Warning]():   "ClientWarning",
	reflect.TypeFor[journal.List]():       "RequestList",
	reflect.TypeFor[journal.Request]():    "KafkaRequest",
	reflect.TypeFor[journal.Client]():     "KafkaClient",
	reflect.TypeFor[control.Record]():     "KafkaRecord",
	reflect.TypeFor[control.Header]():     "RecordHeader",
}

// components holds the named object schemas.
type components struct {
	schemas map[string]*jsonschema.Schema
	types   map[string]reflect.Type
	// inResponses holds the names of the schemas that appear in responses.
	inResponses map[string]bool
}

func newComponents() *components {
	return &components{types: map[string]reflect.Type{}, inResponses: map[string]bool{},
		schemas: map[string]*jsonschema.Schema{
			"Duration": {Type: "string", Examples: []any{"500ms", "2h30m", "7d", "PT5S"},
				Description: "a duration such as 500ms, 2h30m or 7d, or in ISO 8601, such as PT5S"},
			"Data":        {Description: `text, or {"base64": "..."} for binary data; any other JSON is stored as is`},
			"CloseMoment": {Type: "string", Enum: []any{faults.Before, faults.After}},
			"Sender":      {Type: "string", Enum: []any{faults.Clients, faults.Brokers}},
			"Side":        {Type: "string", Enum: []any{control.FromAll, control.FromClients, control.FromBrokers}},
			"Failure": {Type: "object", Required: []string{"error"}, Properties: map[string]*jsonschema.Schema{
				"error":   {Type: "string", Description: "a human-readable error message"},
				"allowed": {Type: "array", Items: &jsonschema.Schema{Type: "string"}, Description: "the valid values"},
				"state":   {Description: "the current state, where it differs from the expected one"}}},
		}}
}

func nameOf(t reflect.Type) string {
	if name := renamed[t]; name != "" {
		return name
	}
	return t.Name()
}

// structsIn lists the struct types that a type contains directly, as fields or as elements.
func structsIn(t reflect.Type) (all []reflect.Type) {
	inner := []reflect.Type{t}
	if t.Kind() == reflect.Struct {
		inner = nil
		for f := range flat(t).Fields() {
			inner = append(inner, f.Type)
		}
	}
	for _, t := range inner {
		for simple[t] == nil && slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, t.Kind()) {
			t = t.Elem()
		}
		if simple[t] == nil && t.Kind() == reflect.Struct {
			all = append(all, t)
		}
	}
	return all
}

// flat returns a struct type with the fields of embedded structs inlined, because those structs may have named schemas
// of their own.
func flat(t reflect.Type) reflect.Type {
	if t.Kind() != reflect.Struct {
		return t
	}
	return reflect.StructOf(slices.DeleteFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return !f.IsExported() || f.Anonymous
	}))
}

// unnamed returns an inline schema for a type. Nested structs are referenced by name.
func (c *components) unnamed(t reflect.Type, isResponse bool) (*jsonschema.Schema, error) {
	known := maps.Clone(simple)
	for _, inner := range structsIn(t) {
		var err error
		if known[inner], err = c.named(inner, isResponse); err != nil {
			return nil, err
		}
	}
	s, err := jsonschema.ForType(flat(t), &jsonschema.ForOptions{TypeSchemas: known})
	if err != nil {
		return nil, err
	}
	withoutNull(s)
	if t.Kind() == reflect.Struct {
		// Allow unknown properties. Otherwise generated clients would reject fields that later versions add.
		s.AdditionalProperties = nil
	}
	return s, nil
}

// named is like unnamed, but also references t itself by name if it is a struct.
func (c *components) named(t reflect.Type, isResponse bool) (*jsonschema.Schema, error) {
	if t.Kind() != reflect.Struct {
		return c.unnamed(t, isResponse)
	}
	name := nameOf(t)
	if c.types[name] == t && (c.inResponses[name] || !isResponse) {
		return ref(name), nil
	}
	s, err := c.unnamed(t, isResponse)
	if err != nil {
		return nil, err
	}
	c.inResponses[name] = isResponse
	if isResponse {
		addDurations(s)
	}
	return c.add(name, t, s)
}

// add registers the schema of a type under a name.
func (c *components) add(name string, t reflect.Type, s *jsonschema.Schema) (*jsonschema.Schema, error) {
	if c.schemas[name] != nil && c.types[name] != t {
		return nil, fmt.Errorf("the types %v and %v have the same OpenAPI schema name", t, c.types[name])
	}
	c.schemas[name], c.types[name] = s, t
	return ref(name), nil
}

// addDurations adds the two fields that accompany each duration in a response, such as tookMillis and tookIso for took.
func addDurations(s *jsonschema.Schema) {
	var order []string
	for _, name := range s.PropertyOrder {
		order = append(order, name)
		if !strings.HasSuffix(s.Properties[name].Ref, "/Duration") {
			continue
		}
		millis, iso := name+rest.MillisSuffix, name+rest.ISOSuffix
		order = append(order, millis, iso)
		s.Properties[millis] = &jsonschema.Schema{Type: "number", Format: "double", Description: name + " in milliseconds"}
		s.Properties[iso] = &jsonschema.Schema{Type: "string", Format: "duration", Description: name + " in ISO 8601"}
		if slices.Contains(s.Required, name) {
			s.Required = append(s.Required, millis, iso)
		}
	}
	s.PropertyOrder = order
}

// withoutNull removes null from a schema's types. A value that is nil in Go is either omitted from the JSON or encoded
// as an empty list, but is never null.
func withoutNull(s *jsonschema.Schema) {
	if len(s.Types) == 2 && s.Types[0] == "null" {
		s.Type, s.Types = s.Types[1], nil
	}
	if len(s.Types) == 1 && s.Types[0] == "null" { // a pointer to a named schema
		s.Types = nil
	}
	for _, field := range s.Properties {
		withoutNull(field)
	}
	for _, inner := range []*jsonschema.Schema{s.Items, s.AdditionalProperties} {
		if inner != nil {
			withoutNull(inner)
		}
	}
}
