package schema_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// js lets the tests write JSON with single quotes.
func js(s string) string { return strings.ReplaceAll(s, "'", `"`) }

func parse(t testing.TB, typ schema.Type, text string, refs ...schema.Reference) *schema.Schema {
	t.Helper()
	s, err := schema.Parse(typ, js(text), refs)
	if err != nil {
		t.Fatalf("%v\nin %.2000s", err, js(text))
	}
	return s
}

func ref(name string, s *schema.Schema) schema.Reference {
	return schema.Reference{Name: name, Schema: s}
}

func wantText(t testing.TB, got, want string) {
	t.Helper()
	if got != js(want) {
		t.Errorf("got\n%.3000s\nwant\n%.3000s", got, js(want))
	}
}

// wantRejected checks that each text is invalid, for a reason that contains its value.
func wantRejected(t *testing.T, typ schema.Type, cases map[string]string) {
	t.Helper()
	for text, part := range cases {
		if _, err := schema.Parse(typ, js(text), nil); err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("%s\nthe error is %v, want one with %q", js(text), err, part)
		}
	}
}

// change is a transition from one version to the next, with the expected incompatibility types in each direction.
type change struct{ what, old, new, backward, forward string }

func reasonNames(reasons []string) string {
	var names []string
	for _, reason := range reasons {
		names = append(names, strings.Split(reason, "'")[1])
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), " ")
}

func checkChanges(t *testing.T, typ schema.Type, p schema.Policy, whole func(string) string, changes []change) {
	for _, c := range changes {
		t.Run(c.what, func(t *testing.T) {
			older, newer := parse(t, typ, whole(c.old)), parse(t, typ, whole(c.new))
			if got := schema.Backward(newer, older, p); reasonNames(got) != c.backward {
				t.Errorf("backward: %q, want %q", got, c.backward)
			}
			if got := schema.Forward(newer, older, p); reasonNames(got) != c.forward {
				t.Errorf("forward: %q, want %q", got, c.forward)
			}
		})
	}
}

// repeat joins n texts, in which %[1]d counts from 0 and %[2]d from 1.
func repeat(n int, format, between string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf(format, i, i+1)
	}
	return strings.Join(parts, between)
}

func TestParse_RejectsUnknownTypesAndMixedReferences(t *testing.T) {
	_, err := schema.Parse("XML", "<a/>", nil)
	expect.ErrorContains(t, "Parse of XML", err, "must be AVRO, PROTOBUF or JSON")
	_, err = schema.Parse(schema.JSON, " \n", nil)
	expect.ErrorContains(t, "Parse of white space", err, "empty")
	_, err = schema.Parse(schema.JSON, "{}", []schema.Reference{ref("a", parse(t, "", "'int'"))})
	expect.ErrorContains(t, "Parse with a reference of another type", err, "of type AVRO, not JSON")
	_, err = schema.Parse(schema.JSON, "{}", []schema.Reference{ref("a", nil)})
	expect.ErrorContains(t, "Parse with a nil reference", err, "has no schema")
}

func TestParse_AcceptsAByteOrderMarkAndCRLF(t *testing.T) {
	for typ, text := range map[schema.Type]string{
		schema.Avro: "{'type':\n'array','items':'int'}\n", schema.JSON: "{'type':\n'string'}\n",
		schema.Protobuf: "syntax = 'proto3'; // note\nmessage M {\n}\n",
	} {
		saved := "\uFEFF" + strings.ReplaceAll(text, "\n", "\r\n")
		wantText(t, parse(t, typ, saved).Canonical(), parse(t, typ, text).Canonical())
	}
}

func TestParse_LimitsTextsAndReferences(t *testing.T) {
	tooLarge := func(text string, refs ...schema.Reference) {
		t.Helper()
		if _, err := schema.Parse(schema.JSON, text, refs); !errors.Is(err, schema.ErrTooLarge) {
			t.Errorf("the error is %v", err)
		}
	}
	tooLarge("{}" + strings.Repeat(" ", schema.MaxBytes))
	small, large := parse(t, schema.JSON, "{}"), parse(t, schema.JSON, "{'title':'"+strings.Repeat("x", 1<<20)+"'}")
	var many, heavy []schema.Reference
	for i := range schema.MaxReferences + 1 {
		many = append(many, ref(fmt.Sprint(i), small))
	}
	for i := range schema.MaxTotalBytes >> 20 {
		heavy = append(heavy, ref(fmt.Sprint(i), large))
	}
	tooLarge("{}", many...)
	tooLarge("{}", heavy...)
	tooLarge("{}", ref("one more", parse(t, schema.JSON, "{}", many[1:]...)))
}

func TestParse_DiamondsOfReferencesCostNoMoreThanTheirSchemas(t *testing.T) {
	const record = "{'type':'record','name':'%s%d','fields':[{'name':'a','type':'L%[3]d'},{'name':'b','type':'R%[3]d'}]}"
	level := []schema.Reference{ref("L0", parse(t, schema.Avro, "{'type':'fixed','name':'L0','size':0}")),
		ref("R0", parse(t, schema.Avro, "{'type':'fixed','name':'R0','size':0}"))}
	for i := 1; i <= 60; i++ {
		level = []schema.Reference{ref(fmt.Sprint("L", i), parse(t, schema.Avro, fmt.Sprintf(record, "L", i, i-1), level...)),
			ref(fmt.Sprint("R", i), parse(t, schema.Avro, fmt.Sprintf(record, "R", i, i-1), level...))}
	}
	top := level[0].Schema
	resolved, err := top.Format("resolved")
	testkit.Check(t, err)
	if reasons := schema.Incompatibilities(top, parse(t, schema.Avro, resolved), schema.Strict); reasons != nil {
		t.Errorf("incompatibilities with the resolved schema: got %q, want none", reasons)
	}
	_, err = top.ToJSON(nil, nil, schema.Readable) // no bytes, and 2^60 values
	expect.ErrorContains(t, "ToJSON of 2^60 values", err, "the limit for an input of this size")
}

func TestIncompatibilities_AnotherLanguageIsIncompatible(t *testing.T) {
	const text = "{'type':'string'}"
	got := schema.Incompatibilities(parse(t, schema.Avro, text), parse(t, schema.JSON, text), schema.Strict)
	if len(got) != 1 || !strings.Contains(got[0], "different schema type") {
		t.Errorf("incompatibilities: got %q, want only the different schema type", got)
	}
}

func TestSchema_IsSafeForConcurrentUse(t *testing.T) {
	shared := parse(t, schema.Protobuf, "syntax = 'proto3'; import 'google/type/money.proto'; message A { int32 n = 1; }")
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			path := fmt.Sprint(i, ".proto")
			s, err := schema.Parse(schema.Protobuf, js("syntax = 'proto3'; import '"+path+"'; message B { A a = 1; }"),
				[]schema.Reference{ref(path, shared)})
			if err != nil {
				t.Error(err)
				return
			}
			text, _ := s.ToJSON([]byte{0x0A, 2, 8, 5}, nil, schema.Readable)
			wantText(t, string(text), "{'a':{'n':5}}")
			wantText(t, shared.Normalized(), shared.Canonical())
		})
	}
	all.Wait()
}
