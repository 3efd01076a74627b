package catalog

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestLookUp_finds_a_schema_with_what_a_registration_would_inherit(t *testing.T) {
	f := newFixture(t)
	lookUp := func(subject, text string, more ...string) any {
		return one(f.LookUp(subject, draftOf(text, more...), false, Live))
	}
	const owner, rule = `"metadata":{"properties":{"owner":"ann"}}`, `"ruleSet":{"domainRules":[{"name":"r","type":"T"}]}`
	f.add("a", v1, owner, rule)
	f.add("a", v2)
	f.want([]any{lookUp("a", v1), lookUp("a", v2), lookUp("a", v1, owner), lookUp("a", v1, rule)},
		"[a/1#1 a/2#2 a/1#1 a/1#1]")
	f.want([]any{lookUp("a", v3), lookUp("a", v1, `"metadata":{}`),
		lookUp("a", v1, `"metadata":{"properties":{"owner":"bo"}}`)}, "[40403 40403 40403]")
	f.mode("a", Import, true)
	f.want(lookUp("a", v1), "a/1#1")

	// An exact match wins, so a producer keeps its ID when its schema gets a contract.
	f.add("b", v1)
	f.add("b", v1, owner)
	f.want([]any{lookUp("b", v1), lookUp("b", v1, owner)}, "[b/1#3 b/2#4]")
}

func TestLookUp_finds_whatever_a_registration_has_accepted_or_found(t *testing.T) {
	const histories, steps = 60, 80
	accepted := map[string]int{}
	for history := range uint64(histories) {
		h := randomHistory{fixture: newFixture(t), Rand: rand.New(rand.NewPCG(testkit.Seed(t), history))}
		h.addReferenced()
		for step := range steps {
			h.disturb()
			change := h.registration()
			o, err := h.change(change)
			if err != nil {
				continue
			}

			c := h.Catalog
			if step%10 == 0 { // a restarted broker has the same records, but has parsed none of them
				c = FromRecords(h.log)
			}
			found, err := c.LookUp(c.Unalias(change.Subject), change.Draft, change.Normalize, Live)
			if err != nil || found.ID != o.Version.ID {
				t.Fatalf("KBROKER_SEED=%d, history %d, step %d: %s is registered as %v, but its lookup gives %v",
					testkit.Seed(t), history, step, compact(change), one(*o.Version, nil), one(found, err))
			}
			v := o.Version
			accepted[fmt.Sprint(v.Type, len(v.References) > 0, change.Normalize, contextOf(v.Subject),
				v.Metadata != nil, v.RuleSet != nil)]++
		}
	}
	if want := 3 * 2 * 2 * 2 * 2 * 2; len(accepted) != want {
		t.Errorf("the registrations cover %d of %d combinations of type, references, normalize, context, metadata and "+
			"rules: %v", len(accepted), want, accepted)
	}
}

// sampleSchemas are schemas of one type. Some are the same schema, with or only with normalization.
type sampleSchemas struct {
	typ schema.Type
	// referenced holds the name and the text of each schema that the referring ones use.
	referenced       [2][2]string
	plain, referring []string
}

var samples = []sampleSchemas{
	{typ: schema.Avro,
		referenced: [2][2]string{{"R", v1}, {"F", `{"type":"fixed","name":"F","size":1}`}},
		plain: []string{v1, v2, v3, " " + v1, `{"type":"int","b":1,"a":2}`, `{"a":2,"type":"int","b":1}`,
			`[` + v1 + `,{"type":"fixed","name":"F","size":1}]`,
			`{"type":"record","name":"R","fields":[{"name":"f","type":"float","default":1,"aliases":["y","x"]}]}`},
		referring: []string{`["R","F"]`, `[ "R", "F" ]`, `["null","R","F"]`, outer}},
	{typ: schema.Protobuf,
		referenced: [2][2]string{{"r.proto", `syntax="proto3"; message R {}`}, {"f.proto", `syntax="proto3"; message F {}`}},
		plain: []string{`syntax="proto3"; message M { int32 a=1; }`, `syntax="proto3"; message M { bool b=2; int32 a=1; }`,
			`syntax="proto3"; /* the same */ message M { int32 a=1; bool b=2; }`,
			`syntax="proto3"; message M { int32 a=1; map<string, M> m=3; oneof o { bool c=5; bool d=4; } }`,
			"IgMKAU1iBnByb3RvMw=="}, // the descriptor of an empty message M
		referring: []string{`syntax="proto3"; import "r.proto"; import "f.proto"; message M { F f=7; R r=6; }`,
			`syntax="proto3"; import "f.proto"; import "r.proto"; message M { .R r=6; F f=7; }`}},
	{typ: schema.JSON,
		referenced: [2][2]string{{"r.json", `{"type":"object"}`}, {"f.json", `{"type":"string"}`}},
		plain: []string{`{"type":"object"}`, `{ "type": "object" }`, `{"type":"object","title":"t"}`,
			`{"title":"t","type":"object"}`, `{"type":"number","maximum":1.50}`},
		referring: []string{`{"title":"t","anyOf":[{"$ref":"r.json"},{"$ref":"f.json"}]}`,
			`{"anyOf": [{"$ref":"r.json"}, {"$ref":"f.json"}], "title":"t"}`}},
}

var (
	sampleMetadata = []string{`{}`, `{"properties":{"owner":"ann"}}`, `{"properties":{"owner":"bo","major":2}}`,
		`{"tags":{"R.a":["X","PII"]},"sensitive":["owner"]}`}
	sampleRules = []string{`{}`, `{"domainRules":[{"name":"a","type":"CEL"},{"name":"b","type":"CEL"}]}`,
		`{"domainRules":[{"name":"c","type":"CEL"},{"name":"a","type":"CEL","expr":"true"}],"enableAt":"ALL"}`,
		`{"migrationRules":[{"name":"a","type":"JSONATA","mode":"UPGRADE"}]}`}
)

// randomHistory makes random requests to a few subjects, so that they often meet earlier versions.
type randomHistory struct {
	*fixture
	*rand.Rand
}

func (h randomHistory) pick(from ...string) string { return from[h.IntN(len(from))] }

// subject returns a random subject, and the schemas that it gets.
func (h randomHistory) subject() (string, sampleSchemas) {
	s := samples[h.IntN(len(samples))]
	return h.pick("", ":.x:") + string(s.typ) + h.pick("", "", "-other"), s
}

// addReferenced registers the referenced schemas in both contexts. Their subjects sort in another order than their
// names.
func (h randomHistory) addReferenced() {
	for _, context := range []string{"", ":.x:"} {
		for _, s := range samples {
			for i, r := range s.referenced {
				h.add(fmt.Sprint(context, s.typ, "-", i), r[1], fmt.Sprintf(`"schemaType":%q`, s.typ))
			}
		}
	}
	h.configure("", `{"compatibility":"`+h.pick("NONE", "NONE", "BACKWARD")+`"}`)
}

func (h randomHistory) registration() Change {
	subject, s := h.subject()
	text, more := h.pick(s.plain...), []string{fmt.Sprintf(`"schemaType":%q`, s.typ)}
	switch h.IntN(10) {
	case 0:
		text = "" // the latest version's schema
	case 1, 2, 3, 4:
		var references []string
		for _, i := range h.Perm(len(s.referenced)) {
			references = append(references, fmt.Sprintf(`{"name":%q,"subject":"%s-%d","version":%s}`, s.referenced[i][0],
				s.typ, i, h.pick("1", "-1")))
		}
		text, more = h.pick(s.referring...), append(more, `"references":[`+strings.Join(references, ",")+"]")
	}
	if h.IntN(4) == 0 {
		more = append(more, `"metadata":`+h.pick(sampleMetadata...))
	}
	if h.IntN(4) == 0 {
		more = append(more, `"ruleSet":`+h.pick(sampleRules...))
	}
	return Change{Kind: Register, Subject: subject, Draft: draftOf(text, more...), Normalize: h.IntN(2) == 0}
}

// disturb sometimes changes what the next registration meets.
func (h randomHistory) disturb() {
	subject, s := h.subject()
	scope := h.pick(subject, subject, "", ":.x:")
	switch h.IntN(24) {
	case 0:
		h.configure(scope, `{"`+h.pick("default", "override")+`Metadata":`+h.pick(sampleMetadata...)+"}")
	case 1:
		h.configure(scope, `{"`+h.pick("default", "override")+`RuleSet":`+h.pick(sampleRules...)+"}")
	case 2:
		h.configure(scope, `{"normalize":`+h.pick("true", "false", "null")+"}")
	case 3:
		h.drop(subject, int32(h.IntN(4)), false)
	case 4:
		h.purge(subject, Latest)
	case 5:
		h.mode(subject, Mode(h.pick("READWRITE", "READWRITE", "READONLY", "IMPORT")), true)
	case 6:
		change := h.registration()
		change.Draft.Version = Latest
		h.registerWith(change)
	case 7:
		h.configure(subject, `{"alias":`+h.pick(fmt.Sprintf(`"%s-other"`, s.typ), "null")+"}")
	case 8: // another registry stores a text as it was sent
		change := h.registration()
		number, _ := h.nextNumber(change.Subject)
		for i := range change.Draft.References {
			change.Draft.References[i].Version = 1
		}
		h.write(string(versionKey(change.Subject, number).bytes()),
			string(compact(schemaValue{ID: h.HighestID(change.Subject) + 1, Content: change.Draft.Content})))
	}
}
