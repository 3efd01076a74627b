package kbrokertest_test

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func registryClient(t *testing.T, url string) *sr.Client {
	t.Helper()
	cl, err := sr.NewClient(sr.URLs(url))
	testkit.Check(t, err)
	return cl
}

func TestSchema_is_registered_at_startup_and_after_a_reset(t *testing.T) {
	b := kbrokertest.Start(t,
		kbrokertest.Schema("a", "\ufeff"+`{"type":"record","name":"Order","fields":[]}`),
		kbrokertest.Schema("b", `{"type":"array","items":"Order"}`, kbrokertest.SchemaReference{Name: "Order", Subject: "a"}),
		kbrokertest.Schema("c", "// money\r\nsyntax = 'proto3'; message Money {}"),
		kbrokertest.Schema("d", `{"type":"array","items":{"type":"object"}}`),
		kbrokertest.Schema("e", `{"$schema":"http://json-schema.org/draft-07/schema#","type":"string"}`))
	cl := registryClient(t, b.RegistryURL())
	seeded := []sr.SchemaType{sr.TypeAvro, sr.TypeAvro, sr.TypeProtobuf, sr.TypeJSON, sr.TypeJSON}
	has := func(want ...sr.SchemaType) {
		t.Helper()
		all, err := cl.AllSchemas(t.Context())
		if err != nil || !slices.EqualFunc(all, want, func(s sr.SubjectSchema, language sr.SchemaType) bool {
			return s.Type == language && s.ID == int(s.Subject[0]-'a'+1)
		}) {
			t.Errorf("the schemas: got %+v, %v, want the types %v with IDs from 1", all, err, want)
		}
	}
	has(seeded...)
	if _, err := cl.CreateSchema(t.Context(), "f", sr.Schema{Schema: `"int"`}); err != nil {
		t.Fatal(err)
	}
	snapshot := b.Snapshot(t)
	b.Reset(t)
	has(seeded...)
	b.Restore(t, snapshot)
	has(append(seeded, sr.TypeAvro)...)
	b.Reset(t, kbrokertest.KeepSchemas)
	has(append(seeded, sr.TypeAvro)...)
}

func TestRegistryURL_of_a_cluster_outlives_a_broker(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Schema("a", `"int"`))
	cl := registryClient(t, c.RegistryURL())
	c.Stop(1)
	s, err := cl.CreateSchema(t.Context(), "a", sr.Schema{Schema: `"long"`})
	if err != nil || s.ID != 2 || s.Version != 2 {
		t.Errorf("CreateSchema after broker 1 has stopped: got %+v, %v, want ID 2 and version 2", s, err)
	}
	c.Reset(t, kbrokertest.KeepSchemas)
	if s, err := cl.SchemaByID(t.Context(), 2); err != nil || s.Schema != `"long"` {
		t.Errorf("schema 2 after a reset that keeps schemas: got %+v, %v, want \"long\"", s, err)
	}
}
