package catalog

import "testing"

func TestSettings_come_from_the_nearest_scope(t *testing.T) {
	f := newFixture(t)
	effective := func(name string) string { return string(compact(f.EffectiveSettings(name))) }
	own := func(name string) any {
		s, err := f.OwnSettings(name)
		return or(string(compact(s)), err)
	}
	remove := func(name string) any {
		o, err := f.change(Change{Kind: DeleteSettings, Subject: name})
		return or(string(compact(o.Settings)), err)
	}
	f.want([]any{own(""), own("a"), remove("a"), remove(""), len(f.log)},
		[]any{`{"compatibilityLevel":"BACKWARD"}`, SubjectLevelNotConfigured, SubjectNotFound,
			`{"compatibilityLevel":"BACKWARD"}`, 0})
	f.want(f.configure(globalContext, `{"validateRules":true,"unknown":1}`), `{"validateRules":true}`)
	f.want(f.configure("", `{"compatibility":"full","validateFields":true}`),
		`{"compatibility":"full","validateFields":true}`)
	f.want(f.last(), `{"keytype":"CONFIG","magic":0} {"compatibilityLevel":"FULL","validateFields":true}`)
	f.configure(":.x:", `{"compatibility":"NONE","normalize":true}`)
	f.configure(":.x:a", `{"normalize":false}`)
	f.want(f.last(), `{"keytype":"CONFIG","subject":":.x:a","magic":0} {"normalize":false,"subject":":.x:a"}`)
	f.want(effective(":.x:a"), `{"normalize":false,"validateFields":true,"validateRules":true,"compatibilityLevel":"NONE"}`)
	f.want(effective(globalContext), `{"validateRules":true,"compatibilityLevel":"BACKWARD"}`)
	f.want(own(":.x:a"), `{"normalize":false,"compatibilityLevel":"NONE"}`)
	f.configure("", `{"validateFields":null}`)
	f.want(effective("a"), `{"validateRules":true,"compatibilityLevel":"FULL"}`)
	f.configure(":.x:a", `{"normalize":null}`)
	f.want([]any{remove(":.x:"), own(":.x:"), own(":.x:a")},
		[]any{`{"normalize":true,"compatibilityLevel":"NONE"}`, SubjectLevelNotConfigured, SubjectLevelNotConfigured})
	written := len(f.log)
	for request, code := range map[string]Code{`{"compatibility":"SOME"}`: InvalidLevel,
		`{"compatibility":""}`:           InvalidLevel,
		`{"compatibilityPolicy":"SOME"}`: InvalidLevel, `{"normalize":"yes"}`: 400, `{"alias":"__GLOBAL"}`: InvalidSubject} {
		f.want(f.configure("a", request), code)
	}
	f.want([]any{f.configure("__EMPTY", "{}"), f.configure("a", "{}"), len(f.log)}, []any{InvalidSubject, "{}", written})
	f.want(f.configure("a", `{"compatibilityPolicy":"STRICT"}`), `{"compatibilityPolicy":"STRICT"}`)
	f.mode("a", ReadOnly, false)
	f.want([]any{f.configure("a", "{}"), remove("a")}, []Code{NotPermitted, NotPermitted})
}

func TestAlias_redirects_requests(t *testing.T) {
	f := newFixture(t)
	f.configure("nick", `{"alias":"real"}`)
	f.configure(":.x:nick", `{"alias":"real"}`)
	f.configure("", `{"alias":"real"}`)
	f.want([]any{f.Unalias(":.x:nick"), f.Unalias(""), f.EffectiveSettings("nick").Alias, f.EffectiveSettings("b").Alias},
		[]any{":.x:real", "", "real", ""})
	f.want(f.add("nick", v1), "real/1#1")
	found := f.Search(Search{Prefix: "ni", Aliases: true, Limit: 9})
	f.want([]any{brief(found, nil), found[0].Aliases, len(f.Search(Search{Prefix: "ni", Limit: 9}))},
		"[real/1#1 [nick] 0]")
	_, registered := f.IsRegistered("nick", 1, GUID{})
	f.want([]any{registered, f.drop("nick", 1, false), f.drop("nick", 0, true)}, "[true [1] [1]]")
}

func TestModes(t *testing.T) {
	f := newFixture(t)
	remove := func(name string) any {
		o, err := f.change(Change{Kind: DeleteMode, Subject: name})
		return or(o.Mode, err)
	}
	f.want([]any{or(f.OwnMode("")), or(f.OwnMode("a")), remove("a"), remove(""), len(f.log)},
		[]any{ReadWrite, SubjectModeNotConfigured, SubjectNotFound, ReadWrite, 0})
	f.want([]any{f.mode("a", "SOME", false), f.mode("a", Forwarding, false), f.mode("__EMPTY", ReadOnly, false)},
		[]Code{InvalidMode, InvalidMode, InvalidSubject})
	f.add("a", v1)
	for _, mode := range []Mode{Forwarding, ReadOnly} {
		f.want(f.mode("", mode, false), mode)
		f.want([]any{f.add("a", v1), f.add("a", v2), f.drop("a", 1, false), f.configure("", "{}")},
			[]any{"a/1#1", NotPermitted, NotPermitted, NotPermitted})
	}
	f.mode("a", ReadWrite, false)
	f.want(f.last(), `{"keytype":"MODE","subject":"a","magic":0} {"subject":"a","mode":"READWRITE"}`)
	f.want(f.add("a", v2), "a/2#2")
	f.want(f.mode(globalContext, Forwarding, false), Forwarding)
	f.mode("", ReadOnlyOverride, false)
	f.want([]any{f.EffectiveMode("a"), or(f.OwnMode("a")), remove("a"), or(f.OwnMode("a"))},
		[]any{ReadOnlyOverride, ReadWrite, ReadWrite, SubjectModeNotConfigured})

	f = newFixture(t)
	f.add("r", v1)
	f.add("o", outer, refersTo("r", 1))
	f.drop("o", 0, false)
	f.drop("r", 0, false)
	f.want([]any{f.mode("r", Import, false), f.mode("", Import, false), f.Subjects("", All)},
		[]any{Referenced, Import, "[]"})
}
