package catalog

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// randomChange draws from a set of changes that is small enough for them to interact often.
func randomChange(r *rand.Rand) Change {
	subject := func() string { return []string{"a", "b", "c", ":.x:a"}[r.IntN(4)] }
	c := Change{Kind: Register, Subject: subject(), Version: int32(r.IntN(5)), Permanent: r.IntN(2) == 0}
	if c.Version == 0 {
		c.Version = Latest
	}
	switch n := r.IntN(20); {
	case n < 10:
		c.Draft.Text = fmt.Sprintf(`{"type":"int","n":%d}`, r.IntN(12))
		if n == 0 {
			c.Draft.References = []Reference{{Name: "int", Subject: subject(), Version: Number(c.Version)}}
		} else if n == 1 {
			c.Draft.Metadata = &Metadata{Properties: Properties{"p": fmt.Sprint(r.IntN(2))}}
		}
	case n < 14:
		c.Kind = DeleteVersion
	case n < 17:
		c.Kind = DeleteSubject
	case n == 17:
		c.Kind, c.Mode = SetMode, []Mode{ReadWrite, ReadWrite, Import}[r.IntN(3)]
	case n == 18:
		c.Kind = DeleteMode
	default:
		c.Kind, c.Settings = SetSettings, fields{"compatibility": json.RawMessage(`"FULL"`)}
	}
	return c
}

// compacted returns the last record of each key, without tombstones.
func compacted(log []Record) (left []Record) {
	seen := map[string]bool{}
	for _, r := range slices.Backward(log) {
		if !seen[string(r.Key)] && r.Value != nil {
			left = append(left, r)
		}
		seen[string(r.Key)] = true
	}
	slices.Reverse(left)
	return left
}

func replayed(t testing.TB, log []Record) *Catalog {
	c := New("")
	for _, r := range log {
		if err := c.Apply(r); err != nil {
			t.Fatalf("applying the record %s %s: %v", r.Key, r.Value, err)
		}
	}
	return c
}

func (c *Catalog) dump() string {
	return fmt.Sprintf("%s %s %v %v %d %d", compact(c.Search(Search{Prefix: AllContexts, Filter: All, Limit: 1000})),
		compact(c.settings), c.modes, c.Contexts(""), c.HighestID(""), c.HighestID(":.x:"))
}

// For any sequence of changes: an ID never gets a second meaning, results agree with the records, no reference dangles,
// and a compacted topic is equivalent to the whole one.
func TestRandomChanges(t *testing.T) {
	for seed := range uint64(100) {
		r, c, meanings := rand.New(rand.NewPCG(seed, 0)), New(""), map[string]string{}
		var log []Record
		for step := range 150 {
			change := randomChange(r)
			d, err := c.Decide(change)
			if err != nil {
				continue
			}
			for _, record := range d.Records {
				if err := c.Apply(record); err != nil {
					t.Fatalf("seed %d, step %d: %v", seed, step, err)
				}
			}
			log = append(log, d.Records...)
			if v := d.Outcome.Version; v != nil {
				id, meaning := fmt.Sprint(contextOf(v.Subject), v.ID), string(compact(v.Content))
				if was, known := meanings[id]; known && was != meaning {
					t.Fatalf("seed %d, step %d: id %s was %s and is %s", seed, step, id, was, meaning)
				}
				meanings[id] = meaning
				if stored, err := c.Version(v.Subject, v.Version, Live); err != nil || stored.GUID != v.GUID || stored.ID != v.ID {
					t.Fatalf("seed %d, step %d: answered %v, stored %v, %v", seed, step, v, stored, err)
				}
				if again, err := c.Decide(change); err != nil || len(again.Records) > 0 && change.Draft.References == nil {
					t.Fatalf("seed %d, step %d: registering again gives %v, %v", seed, step, again, err)
				}
			}
			for target := range c.referrers {
				if c.versionAt(target) == nil {
					t.Fatalf("seed %d, step %d: %v is referred to, but gone", seed, step, target)
				}
			}
			if step%25 == 24 {
				log = compacted(log)
				if got, want := replayed(t, log).dump(), c.dump(); got != want {
					t.Fatalf("seed %d, step %d: compacted\n%s\nwhole\n%s", seed, step, got, want)
				}
			}
		}
	}
}

func TestKey_with_two_encodings_is_removed_in_both(t *testing.T) {
	value := []byte(`{"id":1,"schema":"\"int\"","deleted":true}`)
	log := []Record{{Key: versionKey("a", 1).bytes(), Value: value},
		{Key: []byte(`{"subject": "a", "version": 1, "magic": 0, "keytype": "SCHEMA"}`), Value: value}}
	d, err := replayed(t, log).Decide(Change{Kind: DeleteSubject, Subject: "a", Permanent: true})
	if left := replayed(t, compacted(append(log, d.Records...))).Subjects("", All); err != nil || left != nil {
		t.Errorf("%v are left; %v", left, err)
	}
}

func TestFull_registry_accepts_only_deletes(t *testing.T) {
	c := replayed(t, []Record{{Key: versionKey("a", 1).bytes(), Value: []byte(`{"id":1,"schema":"\"int\""}`)}})
	c.storedBytes = maxStoredBytes
	_, err := c.Decide(Change{Kind: Register, Subject: "b", Draft: Draft{Content: Content{Text: `"long"`}}})
	if err == nil || !strings.Contains(err.Error(), "reached its limit") {
		t.Errorf("a registration gets %v", err)
	}
	if _, err := c.Decide(Change{Kind: DeleteSubject, Subject: "a"}); err != nil {
		t.Error(err)
	}
}

// No record and no change makes the catalog panic, and it accepts every record that it has produced.
func FuzzRecordsAndChanges(f *testing.F) {
	f.Add(`{"keytype":"SCHEMA","subject":"a","version":2}`, `{"id":1,"guid":"x","schema":"\"int\"","references":[{"subject":"a","version":1}]}`,
		`{"kind":"register","subject":"a","draft":{"schema":"\"long\"","version":3,"metadata":{"properties":{"a":1}}}}`)
	f.Add(`{"keytype":"CONFIG","subject":":.c:"}`, `{"alias":"a","defaultRuleSet":{"domainRules":[{}]}}`,
		`{"kind":"setSettings","subject":":.c:","settings":{"compatibility":"full","alias":null}}`)
	f.Add(`{"keytype":"MODE"}`, `{"mode":"IMPORT"}`, `{"kind":"register","subject":"b","draft":{"schema":"\"int\"","id":1}}`)
	f.Add(`{"keytype":"DELETE_SUBJECT","subject":"a"}`, `{"version":1}`, `{"kind":"deleteVersion","subject":"a","version":-1,"permanent":true}`)
	f.Fuzz(func(t *testing.T, k, value, request string) {
		c := replayed(t, []Record{{Key: versionKey("a", 1).bytes(), Value: []byte(`{"id":1,"schema":"\"int\""}`)}})
		_ = c.Apply(Record{Key: []byte(k), Value: []byte(value)})
		var change Change
		if json.Unmarshal([]byte(request), &change) != nil {
			return
		}
		change.Subject = Qualify(DefaultContext, change.Subject)
		if d, err := c.Decide(change); err == nil {
			for _, r := range d.Records {
				if err := c.Apply(r); err != nil {
					t.Errorf("applying the decided record %s %s: %v", r.Key, r.Value, err)
				}
			}
		}
		c.dump()
	})
}

// decodeSchema accepts only JSON, and reads what encoding/json reads.
func FuzzDecodeSchema(f *testing.F) {
	f.Add(`{"subject":"a","version":1,"id":7,"schemaType":"AVRO","schema":"\"a\\\\b\n\"","deleted":true}`)
	f.Add(` { "id" : -0, "schema" : "\u00e4\t", "deleted": null, "x": [{"}": "]"}], "metadata": {"y": 1} } `)
	f.Add(`{"references":[{"name":"a","subject":"b","version":1}],"guid":5,"schema":"ä"}`)
	f.Add(`{"id":1,}`)
	f.Fuzz(func(t *testing.T, value string) {
		got, foreign, err := decodeSchema([]byte(value))
		if err != nil {
			var want schemaValue
			if json.Unmarshal([]byte(value), &want) == nil && strings.TrimSpace(value) != "null" {
				t.Fatalf("refused: %v", err)
			}
			return
		}
		var all fields
		if err := json.Unmarshal([]byte(value), &all); err != nil || foreign != nil && !json.Valid(foreign) {
			t.Fatalf("taken, with %s: %v", foreign, err)
		}
		var text string
		var id int32
		_, _ = json.Unmarshal(all["schema"], &text), json.Unmarshal(all["id"], &id)
		if got.Text != text || got.ID != id || got.Deleted != (string(all["deleted"]) == "true") {
			t.Fatalf("read as %+v", got)
		}
	})
}

func BenchmarkApply(b *testing.B) {
	text := `{"type":"record","name":"R%d","fields":[` +
		strings.Repeat(`{"name":"field","type":["null","string"],"default":null},`, 8) + `]}`
	var log []Record
	for i := range int32(50_000) {
		k := versionKey(fmt.Sprint("subject-", i/5), 1+i%5)
		log = append(log, Record{Key: k.bytes(), Value: compact(schemaValue{Subject: k.Subject, Version: k.Version, ID: i + 1,
			Content: Content{Type: "AVRO", Text: fmt.Sprintf(text, i)}})})
	}
	for b.Loop() {
		replayed(b, log)
	}
}
