package catalog

import "testing"

func TestApply_reads_the_text_null_as_a_tombstone(t *testing.T) {
	saved := newFixture(t)
	saved.add("a", v1)
	saved.add("a", v2)
	saved.purge("a", 2)
	saved.configure("a", `{"compatibility":"NONE"}`)
	saved.configure("a", `{"compatibility":null}`)
	saved.mode("a", ReadOnly, false)
	saved.change(Change{Kind: DeleteMode, Subject: "a"})
	saved.add(":.x:a", v1)
	saved.purge(":.x:a", 0)
	saved.change(Change{Kind: DeleteContext, Subject: ":.x:"})
	saved.write(`{"keytype":"DELETE_SUBJECT","subject":"a","magic":0}`, "null")
	saved.store("b", 1, 9, v3, "")
	saved.write(`{"keytype":"SCHEMA","subject":"b","version":1,"magic":1,"seq":0,"node":0}`, "null")

	f := newFixture(t)
	for _, r := range saved.log {
		if r.Value == nil {
			r.Value = []byte("null")
		}
		f.want(f.append(r), nil)
	}
	f.want(brief(f.Search(Search{Prefix: AllContexts, Filter: All, Limit: 9}), nil), "a/1#1")
	f.want([]any{or(f.OwnSettings("a")), or(f.OwnMode("a")), f.Contexts(""), f.latest("a").Deleted},
		[]any{SubjectLevelNotConfigured, SubjectModeNotConfigured, "[.]", false})
	_, kept := f.log[len(f.log)-1].Relocatable()
	f.want(kept, true)
	f.want(f.add("a", v2), "a/2#10")
}
