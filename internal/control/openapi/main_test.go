package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestOpenAPI_is_up_to_date(t *testing.T) {
	document, err := describe(control.New(control.Config{}).Routes())
	testkit.Check(t, err)
	if there, err := os.ReadFile("../openapi.json"); err != nil || string(there) != string(document) {
		t.Errorf("internal/control/openapi.json is out of date: make docs (%v)", err)
	}
}

func TestOpenAPI_names_each_object_and_gives_each_number_a_format(t *testing.T) {
	document, err := describe(control.New(control.Config{}).Routes())
	testkit.Check(t, err)
	var all object
	testkit.Check(t, json.Unmarshal(document, &all))
	const named = "#/components/schemas/"
	schemas := all["components"].(object)["schemas"].(object)
	var walk func(at string, v any)
	walk = func(at string, v any) {
		switch v := v.(type) {
		case []any:
			for _, inner := range v {
				walk(at+"/-", inner)
			}
		case object:
			if v["properties"] != nil && schemas[strings.TrimPrefix(at, named)] == nil {
				t.Errorf("%s has no name", at)
			}
			if v["type"] == "integer" && v["format"] == nil {
				t.Errorf("%s has no size", at)
			}
			if to, is := v["$ref"].(string); is && schemas[strings.TrimPrefix(to, named)] == nil {
				t.Errorf("%s refers to %s", at, to)
			}
			for name, inner := range v {
				walk(at+"/"+name, inner)
			}
		}
	}
	walk("#", all)
	if offset := schemas["KafkaRecord"].(object)["properties"].(object)["offset"].(object); offset["format"] != "int64" {
		t.Errorf("an offset is %v", offset)
	}
}
