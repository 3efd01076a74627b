package serde

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const guidPrefix = "00112233-4455-6677-8899-aabbccddee0"

// registry has an Avro, a Protobuf and a JSON Schema with the IDs 1 to 3, and takes all ids from 1000 on for the first.
type registry struct {
	schemas []*schema.Schema
	asked   int
	subject string
}

func newRegistry(t testing.TB) *registry {
	r := new(registry)
	for i, text := range []string{
		`{"type":"record","name":"a.User","fields":[{"name":"name","type":["null","string"]}]}`,
		`syntax = "proto3"; package p; message First { int32 n = 1; } message Second { message Inner { bool ok = 1; } }`,
		`{"title":"Count","type":"integer"}`,
	} {
		s, err := schema.Parse([]schema.Type{schema.Avro, schema.Protobuf, schema.JSON}[i], text, nil)
		testkit.Check(t, err)
		r.schemas = append(r.schemas, s)
	}
	return r
}

func (r *registry) SchemaByID(ctx context.Context, id int, subject string) (Registered, error) {
	r.asked, r.subject = r.asked+1, subject
	switch {
	case ctx.Err() != nil:
		return Registered{}, ctx.Err()
	case id >= 1000:
		return Registered{ID: id, Schema: r.schemas[0]}, nil
	case id < 1 || id > len(r.schemas):
		return Registered{}, ErrNotFound
	}
	return Registered{ID: id, GUID: guidPrefix + string(rune('0'+id)), Schema: r.schemas[id-1]}, nil
}

func (r *registry) SchemaByGUID(ctx context.Context, guid string) (Registered, error) {
	return r.SchemaByID(ctx, int(strings.TrimPrefix(guid, guidPrefix)[0]-'0'), "")
}

func (r *registry) LatestSchema(ctx context.Context, subject string) (Registered, error) {
	return r.SchemaByID(ctx, map[string]int{"avro": 1, "protobuf": 2, "json": 3}[subject], subject)
}

func unhex(s string) []byte {
	data, _ := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	return data
}

func TestCodec_WritesAndReadsConfluentsForms(t *testing.T) {
	for _, c := range []struct {
		target                        Target
		json, name, id, indexes, data string
	}{
		{Target{Subject: "avro"}, `{"name":"A"}`, "a.User", "1", "", "020241"},
		{Target{ID: 2}, `{"n":0}`, "p.First", "2", "00", ""},
		{Target{Subject: "protobuf", Message: "Second"}, `{}`, "p.Second", "2", "0202", ""},
		{Target{Subject: "protobuf", Message: "p.Second.Inner"}, `{"ok":true}`, "p.Second.Inner", "2", "040200", "0801"},
		{Target{Subject: "json"}, `7`, "Count", "3", "", "37"},
	} {
		codec := New(newRegistry(t), schema.Readable)
		e, err := codec.Encoder(t.Context(), c.target)
		testkit.Check(t, err)
		whole, err := e.Encode([]byte(c.json))
		if want := "000000000" + c.id + c.indexes + c.data; hex.EncodeToString(whole) != want {
			t.Errorf("%s: %x (%v), want %s", c.name, whole, err, want)
		}
		bare := unhex(c.data)
		header := Header{Key: "__key_schema_id", Value: unhex("01" + strings.ReplaceAll(guidPrefix, "-",
			"") + c.id + c.indexes)}
		for part, data := range map[Part][]byte{Value: whole, Key: bare} {
			d, err := codec.Decode(t.Context(), "t", part, data, []Header{header})
			if string(d.JSON) != c.json || d.Name != c.name || d.ID != e.ID || d.GUID != e.GUID || d.Type != e.Schema.Type() {
				t.Errorf("decoding %s, %s: got %s %+v (%v), want %s with the encoder's ID, GUID and type", c.name, part, d.JSON,
					d, err, c.json)
			}
		}
	}
}

func TestDecode_PrintsAsConfluentsToolsOnRequest(t *testing.T) {
	r := newRegistry(t)
	d, _ := New(r, schema.Confluent).Decode(t.Context(), "users", Key, unhex("0000000001 020241"), nil)
	if string(d.JSON) != `{"name":{"string":"A"}}` || r.subject != "users-key" {
		t.Errorf("got the JSON %s from subject %s, want the union's branch by name, from users-key", string(d.JSON),
			r.subject)
	}
}

func TestDecode_ReadsTheIndexesOfOldPythonClients(t *testing.T) {
	d, err := New(newRegistry(t), schema.Readable).Decode(t.Context(), "", Value, unhex("0000000002 0101"), nil)
	if d.Name != "p.Second" {
		t.Errorf("Decode: got %+v, %v, want the message p.Second", d, err)
	}
}

func TestEncode_NamesTheProtobufMessageThatDoesNotMatch(t *testing.T) {
	e, err := New(newRegistry(t), schema.Readable).Encoder(t.Context(), Target{ID: 2})
	expect.RequireNoError(t, "Encoder", err)
	_, err = e.Encode([]byte(`{"unknown": 1}`))
	expect.ErrorContains(t, "Encode", err, "as the message p.First")
}

func TestDecode_LeavesPlainRecordsAlone(t *testing.T) {
	r := newRegistry(t)
	for _, data := range [][]byte{nil, {}, []byte("hello"), unhex("00000001"), unhex("0000000000000007"),
		unhex("00ffffffff00")} {
		_, err := New(r, schema.Readable).Decode(t.Context(), "t", Value, data, nil)
		expect.ErrorIs(t, fmt.Sprintf("decoding %x", data), err, ErrNoSchema)
	}
	if r.asked != 0 {
		t.Error("the registry was asked")
	}
}

func TestDecode_GivesAReason(t *testing.T) {
	codec := New(newRegistry(t), schema.Readable)
	partial := map[string]string{"0000000001 0206": `{"name":"<undecodable>"}`, "0000000003 7b7d": "{}"}
	for data, want := range map[string]string{
		"0000000009 00":     "schema 9: not found in the registry",
		"0000000001 0206":   "the data does not match schema 1: at /name: the data is truncated",
		"0000000002":        "the data does not match schema 2: the Protobuf message indexes are missing or malformed",
		"0000000002 feff07": "the data does not match schema 2: the Protobuf message indexes are missing or malformed",
		"0000000002 020a":   "the data does not match schema 2: the schema has no message with the message indexes [5]",
		"0000000003 7b7d":   "the data does not match schema 3: an object is not of type integer",
	} {
		d, err := codec.Decode(t.Context(), "t", Value, unhex(data), nil)
		if err == nil || err.Error() != want || d.ID != int(unhex(data)[4]) || string(d.JSON) != partial[data] {
			t.Errorf("decoding %s: got %+v, %v, want its schema ID, the partial JSON %q and the error %q", data, d, err,
				partial[data], want)
		}
	}
	_, err := codec.Decode(t.Context(), "t", Value, []byte("x"), []Header{{"__value_schema_id", []byte{1, 2}}})
	expect.ErrorContains(t, "decoding with a truncated header", err, "neither a schema GUID nor a schema ID")
}

func TestEncoder_RejectsWhatItCannotFind(t *testing.T) {
	codec := New(newRegistry(t), schema.Readable)
	_, err := codec.Encoder(t.Context(), Target{Subject: "none"})
	expect.ErrorIs(t, "an encoder for an unknown subject", err, ErrNotFound)
	if _, err := codec.Encoder(t.Context(), Target{ID: 2, Message: "Third"}); err == nil {
		t.Error("an unknown message is taken")
	}
}

func TestCache_RequestsAgainOnlyAfterAFailureHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegistry(t)
		codec := New(r, schema.Readable)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		codec.find(ended, lookup{id: 1})
		for _, want := range []int{3, 3, 4} {
			if _, err := codec.find(t.Context(), lookup{id: 1}); err != nil {
				t.Fatal(err)
			}
			if codec.find(t.Context(), lookup{id: 9}); r.asked != want {
				t.Errorf("asked %d times, want %d", r.asked, want)
			}
			time.Sleep(failureLifetime * 2 / 3)
		}
	})
}

func TestCache_EvictsTheLeastRecentlyUsedEntry(t *testing.T) {
	r := newRegistry(t)
	codec := New(r, schema.Readable)
	for i := range 2 * maxCached {
		codec.find(t.Context(), lookup{id: 1000 + i})
		codec.find(t.Context(), lookup{id: 2})
	}
	if len(codec.cache.results) != maxCached || r.asked != 2*maxCached+1 {
		t.Errorf("got %d cached results after %d requests, want %d after %d", len(codec.cache.results), r.asked, maxCached,
			2*maxCached+1)
	}
	r.schemas[0], _ = schema.Parse(schema.JSON, `{"title":"`+strings.Repeat("x", 1<<20)+`"}`, nil)
	for i := range 100 {
		codec.find(t.Context(), lookup{id: 100_000 + i})
	}
	if len(codec.cache.results) > maxCachedBytes>>20 {
		t.Errorf("cached large schemas: got %d, want at most %d", len(codec.cache.results), maxCachedBytes>>20)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(unhex("0000000001 020241"), []byte(nil))
	f.Add(unhex("0000000002 040200 0801"), []byte(nil))
	f.Add(unhex("0801"), unhex("01 00112233445566778899aabbccddee02 00"))
	f.Add([]byte("7"), unhex("0000000003"))
	f.Add(unhex("0000000001 0206"), []byte(nil)) // an error, with the JSON of the readable part
	codec := New(newRegistry(f), schema.Readable)
	f.Fuzz(func(t *testing.T, data, header []byte) {
		var headers []Header
		if len(header) > 0 {
			headers = []Header{{Value.HeaderKey(), header}}
		}
		d, err := codec.Decode(t.Context(), "t", Value, data, headers)
		if (err == nil || len(d.JSON) > 0) && !json.Valid(d.JSON) {
			t.Fatalf("Decode: got %s, %v, want valid JSON, or an error without any", d.JSON, err)
		}
	})
}
