package catalog

import (
	"math"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

func TestRegister_assigns_IDs_and_versions(t *testing.T) {
	f := newFixture(t)
	f.want(f.add("a", v1), "a/1#1")
	f.want(f.last(), `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1} {"subject":"a","version":1,"id":1,`+
		`"schemaType":"AVRO","schema":`+string(compact(v1))+`,"deleted":false}`)
	f.want(f.log[0].OurForm, true)
	f.want(f.add("a", strings.ReplaceAll(v1, ",", ", ")), "a/1#1")
	f.want(len(f.log), 1)
	f.want(f.add("a", v2), "a/2#2")
	f.want(f.add("a", v1), "a/1#1")
	f.want(f.add("b", " "+v2), "b/1#2")
	f.want(f.log[2].OurForm, false)
	f.want(f.add(":.x:a", v2), ":.x:a/1#1")
	f.want(string(f.log[3].Key), `{"keytype":"CONTEXT","tenant":"default","context":".x","magic":0}`)
	f.want(f.add(":.x:b", v1), ":.x:b/1#2")
	f.want(len(f.log), 6)
	f.want(f.add("c", `{"type":"string"}`, `"schemaType":"JSON"`), "c/1#3")
	f.want(f.add("c", `{"type":"string"}`), Incompatible)
	f.want(f.registerWith(Change{Subject: "d", Draft: draftOf(`"int"`), MinID: 100}), "d/1#100")
	f.want(f.registerWith(Change{Subject: "e", Draft: draftOf(`"long"`), MinID: 5}), "e/1#101")
	f.want(f.latest("a").Millis, 1001)
}

func TestRegister_rejects_bad_requests(t *testing.T) {
	f := newFixture(t)
	for _, name := range []string{"", ":.x:", ":.__GLOBAL:a", "__GLOBAL", "__EMPTY", "__highest_id", ":*:a", "a\n", "\xff",
		archiveSubject + "0", strings.Repeat("s", maxSubjectBytes+1)} {
		f.want(f.add(name, v1), InvalidSubject)
	}
	f.want(f.add("a", "{"), InvalidSchema)
	f.want(f.add("a", " "), InvalidSchema)
	f.want(f.add("a", v1, `"schemaType":"XML"`), InvalidSchema)
	f.want(f.add("a", v1+strings.Repeat(" ", schema.MaxBytes)), TooLarge)
	f.want(f.add("a", v1, `"id":1`), NotPermitted)
	f.want(f.add("a", v1, `"version":2`), InvalidSchema)
	f.want(or(f.Decide(Change{Kind: "unknown"})), ForwardingFailed)
	f.want(len(f.log), 0)
	long := strings.Repeat("s", maxSubjectBytes)
	f.want(f.add(long, v1), long+"/1#1")
	f.store("full", math.MaxInt32, 1, v1, "")
	f.want(f.add("full", v2), NotPermitted)
	f.store("top", 1, math.MaxInt32, v3, "")
	f.want(f.add("b", v2), NotPermitted)
	f.want(f.add("b", v3), "b/1#2147483647")
}

func TestRegister_stops_at_the_limits(t *testing.T) {
	f := newFixture(t)
	f.add("a", v1)
	f.add("a", v2)
	f.purge("a", 2)
	f.want([]any{f.versions, f.storedBytes}, []any{1, len(f.log[0].Value)})
	f.configure("a", `{"normalize":false}`)
	f.mode("a", ReadWrite, false)
	f.versions = maxItems - 3
	f.want(f.add("a", v2), "a/2#3")
	f.want([]any{f.add("a", v3), f.configure("b", "{}"), f.mode("b", ReadOnly, false)},
		[]Code{NotPermitted, NotPermitted, NotPermitted})
	f.versions, f.storedBytes = 0, maxStoredBytes
	f.want(f.add("a", v3), NotPermitted)
	f.want(f.add("a", v1), "a/1#1")
}

func TestRegister_checks_compatibility_by_the_level(t *testing.T) {
	const onlyB = `{"type":"record","name":"R","fields":[{"name":"b","type":"int","default":0}]}`
	const needsB = `{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"b","type":"int"}]}`
	// After v1 and v2: strict is only forward compatible, onlyB only backward, needsB backward with v2 alone.
	for level, want := range map[Level][3]bool{None: {true, true, true}, Backward: {false, true, true},
		BackwardTransitive: {false, true, false}, Forward: {true, false, true}, ForwardTransitive: {true, false, true},
		Full: {false, false, true}, FullTransitive: {false, false, false}} {
		f := &fixture{Catalog: New(level), t: t}
		f.add("a", v1)
		f.add("a", v2)
		for i, text := range []string{strict, onlyB, needsB} {
			reasons, err := f.Incompatibilities("a", ByLevel, draftOf(text), false)
			_, rejected := f.Decide(Change{Kind: Register, Subject: "a", Draft: draftOf(text)})
			f.want([]any{level, i, err, reasons == nil, rejected == nil}, []any{level, i, nil, want[i], want[i]})
		}
	}
	f := newFixture(t)
	check := func(subject string, version int32, text string) any {
		reasons, err := f.Incompatibilities(subject, version, draftOf(text), false)
		return or(reasons[min(1, len(reasons)):], err)
	}
	f.add("a", v1)
	f.add("a", v2)
	f.want(check("a", 1, needsB), "[{oldSchemaVersion: 1} {oldSchema: '"+v1+"'} {compatibility: 'BACKWARD'}]")
	f.want([]any{check("a", 2, needsB), check("a", Latest, needsB), check("new", Latest, v1)}, "[[] [] []]")
	f.want([]any{check("a", 3, v1), check("new", 1, v1), check("a", 1, "{")},
		[]Code{VersionNotFound, VersionNotFound, InvalidSchema})
	f.drop("a", 2, false)
	f.want(f.add("a", needsB), Incompatible)
	f.want(f.registerWith(Change{Subject: "a", Draft: draftOf(needsB), Force: true}), "a/3#3")
	f.store("broken", 1, 9, "{", "")
	f.want(f.add("broken", v1), Incompatible)

	const open, wider = `{"type":"object"}`, `{"type":"object","properties":{"n":{"type":"number"}}}`
	f.add("j", open, `"schemaType":"JSON"`)
	f.want(f.add("j", wider, `"schemaType":"JSON"`), Incompatible)
	f.configure("j", `{"compatibilityPolicy":"lenient"}`)
	f.want(f.add("j", wider, `"schemaType":"JSON"`), "j/2#11")

	f.configure("g", `{"compatibilityGroup":"major"}`)
	major := func(n string) string { return `"metadata":{"properties":{"major":` + n + `}}` }
	f.add("g", v1, major("1"))
	f.want(f.add("g", `"int"`, major("2")), "g/2#13")
	f.want(f.add("g", strict, major("1")), Incompatible)
	f.want(check("g", 1, `"int"`), "[]") // it inherits major 2
}

func TestRegister_normalizes_on_request(t *testing.T) {
	f := newFixture(t)
	const unsorted, sorted = `{"type":"null","title":"t"}`, `{"title":"t","type":"null"}`
	f.want(f.add("a", unsorted, `"schemaType":"JSON"`), "a/1#1")
	f.want(f.registerWith(Change{Subject: "a", Draft: draftOf(unsorted, `"schemaType":"JSON"`), Normalize: true}), "a/2#2")
	f.want(f.latest("a").Text, sorted)
	f.configure("b", `{"normalize":true}`)
	f.want(f.add("b", unsorted, `"schemaType":"JSON"`), "b/1#2")
	f.add("r", v1)
	f.add("s", `{"type":"fixed","name":"F","size":1}`)
	f.configure("o", `{"normalize":true}`)
	f.add("o", outer, `"references":[{"name":"R","subject":"r","version":1},{"name":"F","subject":"s","version":"1"},`+
		`{"name":"R","subject":"r","version":-1}]`)
	f.want(f.latest("o").References, "[{F s 1} {R r 1}]")

	// An older release normalized Protobuf differently. Its versions must still be found.
	const proto = "syntax = \"proto3\";\n\nmessage M {\n  int32 n = 1 [(o) = {b: 1, a: 2}];\n}\n"
	f.store("p", 1, 20, proto, `,"schemaType":"PROTOBUF"`)
	f.want(one(f.LookUp("p", draftOf(proto, `"schemaType":"PROTOBUF"`), true, Live)), "p/1#20")
	f.add("q", strings.Replace(proto, "M", "N", 1), `"schemaType":"PROTOBUF"`)
	f.want(one(f.LookUp("q", draftOf(f.latest("q").Text, `"schemaType":"PROTOBUF"`), true, Live)), SchemaNotFound)
}

func TestRegister_with_references(t *testing.T) {
	f := newFixture(t)
	f.want(f.add("o", outer, refersTo("r", 1)), InvalidSchema)
	f.add("r", v1)
	f.add("r", v2)
	f.want(f.add("o", outer, `"references":[{"subject":"r","version":1}]`), InvalidSchema)
	f.want(f.add("o", outer, refersTo("r", 1)), "o/1#3")
	f.want(f.add("o", outer, refersTo("r", -1)), "o/2#4")
	f.want(f.add("o", strings.Replace(outer, `"R"`, v1, 1)), "o/1#3")
	f.want(or(f.Formatted(f.latest("o"), "RESOLVED")), strings.Replace(outer, `"R"`, v2, 1))
	f.want(or(f.Formatted(f.latest("o"), "serialized")), outer)
	f.want([]any{or(f.Referrers("r", 1, Live)), or(f.Referrers("r", 2, Live)), or(f.Referrers("r", 3, Live))},
		"[[3] [4] 40402]")
	f.want([]any{f.drop("r", 1, false), f.drop("r", 0, false)}, []Code{Referenced, Referenced})
	f.drop("o", 1, false)
	f.want([]any{or(f.Referrers("r", 1, Live)), or(f.Referrers("r", 1, All))}, "[[] [3]]")
	f.want([]any{f.drop("r", 1, false), f.drop("r", 1, true)}, []any{"[1]", Referenced})
	f.want(f.add("p", outer, refersTo("r", 1)), InvalidSchema)
	f.want(one(f.LookUp("o", draftOf(" "+outer, refersTo("r", 1)), false, All)), "o/1#3")
	f.drop("o", 1, true)
	f.want(f.drop("r", 1, true), "[1]")
	f.want(f.add(":.x:o", outer, refersTo("r", 2)), InvalidSchema)

	f.store("loop", 1, 10, outer, ","+refersTo("loop", 1))
	f.want(or(f.Parsed(f.latest("loop"))), InvalidSchema)
	f.store("early", 1, 11, " "+outer, ","+refersTo("late", 1))
	f.want(or(f.Formatted(f.latest("early"), "resolved")), InvalidSchema)
	f.add("unrelated", `"long"`) // this compares the stored texts
	f.store("late", 1, 13, v3, "")
	f.want(f.add("early", outer, refersTo("late", 1)), "early/1#11")
	f.store("late", 1, 14, strict, "") // only other writers replace what is referenced
	f.want(or(f.Formatted(f.latest("early"), "resolved")), strings.Replace(outer, `"R"`, strict, 1))
}

func TestRegister_with_metadata_and_rules(t *testing.T) {
	f := newFixture(t)
	contract := func() string {
		v := f.latest("a")
		return string(compact(Content{Metadata: v.Metadata, RuleSet: v.RuleSet}))
	}
	const rule = `"ruleSet":{"domainRules":[{"name":"r","type":"CEL","disabled":false}]}`
	const metadata = `"metadata":{"tags":{"a":["PII","X"]},"properties":{"n":"1"},"sensitive":["n"]}`
	f.want(f.add("a", v1, `"metadata":{"tags":{"a":["X","PII","X"]},"properties":{"n":1,"x":null},"sensitive":["n"]}`, rule), "a/1#1")
	f.want(f.add("a", v1), "a/1#1")
	f.want(f.add("a", v2), "a/2#2")
	f.want(contract(), "{"+metadata+","+rule+"}")
	f.want(f.add("a", "", `"metadata":{}`), "a/3#3")
	f.want([]any{contract(), f.latest("a").Text}, []any{"{" + rule + "}", v2})
	f.want(f.add("a", "", `"ruleSet":{}`), "a/4#4")
	f.want(f.add("a", ""), InvalidSchema)
	f.want(f.add("a", v3, `"version":5`), "a/5#5")
	f.want(contract(), `{"metadata":{"properties":{"confluent:version":"5"}}}`)
	f.want(f.add("a", v3), "a/5#5")
	f.want(f.add("a", v3, `"version":6`), "a/6#6")
	f.want(one(f.LookUp("a", draftOf(v3, `"metadata":{"properties":{"confluent:version":"5"}}`, `"version":6`), false,
		Live)), "a/5#5")
	f.configure("a", `{"defaultMetadata":{"properties":{"d":"d","n":"d"}},"overrideMetadata":{"properties":{"o":"o"}},
		"defaultRuleSet":{"migrationRules":[{"name":"m","type":"D"}],"enableAt":"ALL"},
		"overrideRuleSet":{"encodingRules":[{"name":"e","type":"O"}]}}`)
	f.add("a", v1, `"metadata":{"properties":{"n":"own","o":"own"}}`,
		`"ruleSet":{"encodingRules":[{"name":"e","type":"own"}]}`)
	f.want(contract(), `{"metadata":{"properties":{"d":"d","n":"own","o":"o"}},"ruleSet":{"migrationRules":[{"name":"m",`+
		`"type":"D","disabled":false}],"encodingRules":[{"name":"e","type":"O","disabled":false}],"enableAt":"ALL"}}`)
	f.want(one(f.WithProperties("a", Properties{"n": "1"}, Live)), "a/2#2")
	f.want([]any{one(f.WithProperties("a", Properties{"n": "1", "o": "o"}, Live)), one(f.WithProperties("b", nil, Live))},
		[]Code{SchemaNotFound, SubjectNotFound})
	f.want(brief(f.Search(Search{RuleType: "CEL", Limit: 9}), nil), "a/1#1 a/2#2 a/3#3")
	for _, rules := range []string{`"domainRules":[{"type":"T"}]`, `"domainRules":[{"name":"r"}]`,
		`"encodingRules":[{"name":"r","type":"T"},{"name":"r","type":"T"}]`, `"domainRules":[{"name":"r","type":"T","kind":"K"}]`,
		`"domainRules":[{"name":"r","type":"T","mode":"UPGRADE"}]`,
		`"migrationRules":[{"name":"r","type":"T","mode":"READ"}]`} {
		f.want([]any{f.add("b", v1, `"ruleSet":{`+rules+"}"), f.configure("b", `{"defaultRuleSet":{`+rules+"}}")},
			[]Code{InvalidRules, InvalidRules})
	}
	f.want(f.add("b", v1, `"ruleSet":{"domainRules":[{"name":"r","type":"T","kind":"CONDITION","mode":"READ"},`+
		`{"name":"s","type":"T","kind":"TRANSFORM"}]}`), "b/1#8")
	f.want(new(Properties).UnmarshalJSON([]byte(`{"a":[]}`)) != nil, true)
}

func TestImport(t *testing.T) {
	f := newFixture(t)
	f.add("a", v1)
	f.want([]any{f.mode("a", Import, false), f.mode("", Import, false)}, []Code{NotPermitted, NotPermitted})
	f.drop("a", 0, false)
	f.want(f.mode("a", "import", false), "import")
	f.want(brief(f.Versions("a", All)), SubjectNotFound)
	f.want(f.add("a", v1), NotPermitted)
	f.want(f.add("a", v1, `"id":7`, `"version":3`), "a/3#7")
	f.want(f.add("a", strict, `"id":5`), "a/4#5")
	f.want([]any{f.add("a", v1), f.add("a", v1, `"id":7`), f.add("a", v1, `"id":8`, `"version":3`)},
		[]any{"a/3#7", "a/3#7", IDMismatch})
	f.want([]any{f.add("a", v2, `"id":7`), f.add("a", v2, `"id":8`, `"version":3`)}, []Code{NotPermitted, NotPermitted})
	f.want(f.mode("a", Import, false), Import)
	f.want(f.mode("", Import, true), Import)
	f.store("spaced", 1, 9, " "+v2, "")
	f.want([]any{f.add("b", v1, `"id":7`), f.add("c", v2, `"id":9`), f.latest("c").Text},
		[]any{"b/1#7", "c/1#9", " " + v2})
}

func TestImport_accepts_a_second_ID_for_a_text_and_can_be_repeated(t *testing.T) {
	f := newFixture(t)
	f.mode("a", Import, false)
	for _, version := range []string{`"version":0`, `"version":0`, `"version":-1`} {
		f.want([]any{f.add("a", v1, `"id":7`, version), f.add("a", v2, `"id":8`, version),
			f.add("a", " "+v1, `"id":9`, version)}, "[a/1#7 a/2#8 a/3#9]")
		f.want(len(f.log), 4)
	}
	f.want(f.add("a", v1, `"id":8`), NotPermitted)
	f.want(f.add("a", v2, `"version":-1`), "a/2#8")
	f.mode("a", ReadWrite, false)
	f.want([]any{f.add("a", v1), f.add("a", v1, `"id":9`), f.add("a", v1, `"id":10`)},
		[]any{"a/3#9", "a/3#9", NotPermitted})
}

func TestRegister_with_version_minus_one_makes_an_earlier_schema_the_latest(t *testing.T) {
	const again = `"version":-1`
	f := newFixture(t)
	f.add("a", v1)
	f.add("a", v2)
	f.want([]any{f.add("a", v2, again), f.add("a", v1), len(f.log)}, "[a/2#2 a/1#1 2]")
	f.want([]any{f.add("a", v1, again), f.add("a", " "+v1, again), f.add("a", v1), len(f.log)}, "[a/3#3 a/3#3 a/3#3 3]")
	f.want(f.latest("a").Metadata.Properties, "map[confluent:version:3]")
	f.want(one(f.LookUp("a", draftOf(v2, again), false, Live)), "a/2#2")
	f.drop("a", 3, false)
	f.want(f.add("a", v2, again), "a/2#2")
	f.mode("a", ReadOnly, false)
	f.want([]any{f.add("a", v2, again), f.add("a", v1, again)}, []any{"a/2#2", NotPermitted})

	f.add("b", strict)
	f.add("b", v1)
	f.want(f.add("b", strict, again), Incompatible)

	f.configure("c", `{"defaultMetadata":{"properties":{"team":"pay"}}}`)
	f.add("c", v1)
	f.add("c", v2)
	f.want([]any{f.add("c", v2, again), f.add("c", v1, again), f.add("c", v1, again)}, "[c/2#6 c/3#7 c/3#7]")
}

func TestRegister_compares_normalized_references_as_sets(t *testing.T) {
	const text = `["R","F"]`
	const r, fixed = `{"name":"R","subject":"a","version":1}`, `{"name":"F","subject":"b","version":1}`
	const bySubject, byName = `"references":[` + r + "," + fixed + "]", `"references":[` + fixed + "," + r + "]"
	f := newFixture(t)
	lookUp := func(subject, references string, normalize bool) any {
		return one(f.LookUp(subject, draftOf(" "+text, references), normalize, Live))
	}
	f.add("a", v1)
	f.add("a", v2)
	f.add("b", `{"type":"fixed","name":"F","size":1}`)
	f.store("o", 1, 10, text, ","+bySubject)
	stored := f.latest("o")

	f.want([]any{lookUp("o", bySubject, true), lookUp("o", byName, true)}, "[o/1#10 o/1#10]")
	f.want(f.registerWith(Change{Subject: "o", Draft: draftOf(text, byName), Normalize: true}), "o/1#10")
	f.want([]any{f.latest("o").References, f.latest("o").GUID}, []any{"[{R a 1} {F b 1}]", stored.GUID})
	f.want([]any{lookUp("o", byName, false), lookUp("o", strings.Replace(byName, `"a","version":1`, `"a","version":2`, 1),
		true)}, []Code{SchemaNotFound, SchemaNotFound})

	// A producer keeps its ID if the subject has both orders.
	f.store("both", 1, 11, text, ","+byName)
	f.store("both", 2, 10, text, ","+bySubject)
	f.want(lookUp("both", bySubject, true), "both/1#11")
}

func TestLegacySchemas_are_found_and_imported_but_not_registered(t *testing.T) {
	f := newFixture(t)
	indented, next := strings.ReplaceAll(legacy, ",", ",\n  "),
		strings.Replace(legacy, "]", `,{"name":"b","type":"int","default":0}]`, 1)
	f.store("a", 1, 1, legacy, "")
	f.want([]any{f.add("a", indented), one(f.LookUp("a", draftOf(indented), false, Live))}, "[a/1#1 a/1#1]")
	f.want(or(f.Incompatibilities("a", ByLevel, draftOf(indented), false)), "[]")
	f.want([]any{one(f.LookUp("a", draftOf(next), false, Live)), one(f.LookUp("b", draftOf(next), false, Live)),
		one(f.LookUp("a", draftOf("{"), false, Live))}, []Code{SchemaNotFound, SubjectNotFound, InvalidSchema})
	f.want([]any{f.add("a", next), or(f.Incompatibilities("a", ByLevel, draftOf(next), false))},
		[]Code{InvalidSchema, InvalidSchema})
	f.want(or(f.Incompatibilities("a", ByLevel, draftOf(indented, `"version":2`), false)), InvalidSchema)
	f.store("owned", 1, 0, legacy, `,"metadata":{"properties":{"owner":"me"}}`)
	f.want([]any{f.add("owned", indented), or(f.Incompatibilities("owned", ByLevel, draftOf(indented), false))},
		"[owned/1#0 []]")
	f.configure("", `{"validateNewSchemas":false}`)
	f.want([]any{f.add("a", next), f.add("a", "{")}, []any{"a/2#2", InvalidSchema})
	f.configure("b", `{"validateNewSchemas":true}`)
	f.want(f.add("b", legacy), InvalidSchema)
	f.mode("b", Import, false)
	f.want(f.add("b", indented, `"id":1`), "b/1#1")
}

func TestImport_does_not_inherit_metadata(t *testing.T) {
	f := newFixture(t)
	f.mode("a", Import, false)
	f.add("a", v1, `"id":1`, `"metadata":{"properties":{"owner":"me"}}`)
	f.want(f.add("a", v2, `"id":2`), "a/2#2")
	f.want(f.latest("a").Metadata == nil, true)
}

func TestRegister_after_a_reset_reuses_the_lowest_ID_of_a_schema(t *testing.T) {
	before, after := newFixture(t), newFixture(t)
	for id := 3; id < 9; id++ {
		before.store("a", id, id, v1, "")
	}
	after.UseArchive(new(Archive).With(before.Catalog))
	after.want(after.add("a", v1), "a/1#3")
}
