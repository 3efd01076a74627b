package catalog

import (
	"crypto/md5"
	"strings"
	"testing"
)

func TestDeletes(t *testing.T) {
	f := newFixture(t)
	for _, text := range []string{v1, v2, v3} {
		f.add("a", text)
	}
	f.configure("a", `{"normalize":false}`)
	f.mode("a", ReadWrite, false)
	f.want([]any{f.drop("b", 0, false), f.drop("a", 9, false), f.drop("a", 0, true), f.drop("a", 1, true)},
		[]Code{SubjectNotFound, VersionNotFound, SubjectNotSoftDeleted, VersionNotSoftDeleted})
	f.want([]any{f.drop("a", Latest, false), f.drop("a", Latest, false), f.drop("a", 3, false)},
		[]any{"[3]", "[2]", VersionSoftDeleted})
	f.want([]any{brief(f.Versions("a", Live)), brief(f.Versions("a", OnlyDeleted)), one(f.Version("a", 2, Live)),
		one(f.ByID(3, ""))},
		[]any{"a/1#1", "a/2#2 a/3#3", VersionNotFound, "a/3#3"})
	f.want(f.Counts(), "{1 1 map[AVRO:3 JSON:0 PROTOBUF:0]}")
	f.want([]any{f.drop("a", Latest, true), one(f.ByID(3, "")), f.EffectiveSettings("a").Normalize != nil},
		[]any{"[3]", SchemaNotFound, true})
	f.want(f.add("a", v2), "a/3#2") // it replaces its deleted version
	f.want(brief(f.Versions("a", All)), "a/1#1 a/3#2")
	f.drop("a", 1, false)
	f.want([]any{f.drop("a", 0, false), f.drop("a", 0, false)}, []any{"[3]", SubjectSoftDeleted})
	f.want(f.last(), `{"keytype":"DELETE_SUBJECT","subject":"a","magic":0} {"subject":"a","version":3}`)
	f.want([]any{f.Subjects("", Live), f.Subjects("", OnlyDeleted), brief(f.Versions("a", Live)), f.Counts().Subjects},
		[]any{"[]", "[a]", SubjectNotFound, 0})
	f.want([]any{f.drop("a", 0, true), len(f.settings), len(f.modes), len(f.byGUID)}, "[[1 3] 0 0 0]")
	f.want([]any{replayed(t, compacted(f.log)).HighestID(""), f.Successor().HighestID(""), f.add("a", v1)}, "[3 3 a/1#4]")
	f.want(brief(f.Versions("a", OnlyDeleted)), "")
}

func TestContexts(t *testing.T) {
	f := newFixture(t)
	for name, want := range map[string]string{"a": ":.x:a", ":.:a": "a", ":.y:a": ":.y:a", ":.::.y:a": ":.y:a",
		"": ":.x:"} {
		f.want(Qualify(".x", name), want)
	}
	f.add("ab", v1)
	f.add(":.x:ac", v2)
	f.add(":.x:b", v3)
	f.want([]any{f.Subjects("a", Live), f.Subjects(":.x:", Live), f.Subjects(":*:a", Live)},
		"[[ab] [:.x:ac :.x:b] [:.x:ac ab]]")
	f.want([]any{one(f.ByID(1, "")), one(f.ByID(1, ":.x:")), one(f.ByID(1, "ac")), one(f.ByID(1, "other")),
		one(f.ByID(2, "")),
		one(f.ByID(1, ":.y:ac"))}, []any{"ab/1#1", ":.x:ac/1#1", ":.x:ac/1#1", "ab/1#1", SchemaNotFound, SchemaNotFound})
	f.want([]any{f.Contexts(""), f.Contexts(".x"), f.HighestID(":.x:b"), f.HighestID(":.y:")}, "[[. .x] [.x] 2 0]")
	remove := func(name string) any { return or(f.change(Change{Kind: DeleteContext, Subject: name})) }
	f.want(remove(":.x:"), ContextNotEmpty)
	f.purge(":.x:ac", 0)
	f.purge(":.x:b", 0)
	f.want(f.Contexts(""), "[. .x]")
	remove(":.x:")
	written := len(f.log)
	remove(":.x:")
	remove(":.y:")
	f.want([]any{f.Contexts(""), len(f.log)}, []any{"[.]", written})
	f.store(":.z:a", 1, 1, v1, "") // without a CONTEXT record
	f.want(f.Contexts(""), "[. .z]")
}

func TestSearchAndUses(t *testing.T) {
	f := newFixture(t)
	f.add("b", v1)
	f.add("b", v2)
	f.add("a", v2)
	f.add("a", v1)
	f.drop("b", 1, false)
	search := func(q Search) any { return brief(f.Search(q), nil) }
	f.want(search(Search{Limit: 9}), "a/1#2 a/2#1 b/2#2")
	f.want(search(Search{Limit: 2, Offset: 1, Filter: All}), "a/2#1 b/1#1")
	f.want([]any{search(Search{Limit: 9, LatestOnly: true}), search(Search{Limit: 9, Prefix: "b"})},
		[]any{"a/2#1 b/2#2", "b/2#2"})
	f.want([]any{brief(f.Uses(1, "", Live)), brief(f.Uses(1, "", All)), brief(f.Uses(9, "", All))},
		[]any{"a/2#1", "a/2#1 b/1#1", SchemaNotFound})
	f.want([]any{one(f.ByID(1, "")), one(f.ByID(1, "b")), one(f.ByID(2, "a"))}, "[a/2#1 b/1#1 a/1#2]")
	guid := GUID(md5.Sum([]byte(v1)))
	f.want([]any{brief(f.ByGUID(guid)), brief(f.ByGUID(GUID{1}))}, []any{"a/2#1", SchemaNotFound})
	registered := func(subject string, id int32, guid GUID) bool {
		_, ok := f.IsRegistered(subject, id, guid)
		return ok
	}
	f.want([]bool{registered("b", 1, GUID{}), registered("b", 0, guid), registered("c", 1, GUID{}),
		registered("c", 0, guid),
		registered("b", 3, GUID{}), registered("b", 1, GUID{1})}, "[true true false false false false]")
	f.add("p", "syntax = \"proto3\"; message M { int32 n = 1 [(o) = 1]; }", `"schemaType":"PROTOBUF"`)
	for format, same := range map[string]bool{"serialized": false, "ignore_extensions": false, "resolved": true} {
		text, err := f.Formatted(f.latest("p"), format)
		f.want([]any{text == f.latest("p").Text, err}, []any{same, nil})
	}
}

func TestGUID_is_the_MD5_of_all_parts(t *testing.T) {
	f := newFixture(t)
	content := draftOf("text", refersTo("s", 2), `"metadata":{"tags":{"p":["T"]},"properties":{"k":"v"},"sensitive":["k"]}`,
		`"ruleSet":{"domainRules":[{"name":"n","doc":"d","kind":"K","mode":"M","type":"Y","tags":["G"],"params":{"a":"b"},`+
			`"expr":"e","onSuccess":"S","onFailure":"F","disabled":true}]}`).Content
	guid := content.guid()
	f.want(guid, GUID(md5.Sum([]byte("textRs\x00\x00\x00\x02\x01pTkvk\x01ndKMYGabeSF\x01"))))
	var parsed GUID
	text, _ := GUID{0: 0x12, 4: 0x34, 6: 0x56, 8: 0x78, 10: 0x9a}.MarshalText()
	f.want(string(text), "12000000-3400-5600-7800-9a0000000000")
	f.want([]any{parsed.UnmarshalText([]byte(guid.String())), parsed, or(0, parsed.UnmarshalText([]byte("12")))},
		[]any{nil, guid, SchemaNotFound})
	f.want([]any{Incompatible.Status(), InvalidSchema.Status(),
		len(truncateForMessage(strings.Repeat("x", maxQuotedBytes))),
		len(truncateForMessage(strings.Repeat("x", maxQuotedBytes+9)))}, []any{409, 422, maxQuotedBytes, maxQuotedBytes + 3})
	f.want([]bool{Register.Idempotent(), SetSettings.Idempotent(), SetMode.Idempotent(), Replay.Idempotent(),
		DeleteVersion.Idempotent()},
		"[true true true true false]")
}

func TestApply_records_of_other_writers(t *testing.T) {
	f := newFixture(t)
	const config, mode = `{"subject":null,"keytype":"CONFIG","magic":0}`, `{"subject":"a","keytype":"MODE","magic":0}`
	f.want([]bool{f.write("rubbish", "{}"), f.write(string(versionKey("a", 1).bytes()), "[]"), f.store("", 1, 1, v1, ""),
		f.store("a", 0, 1, v1, ""), f.store("a", 1, -1, v1, ""), f.store("a", 1, 1, "", ""), f.write(config, "[]"),
		f.write(config, `{"compatibilityLevel":"SOME"}`), f.write(mode, "[]"), f.write(mode, `{"mode":"SOME"}`),
		f.write(`{"keytype":"DELETE_SUBJECT","subject":"a"}`, "[]")}, make([]bool, 11))
	f.want([]bool{f.write(`{"keytype":"ASSOC"}`, "{}"), f.store("zero", 1, 0, v3, ""), f.store("a", 1, 7, " "+v1, `,"md5":"x"`),
		f.write(string(versionKey("none", 1).bytes()), "null")}, "[true true true true]")
	f.want([]any{f.add("b", v1), f.add("c", v2)}, "[b/1#7 c/1#8]")
	f.drop("a", 1, false)
	f.want(strings.Contains(f.last(), `"deleted":true,"id":7,"md5":"x","schema":" {`), true)
	f.write(config, `{"compatibilityLevel":"FULL","future":1}`)
	f.configure("", `{"compatibility":"NONE"}`)
	f.want(f.last(), config+` {"compatibilityLevel":"NONE","future":1}`)
	const guid = "12000000-3400-5600-7800-9a0000000000"
	f.store("g", 1, 9, `"int"`, `,"guid":"`+guid+`"`)
	f.want(f.latest("g").GUID, guid)
	f.store("b", 2, 8, v2, "")
	f.write(`{"keytype":"DELETE_SUBJECT","subject":"b"}`, `{"version":1}`)
	f.write(`{"keytype":"DELETE_SUBJECT","subject":"b"}`, "null")
	f.write(`{"keytype":"CLEAR_SUBJECT","subject":"b"}`, "null")
	f.want([]any{brief(f.Versions("b", Live)), brief(f.Versions("b", OnlyDeleted))}, "[b/2#8 b/1#7]")
	f.write(`{"keytype":"CLEAR_SUBJECT","subject":"b"}`, "{}")
	f.want([]any{brief(f.Versions("b", All)), brief(f.Versions("a", All))}, "[b/2#8 a/1#7]")
	f.write(`{"keytype":"DELETE_SUBJECT","subject":"b"}`, `{"subject":"b"}`)
	f.want(brief(f.Versions("b", Live)), SubjectNotFound)
}

func TestApply_skips_what_lost_a_race_in_Redpanda(t *testing.T) {
	f := newFixture(t)
	key := func(subject, seq string) string {
		return `{"keytype":"SCHEMA","subject":"` + subject + `","version":1,"magic":1,"seq":` + seq + `,"node":0}`
	}
	f.want([]bool{f.write(key("a-value", "0"), `{"id":1,"schema":"\"long\""}`),
		f.write(key("b-value", "0"), `{"id":2,"schema":"\"int\""}`),
		f.write(key("c-value", "2"), `{"id":2,"schema":"\"string\""}`), f.store("seq", 1, 3, v1, "")},
		"[true false true true]")
	f.want([]any{f.Subjects("", All), f.latest("c-value").Text}, `[[a-value c-value seq] "string"]`)
	f.want([]any{f.drop("a-value", 1, false), f.Subjects("", Live)}, "[[1] [c-value seq]]") // our own record takes effect
	f.write(key("c-value", "2"), "null")
	moved := newFixture(t)
	moved.write(`{"keytype":"NOOP"}`, "null")
	for _, r := range f.log {
		if r, counts := r.Relocatable(); counts {
			f.want(moved.append(r), nil)
		}
	}
	f.want([]any{f.Subjects("", All), moved.Subjects("", All)}, "[[a-value seq] [a-value seq]]")
	f.drop("a-value", 1, true)
	f.want(replayed(t, compacted(append(f.log[:1:1], f.log[2:]...))).Subjects("", All), "[seq]")
}

func TestArchive_keeps_IDs_across_resets(t *testing.T) {
	var archive *Archive
	f := newFixture(t)
	reset := func() {
		archive = archive.With(f.Catalog)
		f = newFixture(t)
		f.UseArchive(archive)
	}
	f.add("r", v1)
	f.add("o", outer, refersTo("r", 1))
	f.add("gone", `"int"`)
	f.add(":.x:c", `"long"`)
	f.purge("gone", 0)
	f.store("dangling", 1, 4, " "+outer, ","+refersTo("nowhere", 1))
	reset()
	reset()
	f.want([]any{f.Subjects(AllContexts, All), one(f.ByID(1, "r")), one(f.ByID(1, ":.x:")), one(f.ByID(3, "")),
		one(f.ByID(4, ""))},
		[]any{"[]", "r/1#1", ":.x:c/1#1", SchemaNotFound, SchemaNotFound})
	f.want(brief(f.ByGUID(md5.Sum([]byte(v1)))), "r/1#1")
	f.want([]any{f.add("r", strict), f.add("o", outer, refersTo("r", 1)), f.add("l", `"long"`)}, "[r/1#5 o/1#6 l/1#7]")

	old, _ := f.ByID(2, "o") // its reference must not lead to the new r/1
	target, err := f.Version(old.References[0].Subject, int32(old.References[0].Version), All)
	f.want([]any{target.Text, target.Subject, err}, []any{v1, old.References[0].Subject, nil})
	f.want(or(f.Formatted(old, "resolved")), strings.Replace(outer, `"R"`, v1, 1))
	for _, name := range []string{archiveSubject + "3", archiveSubject + "-1", archiveSubject + "x", "0"} {
		f.want(one(f.Version(name, 1, All)), SubjectNotFound)
	}
	f.want(one(f.Version(target.Subject, 2, All)), SubjectNotFound)

	reset()
	f.want([]any{f.add("r", v1), f.add("o", outer, refersTo("r", 1)), f.add("other", strict)}, "[r/1#1 o/1#2 other/1#5]")
	archived := len(archive.all)
	f.purge("other", 0)
	successor := f.Successor()
	successor.UseArchive(archive)
	f.want([]any{one(f.ByID(5, "")), one(successor.ByID(5, ""))}, []Code{SchemaNotFound, SchemaNotFound})
	reset()
	f.want([]any{len(archive.all), one(f.ByID(5, ""))}, []any{archived, SchemaNotFound})
	f.store("snapshot", 1, 1, v3, "") // a snapshot from elsewhere wins
	f.want([]any{one(f.ByID(1, "")), f.add("r", v1)}, "[snapshot/1#1 r/1#8]")
	archive.bytes = maxArchiveBytes
	reset()
	f.want([]any{one(f.ByID(1, "")), f.add("new", v2)}, []any{SchemaNotFound, "new/1#9"})
}

func TestParseRequestBody(t *testing.T) {
	f := newFixture(t)
	for text, want := range map[string]string{`{"schema":"\"int\""}`: `true {"schema":"\"int\""}`, `"int"`: "false {}",
		`{"schema":{"a":1},"schemaType":"json"}`: `true {"schemaType":"JSON","schema":"{\"a\":1}"}`,
		`{"title":"t"}`:                          "false {}",
		`{"schema":"s","type":"object"}`:         "false {}"} {
		content, ok := ParseRequestBody(text)
		f.want([]any{ok, string(compact(content))}, "["+want+"]")
	}
}

func TestVersionInAnyContext_seeks_numbered_versions_of_subjects_that_the_default_context_lacks(t *testing.T) {
	f := newFixture(t)
	seek := func(subject string, number int32, among Filter) any {
		return one(f.VersionInAnyContext(subject, number, among))
	}
	f.add(":.y:a", v1)
	f.add(":.y:a", v2)
	f.add(":.x:a", v3)
	f.want([]any{seek("a", 1, Live), seek("a", 2, Live)}, "[:.x:a/1#1 :.y:a/2#2]")
	f.want([]any{seek("a", 3, Live), seek("a", Latest, Live), seek(":.z:a", 1, Live), one(f.Version("a", 1, Live)),
		one(f.LookUp("a", draftOf(v3), false, Live))}, "[40401 40401 40401 40401 40401]")
	f.drop(":.x:a", 1, false)
	f.want([]any{seek("a", 1, Live), seek("a", 1, All)}, "[:.y:a/1#1 :.x:a/1#1]")

	f.add("a", v1)
	f.want([]any{seek("a", 1, Live), seek("a", 2, Live)}, []any{"a/1#1", VersionNotFound})
	f.drop("a", 0, false)
	f.want([]any{seek("a", 1, Live), seek("a", 2, All)}, []Code{SubjectNotFound, VersionNotFound})
	f.drop("a", 0, true)
	f.want(seek("a", 2, Live), ":.y:a/2#2")
}
