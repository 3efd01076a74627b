package console

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const exampleOrder = ` {"id": 12345678901234567890, "sum": 12.50, "zero": -0.0, "far": 1e999, "paid": true,
	"note": null, "name": "M\u00fcller", "items": [{"sku": "a"}, {"sku": "b"}], "0": "first", "twice": 1, "twice": 2,
	"a.b=c\\": {"": "odd=1"}}`

func TestFieldFilter_needs_the_exact_value(t *testing.T) {
	key, value := content{raw: []byte(`{"id": 7}`)}, content{raw: []byte(exampleOrder)}
	for text, want := range map[string]bool{
		`value.id=12345678901234567890`: true, `value.id=12345678901234567891`: false,
		`value.sum=12.5`: true, `value.sum=125e-1`: true, `value.sum=-12.5`: false, `value.sum=125`: false,
		`value.sum="12.50"`: false, `value.zero=0`: true, `value.zero=""`: false, `value.far=10e998`: true,
		`value.paid=true`: true, `value.paid="true"`: false,
		`value.note=null`: true, `value.note="null"`: false, `value.absent=null`: false,
		`value.name="Müller"`: true, `value.name="müller"`: false, `value.name="Mü"`: false, `value.name.0="M"`: false,
		`value.items.1.sku="b"`: true, `value.items.0.sku="b"`: false, `value.items.2.sku="b"`: false,
		`value.items=null`: false, `value.0="first"`: true, `value.twice=2`: true, `value.a\.b\=c\\.="odd=1"`: true,
		`key.id=7`: true, `value.id=7`: false,
	} {
		filter := testkit.Must(parseFieldFilter(text))
		expect.Equal(t, text, matchFields([]fieldFilter{filter}, key, value), want)
	}
}

func TestFieldFilter_rejects_what_it_cannot_compare(t *testing.T) {
	for text, want := range map[string]string{
		"status=1": "must start with key or value", "value.a": "must compare", "value.a=FAILED": "must compare",
		"value.a=[]": "must compare", "value" + strings.Repeat(".a", maxPathNames+1) + "=1": "nested deeper",
	} {
		_, err := parseFieldFilter(text)
		expect.ErrorContains(t, text, err, want)
	}
}

func FuzzFieldFilter(f *testing.F) {
	f.Add(`value.items.1.sku="b"`, []byte(exampleOrder))
	f.Add(`value.0=-1E+2`, []byte(`[-100]`))
	f.Add(`value.\`, []byte(`{"a"`))
	f.Fuzz(func(t *testing.T, text string, raw []byte) {
		filter, err := parseFieldFilter(text)
		if err != nil {
			return
		}
		value := content{raw: raw}
		matchFields([]fieldFilter{filter}, value, value)
		if field := filter.path.in(value.render()); field != nil && !json.Valid(field) {
			t.Fatalf("%s in %q: got %q, want JSON", text, raw, field)
		}
	})
}

func TestFieldFilter_matches_every_spelling_and_only_valid_JSON(t *testing.T) {
	f, err := parseFieldFilter(`value.status="FAILED"`)
	if err != nil {
		t.Fatal(err)
	}
	for value, want := range map[string]bool{
		`{"status":"FAILED"}`:                 true,
		`{"status":"\u0046AILED"}`:            true,
		`{"status":"FAILED","status":"PAID"}`: false,
		`{"status":"PAID","was":"FAILED"}`:    false,
		`{"status":"FAILED"} x`:               false,
		`{"status":"FAILED",`:                 false,
	} {
		if got := f.matches(content{raw: []byte(value)}); got != want {
			t.Errorf("the filter's result for %s is %t", value, got)
		}
	}
}
