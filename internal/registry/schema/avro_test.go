package schema_test

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func record(fields string) string { return "{'type':'record','name':'R','fields':[" + fields + "]}" }

func TestAvro_PrintsAsJavaDoes(t *testing.T) {
	for text, want := range map[string]string{
		"{ 'type': 'string' }": "'string'",
		"/* licence */ ['null', // may be missing\n {'type': 'string', 'u': 'http://a/*b*/'}]":                                                                                                                   "['null',{'type':'string','u':'http://a/*b*/'}]",
		"{'scale':2,'type':'bytes','precision':1,'logicalType':'decimal'}":                                                                                                                                       "{'type':'bytes','scale':2,'precision':1,'logicalType':'decimal'}",
		"{'aliases':['x.Old','y.Old'],'own':1,'fields':[],'doc':'d','name':'x.R','type':'record'}":                                                                                                               "{'type':'record','name':'R','namespace':'x','doc':'d','fields':[],'own':1,'aliases':['Old','y.Old']}",
		"{'default':'A','symbols':['A'],'doc':'d','name':'E','type':'enum'}":                                                                                                                                     "{'type':'enum','name':'E','doc':'d','symbols':['A'],'default':'A'}",
		record("{'own':[1.50],'aliases':['z'],'order':'IGNORE','default':1e3,'doc':'\\u00e9\\/\\u0001','type':'float','name':'f'}"):                                                                              record("{'name':'f','type':'float','doc':'é/\\u0001','default':1000.0,'order':'ignore','aliases':['z'],'own':[1.5]}"),
		record("{'name':'f','type':'double','default':'12345678','order':'ascending'}"):                                                                                                                          record("{'name':'f','type':'double','default':1.2345678E7}"),
		"{'type':'record','name':'x.R','fields':[{'name':'a','type':{'type':'fixed','name':'x.F','size':1}},{'name':'b','type':'x.F'},{'name':'c','type':{'type':'fixed','name':'G','namespace':'','size':1}}]}": "{'type':'record','name':'R','namespace':'x','fields':[{'name':'a','type':{'type':'fixed','name':'F','size':1}},{'name':'b','type':'F'},{'name':'c','type':{'type':'fixed','name':'G','namespace':'','size':1}}]}",
		record("{'name':'a','type':'F'},{'name':'b','type':{'type':'fixed','name':'F','size':1}}"):                                                                                                               record("{'name':'a','type':{'type':'fixed','name':'F','size':1}},{'name':'b','type':'F'}"),
		record("{'name':'a','type':['null','int'],'default':1}"):                                                                                                                                                 record("{'name':'a','type':['null','int'],'default':1}"),
	} {
		wantText(t, parse(t, schema.Avro, text).Canonical(), want)
	}
}

func TestAvro_CustomAttributeOrderDoesNotAffectIdentity(t *testing.T) {
	a, b := parse(t, schema.Avro, "{'type':'int','z':1,'a':{'y':1,'x':2}}"), parse(t, schema.Avro,
		"{'type':'int','a':{'x':2,'y':1},'z':1}")
	wantText(t, a.Normalized(), b.Canonical())
	if a.Canonical() == b.Canonical() || a.Identity() != b.Identity() {
		t.Errorf("got the canonical form %s and the identities %v and %v, want different forms with one identity",
			a.Canonical(), a.Identity(), b.Identity())
	}
	if a.Identity() == parse(t, schema.Avro, "{'type':'int','a':{'x':2,'y':1},'z':2}").Identity() {
		t.Error("another value is the same schema")
	}
}

func TestAvro_RejectsInvalidSchemas(t *testing.T) {
	wantRejected(t, schema.Avro, map[string]string{
		"'int' 'int'":                            "line 1, column 7",
		"5":                                      "is not a type",
		"'Nobody'":                               "neither in the schema nor in a reference",
		"{'type':{'type':'int'}}":                "needs a \"type\"",
		"{'type':'array'}":                       "needs \"items\"",
		"{'type':'record','name':'R'}":           "fields",
		"['int',['null']]":                       "another union",
		"['int',{'type':'int','a':1}]":           "duplicate branch int",
		"{'type':'fixed','name':'F','size':-1}":  "size",
		"{'type':'fixed','name':'int','size':1}": "primitive",
		"{'type':'fixed','name':'F','namespace':'a-b','size':1}":           "is not a valid name",
		"{'type':'enum','name':'E','symbols':['A','A']}":                   "duplicate symbol A",
		"{'type':'enum','name':'E','symbols':['1']}":                       "is not a valid name",
		"{'type':'enum','name':'E','symbols':['A'],'default':'B'}":         "not one of its symbols",
		record("{'name':'a','type':'int'},{'name':'a','type':'int'}"):      "duplicate field a",
		record("{'name':'é','type':'int'}"):                                "is not a valid name",
		record("{'name':'a'}"):                                             "needs a \"type\"",
		record("{'name':'a','type':'int','order':'up'}"):                   "is not a sort order",
		record("{'name':'a','type':'long','default':1.5}"):                 "does not match",
		record("{'name':'a','type':'int','default':2147483648}"):           "does not match",
		record("{'name':'a','type':['int','string'],'default':null}"):      "does not match",
		record("{'name':'a','type':{'type':'fixed','name':'R','size':1}}"): "conflicting definitions",
	})
}

func TestAvro_StoredSchemasAreParsedLeniently(t *testing.T) {
	text := js(record("{'name':'a-b','type':'string','default':null}"))
	s, err := schema.ParseStored(schema.Avro, text, nil)
	testkit.Check(t, err)
	got, _ := s.ToJSON([]byte{2, 'x'}, nil, schema.Readable)
	wantText(t, string(got), "{'a-b':'x'}")
}

func TestAvro_ReferencesStayNamesUnlessResolved(t *testing.T) {
	const unit = "{'type':'enum','name':'Unit','namespace':'m','symbols':['KG']}"
	weight := parse(t, schema.Avro, "{'type':'record','name':'m.Weight','fields':[{'name':'u','type':'Unit'}]}",
		ref("m.Unit", parse(t, schema.Avro, unit)))
	text := record("{'name':'w','type':'m.Weight'},{'name':'u','type':'m.Unit'}")
	s := parse(t, schema.Avro, text, ref("m.Weight", weight))
	wantText(t, s.Canonical(), text)
	resolved, _ := s.Format("RESOLVED")
	wantText(t, resolved, record("{'name':'w','type':{'type':'record','name':'Weight','namespace':'m','fields':[{'name':'u','type':{'type':'enum','name':'Unit','symbols':['KG']}}]}},{'name':'u','type':'m.Unit'}"))
	wantText(t, parse(t, schema.Avro, resolved).Identity(), s.Identity())
	wantText(t, parse(t, schema.Avro, resolved, ref("m.Weight", weight)).Canonical(), text)
	other, _ := s.Format("serialized")
	wantText(t, other, text)

	_, err := schema.Parse(schema.Avro, js(text), []schema.Reference{ref("m.Weight", weight),
		ref("m.Unit", parse(t, schema.Avro, strings.Replace(unit, "KG", "LB", 1)))})
	expect.ErrorContains(t, "Parse with conflicting references", err, "m.Unit has two conflicting definitions")
}

func TestAvro_two_definitions_may_differ_in_docs_and_the_first_counts(t *testing.T) {
	money := func(doc string) string {
		return strings.ReplaceAll("{'type':'record','name':'Money',DOC'fields':[{'name':'unit','type':{'type':'enum',"+
			"'name':'Unit',DOC'symbols':['EUR']},DOC'default':'EUR'},{'name':'id','type':{'type':'fixed','name':'Id',"+
			"DOC'size':1}}]}", "DOC", doc)
	}
	first, second := money("'doc':'first',"), money("'doc':'second',")
	pair := func(a, b string) string { return record("{'name':'a','type':" + a + "},{'name':'b','type':" + b + "}") }
	for _, parseText := range []func(schema.Type, string, []schema.Reference) (*schema.Schema, error){schema.Parse,
		schema.ParseStored} {
		for _, other := range []string{second, money("")} {
			s, err := parseText(schema.Avro, js(pair(first, other)), nil)
			testkit.Check(t, err)
			wantText(t, s.Canonical(), pair(first, "'Money'"))
		}
		for _, other := range []string{strings.Replace(second, "'size':1", "'size':2", 1),
			strings.Replace(second, "'size':1", "'size':1,'own':{'doc':'x'}", 1)} {
			_, err := parseText(schema.Avro, js(pair(first, other)), nil)
			expect.ErrorContains(t, "definitions that differ in more than docs", err, "Id has two conflicting definitions")
		}
	}

	referenced := ref("Money", parse(t, schema.Avro, first))
	resolved, _ := parse(t, schema.Avro, pair(second, "'Money'"), referenced).Format("resolved")
	wantText(t, resolved, pair(first, "'Money'"))

	price := func(money string) string {
		return "{'type':'record','name':'Price','fields':[{'name':'m','type':" + money + "}]}"
	}
	resolved, _ = parse(t, schema.Avro, pair("'Money'", "'Price'"), referenced,
		ref("Price", parse(t, schema.Avro, price(second)))).Format("resolved")
	wantText(t, resolved, pair(first, price("'Money'")))

	if parse(t, schema.Avro, first).Identity() == parse(t, schema.Avro, second).Identity() {
		t.Error("schemas with different docs have the same identity")
	}
}

func TestAvro_Compatibility(t *testing.T) {
	const missing, mismatch, branch = "READER_FIELD_MISSING_DEFAULT_VALUE", "TYPE_MISMATCH", "MISSING_UNION_BRANCH"
	checkChanges(t, schema.Avro, schema.Strict, func(s string) string { return s }, []change{
		{"a new field needs a default", record(""), record("{'name':'n','type':'long'}"), missing, ""},
		{"null is a default", record(""), record("{'name':'n','type':['null','R'],'default':null}"), "", ""},
		{"a field's alias counts in the reader", record("{'name':'m','type':'int'}"),
			record("{'name':'n','type':'int','aliases':['m']}"), "", missing},
		{"aliases must not name two fields", record("{'name':'m','type':'int'},{'name':'n','type':'int'}"),
			record("{'name':'n','type':'int','aliases':['m']}"), "NAME_MISMATCH", missing},
		{"numbers widen", "'long'", "'float'", "", mismatch},
		{"booleans are no numbers", "'boolean'", "'long'", mismatch, mismatch},
		{"text and bytes mix", "'string'", "'bytes'", "", ""},
		{"the scale doesn't matter", "{'type':'bytes','logicalType':'decimal','precision':5,'scale':1}",
			"{'type':'bytes','logicalType':'decimal','precision':5,'scale':3}", "", ""},
		{"values of maps widen", "{'type':'map','values':'int'}", "{'type':'map','values':'double'}", "", mismatch},
		{"the namespace doesn't matter", "{'type':'fixed','name':'a.F','size':2}",
			"{'type':'fixed','name':'b.F','size':2}", "", ""},
		{"a type's alias is a full name", "{'type':'fixed','name':'a.F','size':2}",
			"{'type':'fixed','name':'b.G','aliases':['a.F'],'size':2}", "", "NAME_MISMATCH"},
		{"sizes differ", "{'type':'fixed','name':'F','size':2}", "{'type':'fixed','name':'F','size':3}",
			"FIXED_SIZE_MISMATCH", "FIXED_SIZE_MISMATCH"},
		{"a symbol goes", "{'type':'enum','name':'E','symbols':['X','Y']}", "{'type':'enum','name':'E','symbols':['Y']}",
			"MISSING_ENUM_SYMBOLS", ""},
		{"a symbol goes, with a default", "{'type':'enum','name':'E','symbols':['X','Y']}",
			"{'type':'enum','name':'E','symbols':['Y'],'default':'Y'}", "", ""},
		{"a branch comes", "['null','long']", "['string','double','null']", "", branch},
		{"a type joins a union", "'int'", "['null','long']", "", mismatch},
		{"a branch is found by its alias", "['null',{'type':'fixed','name':'F','size':1}]",
			"['null',{'type':'fixed','name':'G','aliases':['F'],'size':1}]", "", branch},
		{"a loop changes", record("{'name':'next','type':['null','R']},{'name':'n','type':'int'}"),
			record("{'name':'next','type':['null','R']},{'name':'n','type':'long'}"), "", branch + " " + mismatch},
	})
}

func TestAvro_ReasonsIncludeThePathAndTheSchemas(t *testing.T) {
	older, newer := parse(t, schema.Avro, record("{'name':'n','type':'int'}")), parse(t, schema.Avro, record(""))
	const want = "{errorType:'READER_FIELD_MISSING_DEFAULT_VALUE', description:'The field 'n' at path '/fields/0' in the old schema has no default value and is missing in the new schema', additionalInfo:'n'}"
	if got := schema.Forward(newer, older, schema.Strict); len(got) != 1 || got[0] != want {
		t.Errorf("reasons: got %q, want only %q", got, want)
	}
}

func TestAvro_RecordsInBothStyles(t *testing.T) {
	const a, b = "{'type':'record','name':'x.A','fields':[{'name':'n','type':'int'}]}", "{'type':'record','name':'x.B','fields':[{'name':'n','type':'int'}]}"
	for _, c := range []struct{ typ, data, readable, confluent string }{
		{"'long'", "ffffffffffffffffff01", "-9223372036854775808", "-9223372036854775808"},
		{"'double'", "000000c00b5ae641", "3000000000", "3.0E9"},
		{"'float'", "0000c07f", "'NaN'", "'NaN'"},
		{"'bytes'", "00ff41", `'\u0000\u00FFA'`, `'\u0000ÿA'`},
		{"['null','string']", "0202" + "78", "'x'", "{'string':'x'}"},
		{"['null','string']", "00", "null", "null"},
		{"['int','long']", "0202", "{'long':1}", "{'long':1}"},
		{"['null','double']", "02000000000000f0ff", "'-Infinity'", "{'double':'-Infinity'}"},
		{"['null'," + a + "]", "0204", "{'n':2}", "{'x.A':{'n':2}}"},
		{"[" + a + "," + b + "]", "0204", "{'x.B':{'n':2}}", "{'x.B':{'n':2}}"},
		{"['int',{'type':'map','values':'int'}]", "020206696e740200", "{'map':{'int':1}}", "{'map':{'int':1}}"},
		{"{'type':'array','items':'boolean'}", "04010000", "[true,false]", "[true,false]"},
		{"{'type':'int','logicalType':'date'}", "01", "'1969-12-31'", "-1"},
		{"{'type':'int','logicalType':'time-millis'}", "b817", "'00:00:01.5'", "1500"},
		{"{'type':'long','logicalType':'timestamp-micros'}", "01", "'1969-12-31T23:59:59.999999Z'", "-1"},
		{"{'type':'long','logicalType':'local-timestamp-millis'}", "d00f", "'1970-01-01T00:00:01'", "1000"},
		{"{'type':'long','logicalType':'timestamp-millis'}", "feffffffffffffffff01", "9223372036854775807",
			"9223372036854775807"},
		{"{'type':'fixed','name':'D','size':2,'logicalType':'decimal','precision':4,'scale':3}", "fffb", "-0.005", "'ÿû'"},
		{"{'type':'bytes','logicalType':'decimal','precision':5,'scale':2}", "3132", "125.94", "'12'"},
		{"{'type':'fixed','name':'U','size':16,'logicalType':'uuid'}", strings.Repeat("61", 16),
			"'61616161-6161-6161-6161-616161616161'", "'aaaaaaaaaaaaaaaa'"},
	} {
		s := parse(t, schema.Avro, c.typ)
		data, _ := hex.DecodeString(c.data)
		for style, want := range map[schema.Style]string{schema.Readable: c.readable, schema.Confluent: c.confluent} {
			text, err := s.ToJSON(data, nil, style)
			back, backErr := s.FromJSON([]byte(js(want)), nil, style)
			if string(text) != js(want) || hex.EncodeToString(back) != c.data {
				t.Errorf("%s in style %d: %s (%v), want %s; back: %x (%v)", c.typ, style, text, err, js(want), back, backErr)
			}
		}
	}
}

func TestAvro_ADecimalWithTooManyDigitsIsNotShownAsAnotherNumber(t *testing.T) {
	s := parse(t, schema.Avro, "{'type':'bytes','logicalType':'decimal','precision':4,'scale':1}")
	text, err := s.ToJSON([]byte("11"), nil, schema.Readable) // it is 1259.3
	if string(text) != "1259.3" || err == nil || !strings.Contains(err.Error(), "more than the 4 digits") {
		t.Errorf("ToJSON: got %s, %v, want 1259.3 and an error about more than 4 digits", text, err)
	}
}

func TestAvro_AcceptsLenientJSON(t *testing.T) {
	s := parse(t, schema.Avro, record(`{'name':'id','type':'long'},{'name':'note','type':['string','null']},
		{'name':'state','type':{'type':'enum','name':'x.S','symbols':['NEW','PAID']},'default':'NEW'},
		{'name':'was','type':['null','string','x.S'],'default':null},
		{'name':'at','type':['null',{'type':'long','logicalType':'timestamp-millis'}]},
		{'name':'sum','type':['null',{'type':'bytes','logicalType':'decimal','precision':4,'scale':2}]}`))
	for text, want := range map[string]string{
		"{'id':1e2}": "{'id':100,'note':null,'state':'NEW','was':null,'at':null,'sum':null}",
		"{'sum':'1.5','at':'2024-03-01T12:00:00+02:00','was':{'S':'PAID'},'note':{'string':'n'},'id':1}": "{'id':1,'note':'n','state':'NEW','was':{'x.S':'PAID'},'at':'2024-03-01T10:00:00Z','sum':1.50}",
	} {
		data, err := s.FromJSON([]byte(js(text)), nil, schema.Readable)
		testkit.Check(t, err)
		got, _ := s.ToJSON(data, nil, schema.Readable)
		wantText(t, string(got), want)
	}
	for text, part := range map[string]string{
		"{}":                       `the field "id" of the record R is missing`,
		"{'id':1,'nite':''}":       `no field "nite"`,
		"{'id':1.5}":               "at /id: 1.5 does not match the type long",
		"{'id':1e999999999999}":    "does not match",
		"{'id':1,'note':5}":        "at /note: 5 does not match the type [string, null]",
		"{'id':1,'state':'LOST'}":  "[NEW PAID]",
		"{'id':1,'sum':0.001}":     "of 4 digits, 2 of them after the decimal point",
		"{'id':1,'sum':100}":       "of 4 digits",
		"{'id':1,'at':'tomorrow'}": "1970-01-01T00:00:00Z",
		"{'id':1,'at':'2024-03-01T12:00:00.0001Z'}": "does not match",
		"{id:1}": "is not valid JSON",
	} {
		_, err := s.FromJSON([]byte(js(text)), nil, schema.Readable)
		expect.ErrorContains(t, "FromJSON", err, part)
	}
}

func TestAvro_ReadsBlocksWithASizePrefix(t *testing.T) {
	got, _ := parse(t, schema.Avro, "{'type':'array','items':'int'}").ToJSON([]byte{3, 4, 2, 4, 2, 6, 0}, nil,
		schema.Readable)
	wantText(t, string(got), "[1,2,3]")
}

func TestAvro_ReportsWhereARecordDoesNotMatch(t *testing.T) {
	for _, c := range []struct{ typ, data, part string }{
		{record("{'name':'a','type':{'type':'array','items':'string'}}"), "04000a78", "at /a/1: the data is truncated"},
		{"'int'", "0000", "1 trailing bytes"},
		{"'int'", "8080808010", "too large for an int"},
		{"'long'", "ffffffffffffffffffff01", "more than 64 bits"},
		{"'string'", "01", "-1 is not a valid length"},
		{"'string'", "feffffffffffffffff01", "is truncated"},
		{"'string'", "02ff", "is not valid UTF-8"},
		{"'boolean'", "02", "not a boolean"},
		{"['null']", "02", "branch with index 1"},
		{"{'type':'array','items':'null'}", "feffffffffffffffff01", "the limit for an input of this size"},
		{record("{'name':'a','type':'R'}"), "", "nested deeper"},
	} {
		data, _ := hex.DecodeString(c.data)
		_, err := parse(t, schema.Avro, c.typ).ToJSON(data, nil, schema.Readable)
		expect.ErrorContains(t, "ToJSON of "+c.data, err, c.part)
	}
}

func TestAvro_NormalizedBeginsWithTheLogicalType(t *testing.T) {
	s := parse(t, schema.Avro, "{'z':1,'scale':2,'a':1,'precision':9,'logicalType':'decimal','type':'bytes'}")
	wantText(t, s.Normalized(), "{'type':'bytes','logicalType':'decimal','precision':9,'scale':2,'a':1,'z':1}")
}

func TestAvro_NormalizedSortsAliasesAndFloatDefaults(t *testing.T) {
	const float = "{'name':'f','type':'float','default':1"
	wantText(t, parse(t, schema.Avro, record(float+"}")).Normalized(), record(float+".0}"))
	const text = "{'type':'record','name':'R','fields':[{'name':'f','type':'int','aliases':[%s]}],'aliases':[%[1]s]}"
	wantText(t, parse(t, schema.Avro, fmt.Sprintf(text, "'b','a'")).Normalized(), fmt.Sprintf(text, "'a','b'"))
}

func TestAvro_TextPrefersAStringBranchToBytes(t *testing.T) {
	s := parse(t, schema.Avro, "['bytes','string']")
	for text, want := range map[string]string{`"café"`: "\x02\x0acafé", `{"bytes":"café"}`: "\x00\x08caf\xe9"} {
		data, err := s.FromJSON([]byte(text), nil, schema.Readable)
		if err != nil || string(data) != want {
			t.Errorf("%s becomes %q, %v", text, data, err)
		}
	}
}
