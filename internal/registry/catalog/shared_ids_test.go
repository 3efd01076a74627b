package catalog

import "testing"

const customer = `{"type":"record","name":"Customer","fields":[{"name":"name","type":"string"}]}`

func TestByID_fails_if_two_schemas_share_the_ID(t *testing.T) {
	type stored struct {
		subject     string
		version, id int
		text        string
	}
	for name, c := range map[string]struct {
		restored []stored
		want     string
	}{
		"another subject has the ID": {[]stored{{"orders", 1, 1, v1}},
			"[ID 1 belongs to both early version 1 and orders version 1]"},
		"the version is overwritten": {[]stored{{"early", 1, 1, v1}},
			"[ID 1 belongs to both an overwritten early version 1 and early version 1]"},
		"the version is overwritten first": {[]stored{{"early", 1, 2, v2}, {"orders", 1, 1, v1}},
			"[ID 1 belongs to both an overwritten early version 1 and orders version 1]"},
		"the version is overwritten later": {[]stored{{"orders", 1, 1, v1}, {"early", 1, 2, v2}},
			"[ID 1 belongs to both an overwritten early version 1 and orders version 1]"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.want(f.add("early", customer), "early/1#1")
			for range 2 { // restoring again changes nothing
				for _, s := range append(c.restored, stored{"other", 1, 3, v3}) {
					f.store(s.subject, s.version, s.id, s.text, "")
				}
				f.want(f.SharedIDs(), c.want)
			}
			f.want(FromRecords(f.log).SharedIDs(), c.want)
			for _, hint := range []string{"", "early", "orders"} {
				f.want(one(f.ByID(1, hint)), NotPermitted)
			}
			f.want(one(f.ByID(3, "")), "other/1#3")

			afterReset := New("")
			afterReset.UseArchive((*Archive)(nil).With(f.Catalog))
			f.want(one(afterReset.ByID(1, "")), SchemaNotFound)
		})
	}
}

func TestRegister_gives_no_shared_ID_to_a_producer(t *testing.T) {
	f := newFixture(t)
	f.add("customers", customer)
	f.store("orders", 1, 1, v1, "")
	f.want([]any{f.add("customers", customer), f.add("orders", v1), one(f.LookUp("orders", draftOf(v1), false, Live))},
		[]any{NotPermitted, NotPermitted, NotPermitted})
	f.want([]any{f.add("orders", v2), f.add("buyers", customer)}, "[orders/2#2 buyers/1#3]")

	// The operator can still see both versions.
	f.want(brief(f.Uses(1, "", Live)), "customers/1#1 orders/1#1")
	for subject, text := range map[string]string{"customers": customer, "orders": v1} {
		v, _ := f.Version(subject, 1, Live)
		parsed, err := f.Parsed(v)
		f.want([]any{parsed.Canonical(), err}, []any{text, nil})
	}
}

func TestDeleteVersion_permanently_leaves_a_shared_ID_to_the_other_schema(t *testing.T) {
	for deleted, kept := range map[string]string{"customers": "orders", "orders": "customers"} {
		f := newFixture(t)
		f.add("customers", customer)
		f.store("orders", 1, 1, v1, "")
		f.drop(deleted, 1, false)
		f.want(one(f.ByID(1, "")), NotPermitted) // a soft-deleted version still has records
		f.drop(deleted, 1, true)
		for _, c := range []*Catalog{f.Catalog, FromRecords(f.log)} {
			f.want([]any{one(c.ByID(1, "")), len(c.SharedIDs())}, []any{kept + "/1#1", 0})
		}
	}

	f := newFixture(t)
	f.add("early", customer)
	f.store("early", 1, 2, v2, "")
	f.store("orders", 1, 1, v1, "")
	f.purge("early", 1)
	f.want(one(f.ByID(1, "")), "orders/1#1")
}

func TestByID_serves_an_ID_whose_texts_are_the_same_schema(t *testing.T) {
	const protobuf, jsonSchema = `,"schemaType":"PROTOBUF"`, `,"schemaType":"JSON"`
	for name, c := range map[string]struct {
		first, second, firstType, secondType string
		isShared                             bool
	}{
		"the same text": {first: v1, second: v1, secondType: `,"schemaType":"AVRO"`},
		"other formatting": {first: v1,
			second: `{ "name":"R", "type":"record", "fields":[{"type":{"type":"int"},"name":"a"}]}`},
		"attributes in another order": {first: `{"type":"int","a":1,"b":2}`, second: `{"type":"int","b":2,"a":1}`},
		"a comment": {`syntax = "proto3"; message A { int32 a = 1; }`, "syntax = \"proto3\";\n// c\nmessage A {int32 a=1;}",
			protobuf, protobuf, false},
		"the normalized text": {`{"type":"object","title":"t"}`, `{"title":"t","type":"object"}`, jsonSchema, jsonSchema,
			false},
		"another field":   {first: v1, second: v2, isShared: true},
		"another type":    {`{"type":"string"}`, `{"type":"string"}`, "", jsonSchema, true},
		"an invalid text": {first: v1, second: "{", isShared: true},
	} {
		for _, secondSubject := range []string{"a", "b"} {
			t.Run(name+" in subject "+secondSubject, func(t *testing.T) {
				f := newFixture(t)
				f.store("a", 1, 1, c.first, c.firstType)
				f.store(secondSubject, 1, 1, c.second, c.secondType)
				_, err := f.ByID(1, secondSubject)
				f.want([]bool{err != nil, len(f.SharedIDs()) > 0}, []bool{c.isShared, c.isShared})
				f.want(f.latest(secondSubject).Text, c.second)
			})
		}
	}
}

func TestByID_tells_contexts_apart(t *testing.T) {
	f := newFixture(t)
	f.store("a", 1, 1, v1, "")
	f.store(":.c:b", 1, 1, v2, "")
	f.want(f.SharedIDs(), "[]")
	f.store(":.c:c", 1, 1, v3, "")
	f.want([]any{one(f.ByID(1, "a")), one(f.ByID(1, "c"))}, []any{"a/1#1", NotPermitted})
}
