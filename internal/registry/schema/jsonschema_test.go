package schema_test

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

const (
	draft4    = "'$schema':'http://json-schema.org/draft-04/schema#',"
	draft2020 = "'$schema':'https://json-schema.org/draft/2020-12/schema',"
)

func braces(s string) string { return "{" + s + "}" }

func TestJSON_PrintsWithoutSpacesAndSortsOnRequest(t *testing.T) {
	s := parse(t, schema.JSON, "{ 'title': 'a <b> \\u00e9',\n 'properties': { 'z': { 'maximum': 1.50 }, 'a': true } }")
	wantText(t, s.Canonical(), "{'title':'a <b> é','properties':{'z':{'maximum':1.50},'a':true}}")
	wantText(t, s.Normalized(), "{'properties':{'a':true,'z':{'maximum':1.50}},'title':'a <b> é'}")
	wantText(t, s.Name(nil), "a <b> é")
}

func TestJSON_RejectsInvalidSchemas(t *testing.T) {
	wantRejected(t, schema.JSON, map[string]string{
		"{'type':'string'":                     "is not valid JSON",
		"[]":                                   "an array is not a schema",
		"{'properties':{'a':{'type':'text'}}}": `at #/properties/a/type: "text" is not a type`,
		"{'properties':{'a':'string'}}":        "is not a schema",
		"{'required':true}":                    "is not of type array",
		"{'minLength':-1}":                     "non-negative integer",
		"{'maximum':'5'}":                      "is not of type number",
		"{'multipleOf':0}":                     "greater than 0",
		"{'pattern':'('}":                      "not a valid regular expression",
		"{'pattern':'[z-a]'}":                  "not a valid regular expression",
		"{'format':1}":                         "is not of type string",
		"{'exclusiveMinimum':true}":            "a number in later drafts",
		"{'$ref':'#/definitions/none'}":        "neither in the schema nor among its references",
		"{'$ref':'file:///etc/passwd'}":        "neither in the schema nor among its references",
		"{'$ref':'https://example.invalid/a'}": "neither in the schema nor among its references",
		"{" + draft2020 + "'items':[true]}":    "goes into prefixItems",
		"{'$ref':'#/$defs/a','$defs':{'a':{'not':{'$ref':'#/$defs/b'}},'b':'remark'}}":     `at #/$defs/b: "remark" is not a schema`,
		"{'$ref':'#/$defs/a','$defs':{'a':{'not':{'$ref':'#/none'}}}}":                     "neither in the schema nor among its references",
		"{'$ref':'#/$defs/a','$defs':{'x':{'$ref':'#/$defs/a'},'a':{'$ref':'#/$defs/a'}}}": "part of a cycle",
		"{'not':{'$ref':'#/$defs/a'},'$defs':{'a':{'$ref':'#/not'}}}":                      "part of a cycle",
	})
}

func TestJSON_UnusedDefinitionsMayBeInvalid(t *testing.T) {
	s := parse(t, schema.JSON, `{'items':{'$ref':'#/definitions/used'},'definitions':{'used':{'type':'integer'},
		'//':'a remark','dead':{'$ref':'#/definitions/gone'},'unused':{'$ref':'#/definitions/dead'}}}`)
	expect.ErrorContains(t, "Validate", s.Validate([]byte("[true]"), nil), "true is not of type integer")
}

func TestJSON_StoredSchemasMayHaveUnresolvedReferences(t *testing.T) {
	s, err := schema.ParseStored(schema.JSON, js("{'items':{'$ref':'https://example.invalid/a'},'required':true}"), nil)
	if err == nil {
		_, err = s.ToJSON([]byte("[1]"), nil, schema.Readable)
	}
	if err != nil {
		t.Error(err)
	}
}

func TestJSON_FindsReferencesByNameAndByID(t *testing.T) {
	const text = "{'$id':'https://example.invalid/s/id.json','type':'integer','components':{'a/b':{'$ref':'#'}},'definitions':{'n':{'$id':'#n','type':'integer'}}}"
	id := parse(t, schema.JSON, text)
	for name, user := range map[string]string{
		"id.json":       "{'items':{'$ref':'id.json'}}",
		"./dir/id.json": "{'items':{'$ref':'./dir/id.json#/components/a~1b'}}",
		"the id":        "{'items':{'$ref':'the id#n'}}",
		"unrelated":     "{'$id':'https://example.invalid/s/list.json','items':{'$ref':'id.json#/definitions/n'}}",
	} {
		s := parse(t, schema.JSON, user, ref(name, id))
		_, err := s.FromJSON([]byte("[1,true]"), nil, schema.Readable)
		expect.ErrorContains(t, "FromJSON with the reference "+name, err, "at /1: true is not of type integer")
		other := parse(t, schema.JSON, user, ref(name, parse(t, schema.JSON, strings.ReplaceAll(text, "integer", "number"))))
		wantText(t, reasonNames(schema.Forward(other, s, schema.Strict)), "TYPE_NARROWED")
	}
}

func TestJSON_ChecksRecords(t *testing.T) {
	for _, c := range []struct{ keywords, good, bad, part string }{
		{"'type':['integer','null']", "1.0", "1.5", "is not of type integer or null"},
		{"'enum':[{'a':1,'b':2}]", "{'b':2.0,'a':1}", "{'a':1}", "not one of the values"},
		{"'maximum':9007199254740992", "9007199254740992", "9007199254740993", "violates maximum"},
		{draft4 + "'minimum':0,'exclusiveMinimum':true", "1e-999999", "0", "violates exclusiveMinimum 0"},
		{"'multipleOf':0.01", "1e999999999", "0.075", "not a multiple of 0.01"},
		{"'maxLength':1", "'😀'", "'ab'", "violates maxLength 1"},
		{`'pattern':'^\\u00e9'`, "'é!'", "'e'", "does not match"},
		{"'pattern':'^(?!a)'", "'b'", "'a'", "does not match"},
		{"'pattern':'^[a-z]{1,2048}$'", "'abc'", "'123'", "does not match"},
		{"'not':{'pattern':'^(?=a)'}", "'b'", "'a'", `"not"`},
		{"'oneOf':[{'pattern':'^(?=a)'},{'pattern':'^(?!a)b'}]", "'a'", "'c'", "no branch"},
		{`'pattern':'^(.)\\1$'`, "'aa'", "'ab'", "does not match"},
		{`'pattern':'^\\s.$'`, "'\u00a0a'", `' \r'`, "does not match"},
		{`'pattern':'^(?<!x)\\p{Lu}+$'`, "'ÄÖ'", "'p{Lu}'", "does not match"},
		{"'pattern':'(?i)^é$'", "'É'", "'e'", "does not match"},
		{"'patternProperties':{'^(?!x)':true},'additionalProperties':false", "{'y':1}", "{'x':1}", `has the property "x"`},
		{`'not':{'pattern':'\\p{javaLowerCase}','type':'string'}`, "1", "'a'", "cannot be evaluated"},
		{"'not':{'pattern':'^(?!x)(a|aa)+$'}", "'b'", "'" + strings.Repeat("a", 80) + "!'", "too much backtracking"},
		{draft2020 + "'$id':'https://example.invalid/strict','$ref':'tree','$dynamicAnchor':'node','required':['id']," +
			"'$defs':{'tree':{'$id':'tree','$dynamicAnchor':'node','properties':{'child':{'$dynamicRef':'#node'}}}}",
			"{'id':1,'child':{'id':2}}", "{'id':1,'child':{}}", `at /child: an object is missing the required property "id"`},
		{"'uniqueItems':true", "[1,'1']", "[1,1.0]", "at /1: 1.0 is a duplicate array item"},
		{"'items':[true],'additionalItems':false", "[1]", "[1,2]", "at /1: 2 is not allowed"},
		{"'required':['a']", "{'a':null}", "{}", `is missing the required property "a"`},
		{"'patternProperties':{'^x':true},'additionalProperties':false", "{'x1':1}", "{'y':1}", `has the property "y"`},
		{"'dependencies':{'a':['b']}", "{'b':1}", "{'a':1}", `required property "b"`},
		{"'oneOf':[{'type':'null'},{'type':'object','properties':{'a':{'type':'string'}}}]", "null", "{'a':1}", "at /a: 1 is not"},
		{"'oneOf':[{'minimum':1},{'maximum':3}]", "4", "2", "more than one branch"},
		{"'if':{'minimum':5},'then':{'const':7},'else':{'not':{'const':0}}", "7", "0", `"not"`},
		{"'items':{'$ref':'#','maxItems':0},'type':'array'", "[[[]]]", "[[1]]", "at /0/0"},
		{draft2020 + "'items':{'$ref':'#','maxItems':0}", "[[]]", "[[[]]]", "violates maxItems"},
		{draft2020 + "'contains':{'const':1},'maxContains':1", "[1,2]", "[1,1]", `match "contains": 2`},
		{draft2020 + "'anyOf':[{'properties':{'a':true}}],'unevaluatedProperties':false", "{'a':1}", "{'b':1}", "at /b"},
	} {
		s := parse(t, schema.JSON, braces(c.keywords))
		got, err := s.ToJSON([]byte(js(" "+c.good+"\n")), nil, schema.Readable)
		if string(got) != js(c.good) {
			t.Errorf("%s: %s gives %s, %v", c.keywords, c.good, got, err)
		}
		_, err = s.FromJSON([]byte(js(c.bad)), nil, schema.Readable)
		expect.ErrorContains(t, "FromJSON of "+c.bad, err, c.part)
	}
}

func TestJSON_CompatibilityOfValues(t *testing.T) {
	const changed = "COMBINED_TYPE_SUBSCHEMAS_CHANGED"
	checkChanges(t, schema.JSON, schema.Strict, braces, []change{
		{"remarks don't count", "'type':'string','format':'date'", "'type':'string','default':'','description':'d'", "", ""},
		{"integers become numbers", "'type':'integer'", "'type':'number'", "", "TYPE_NARROWED"},
		{"anything goes", "'type':'null'", "", "", "TYPE_CHANGED"},
		{"a limit comes", "'type':'string'", "'type':'string','minLength':1", "MIN_LENGTH_ADDED", ""},
		{"limits widen", "'minimum':1,'exclusiveMaximum':5", "'minimum':-1,'exclusiveMaximum':5.5", "",
			"EXCLUSIVE_MAXIMUM_DECREASED MINIMUM_INCREASED"},
		{"a limit becomes exclusive", draft4 + "'maximum':5", draft4 + "'maximum':5,'exclusiveMaximum':true",
			"EXCLUSIVE_MAXIMUM_ADDED", ""},
		{"steps get finer", "'multipleOf':0.5", "'multipleOf':0.1", "", "MULTIPLE_OF_EXPANDED"},
		{"steps change", "'multipleOf':2", "'multipleOf':3", "MULTIPLE_OF_CHANGED", "MULTIPLE_OF_CHANGED"},
		{"a pattern goes", "'type':'string','pattern':'x'", "'type':'string'", "", "PATTERN_ADDED"},
		{"a value comes", "'type':'string','enum':['x']", "'type':'string','enum':['y','x']", "", "ENUM_ARRAY_NARROWED"},
		{"a constant changes", "'const':1", "'const':2", "ENUM_ARRAY_CHANGED", "ENUM_ARRAY_CHANGED"},
		{"a constant becomes an enum", "'type':'string','const':'red'", "'type':'string','enum':['red','blue']",
			"TYPE_CHANGED", "TYPE_CHANGED"},
		{"an enum goes", "'type':'string','enum':['x']", "'type':'string'", "", "PRODUCT_TYPE_EXTENDED"},
		{"an enum becomes nullable", "'type':'string','enum':['x']",
			"'anyOf':[{'type':'string','enum':['x']},{'type':'null'}]", changed, "PRODUCT_TYPE_EXTENDED"},
		{"a condition is added", "'type':'object'", "'type':'object','if':{'required':['a']},'then':{'required':['b']}",
			"PRODUCT_TYPE_EXTENDED", ""},
		{"a single branch is a list", "'anyOf':[{'type':['string','null']}]",
			"'anyOf':[{'type':['string','null']}],'description':'d'", "", ""},
		{"less is excluded", "'not':{'type':'number'}", "'not':{'type':'integer'}", "", "NOT_TYPE_EXTENDED"},
		{"a type joins a list", "'type':'boolean'", "'type':['null','boolean']", "", "TYPE_CHANGED"},
		{"a list grows", "'type':['null','boolean']", "'type':['boolean','array','null']", "", "SUM_TYPE_NARROWED"},
		{"oneOf becomes a list", "'oneOf':[{'type':'null'},{'type':'string'}]", "'type':['string','null']", "",
			"COMBINED_TYPE_CHANGED"},
		{"a branch narrows", "'anyOf':[{'type':'null'},{'maxLength':2}]", "'anyOf':[{'maxLength':1},{'type':'null'}]",
			changed + " MAX_LENGTH_DECREASED", ""},
		{"branches are paired anew", "'anyOf':[{'maxLength':1},{'maxLength':3}]",
			"'anyOf':[{'maxLength':3},{'maxLength':1}]", "", ""},
		{"two branches can't share one", "'anyOf':[{'maxLength':1},{'maxLength':2}]",
			"'anyOf':[{'maxLength':2},{'type':'null'}]",
			changed, changed},
		{"a part of allOf goes", "'allOf':[{'minimum':1},{'maximum':2},{'multipleOf':1}]",
			"'allOf':[{'multipleOf':1},{'minimum':1}]",
			"", "PRODUCT_TYPE_EXTENDED"},
		{"a schema moves behind a $ref", "'items':{'type':'string'}", "'items':{'$ref':'#/$defs/s'},'$defs':{'s':{'type':'string'}}", "", ""},
		{"a loop changes", "'items':{'$ref':'#'},'maxItems':1", "'items':{'$ref':'#'},'maxItems':2", "",
			"MAX_ITEMS_DECREASED"},
		{"items must differ", "'type':'array'", "'type':'array','uniqueItems':true", "UNIQUE_ITEMS_ADDED", ""},
		{"an open tuple grows", "'items':[true]", "'items':[true,{'type':'null'}]", "ITEM_ADDED_TO_OPEN_CONTENT_MODEL", ""},
		{"a closed tuple grows", draft2020 + "'prefixItems':[true],'items':false",
			draft2020 + "'prefixItems':[true,true],'items':false",
			"", "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
		{"an item may be left unevaluated", draft2020 + "'prefixItems':[true],'unevaluatedItems':false",
			draft2020 + "'prefixItems':[true,true],'unevaluatedItems':false", "", "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
		{"more must be contained", draft2020 + "'contains':true", draft2020 + "'contains':true,'minContains':2",
			"MIN_CONTAINS_INCREASED", ""},
		{"a tuple closes", "'items':[true]", "'items':[true],'additionalItems':false", "ADDITIONAL_ITEMS_REMOVED", ""},
	})
}

const (
	withN, withoutN = "'type':'object','properties':{'n':{'type':'number'}}", "'type':'object'"
	closed, numbers = ",'additionalProperties':false", ",'additionalProperties':{'type':'integer'}"
)

func TestJSON_CompatibilityOfObjects(t *testing.T) {
	const removed = "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"
	checkChanges(t, schema.JSON, schema.Strict, braces, []change{
		{"open, a property comes", withoutN, withN, "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", ""},
		{"open, a property for anything comes", withoutN, withoutN + ",'properties':{'n':{'title':'N'}}", "", ""},
		{"closed, a property comes", withoutN + closed, withN + closed, "", removed},
		{"closed, a required property comes", withoutN + closed, withN + closed + ",'required':['n']",
			"REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", removed},
		{"partly open, a wider property comes", withoutN + numbers, withN + numbers, "",
			"PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"},
		{"a pattern covers more than the property", "'patternProperties':{'^n':{'type':['number','null']}}",
			withN + ",'patternProperties':{'^n':{'type':['number','null']}}",
			"PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", ""},
		{"it closes", withN, withN + closed, "ADDITIONAL_PROPERTIES_REMOVED", ""},
		{"it closes partly", withN, withN + numbers, "ADDITIONAL_PROPERTIES_NARROWED", ""},
		{"a property becomes required", withN, withN + ",'required':['n']", "REQUIRED_ATTRIBUTE_ADDED", ""},
		{"a property with a default becomes required", "'properties':{'n':{}}",
			"'properties':{'n':{'default':1}},'required':['n']", "", ""},
		{"a dependency grows", "'dependencies':{'a':['b']}", "'dependencies':{'a':['b','c']}",
			"DEPENDENCY_ARRAY_EXTENDED", ""},
		{"dependencies come", withoutN, "'dependencies':{'a':['b'],'c':{'required':['d']}}",
			"DEPENDENCY_ARRAY_ADDED DEPENDENCY_SCHEMA_ADDED", ""},
	})
}

func TestJSON_LenientPolicyAllowsAddingOptionalProperties(t *testing.T) {
	checkChanges(t, schema.JSON, schema.Lenient, braces, []change{
		{"an optional one", withoutN, withN, "", ""},
		{"a required one", withoutN, withN + ",'required':['n']", "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", ""},
		{"it closes", withN, withN + closed, "", ""},
		{"types still count", withN, "'properties':{'n':{'type':'string'}}", "TYPE_CHANGED", "TYPE_CHANGED"},
		{"a map's values still count", withoutN + numbers, withoutN + ",'additionalProperties':{'type':'number'}", "",
			"TYPE_NARROWED"},
	})
}

// A first try assumes that T accepts U, and concludes that lists of them do. The second property mustn't rely on it.
func TestJSON_FailedAssumptionAboutACycleIsDiscarded(t *testing.T) {
	whole := func(limit string) string {
		return `{'properties':{'a':{'anyOf':[{'$ref':'#/$defs/t'},{'type':'object'}]},'b':{'$ref':'#/$defs/list'}},
			'$defs':{'list':{'items':{'$ref':'#/$defs/t'}},
				't':{'properties':{'more':{'$ref':'#/$defs/list'},'n':{'maximum':` + limit + `}}}}}`
	}
	older := parse(t, schema.JSON, strings.Replace(whole("2"), "{'anyOf':[{'$ref':'#/$defs/t'},{'type':'object'}]}",
		"{'$ref':'#/$defs/t'}", 1))
	wantText(t, reasonNames(schema.Backward(parse(t, schema.JSON, whole("1")), older, schema.Strict)), "MAXIMUM_DECREASED")
}
