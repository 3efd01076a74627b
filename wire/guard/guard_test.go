package guard

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// each calls f for every request that has a schema, in every version.
func each(t *testing.T, f func(t *testing.T, req kmsg.Request, version int16)) {
	t.Helper()
	n := 0
	for key := int16(0); key <= kmsg.MaxKey; key++ {
		req := kmsg.RequestForKey(key)
		if req == nil {
			continue
		}
		for version := int16(0); version <= req.MaxVersion(); version++ {
			n++
			req := kmsg.RequestForKey(key)
			req.SetVersion(version)
			f(t, req, version)
		}
	}
	if n < 300 {
		t.Fatalf("versions of requests that kmsg knows: got %d, want at least 300", n)
	}
}

func name(req kmsg.Request, version int16) string {
	return fmt.Sprintf("%s v%d", kmsg.NameForKey(req.Key()), version)
}

func TestCheck_accepts_requests_with_default_values_unchanged(t *testing.T) {
	each(t, func(t *testing.T, req kmsg.Request, version int16) {
		body := req.AppendTo(nil)
		got, _, err := Check(req.Key(), version, body)
		if expect.ErrorIs(t, "Check of "+name(req, version), err, nil) {
			expect.Equal(t, "checked body of "+name(req, version), got, body, cmpopts.EquateEmpty())
		}
	})
}

// fill fills v with random contents: lists of up to three elements, strings and bytes of usual lengths.
func fill(rng *rand.Rand, v reflect.Value, depth int) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(rng.IntN(2) == 0)
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(rng.Int64N(1 << 7))
	case reflect.Uint8, reflect.Uint16, reflect.Uint32:
		v.SetUint(rng.Uint64N(1 << 7))
	case reflect.Float64:
		v.SetFloat(rng.Float64())
	case reflect.String:
		v.SetString(string(bytes.Repeat([]byte{'a' + byte(rng.IntN(26))}, rng.IntN(40))))
	case reflect.Pointer:
		if v.Type().Elem().Kind() == reflect.String && rng.IntN(4) == 0 {
			v.Set(reflect.Zero(v.Type()))
			return
		}
		v.Set(reflect.New(v.Type().Elem()))
		fill(rng, v.Elem(), depth)
	case reflect.Array:
		for i := range v.Len() {
			fill(rng, v.Index(i), depth)
		}
	case reflect.Slice:
		n := rng.IntN(4)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			fill(rng, v.Index(i), depth+1)
		}
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[kmsg.Tags]() {
			return
		}
		for i := range v.NumField() {
			if f := v.Field(i); f.CanSet() && v.Type().Field(i).Name != "Version" {
				fill(rng, f, depth)
			}
		}
	}
}

func TestCheck_accepts_random_requests_unchanged(t *testing.T) {
	seed := testkit.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	defer func() {
		if t.Failed() {
			t.Logf("seed %d", seed)
		}
	}()
	for range 20 {
		each(t, func(t *testing.T, req kmsg.Request, version int16) {
			fill(rng, reflect.ValueOf(req).Elem(), 0)
			req.SetVersion(version)
			body := req.AppendTo(nil)
			what := name(req, version)

			got, _, err := Check(req.Key(), version, body)
			if err != nil {
				t.Fatalf("Check of %s: got the error %q, want none for %+v", what, err, req)
			}
			expect.RequireEqual(t, "checked body of "+what, got, body, cmpopts.EquateEmpty())

			again := kmsg.RequestForKey(req.Key())
			again.SetVersion(version)
			expect.RequireNoError(t, "decoding "+what, again.ReadFrom(got))
			if twice := again.AppendTo(nil); !bytes.Equal(twice, body) {
				t.Fatalf("%s after decoding: got %+v, want %+v", what, again, req)
			}

			// The schema covers the body to its last byte: it is an error if that is missing.
			if len(body) > 0 {
				if _, _, err := Check(req.Key(), version, body[:len(body)-1]); err == nil {
					t.Fatalf("Check of %s without its last byte: got no error, want one", what)
				}
			}
		})
	}
}

func TestCheck_CONN_11_removes_unknown_tags(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	changed := 0
	each(t, func(t *testing.T, req kmsg.Request, version int16) {
		if !req.IsFlexible() {
			return
		}
		fill(rng, reflect.ValueOf(req).Elem(), 0)
		req.SetVersion(version)
		body := req.AppendTo(nil)
		tagEverything(reflect.ValueOf(req).Elem(), true)
		tagged := req.AppendTo(nil)
		got, _, err := Check(req.Key(), version, tagged)
		what := name(req, version)
		expect.RequireNoError(t, "Check of "+what+" with unknown tags", err)
		if len(tagged) > len(body) {
			changed++
		}

		// Structs inside a tag keep their unknown tags. Decode the body to remove these, too.
		again := kmsg.RequestForKey(req.Key())
		again.SetVersion(version)
		expect.RequireNoError(t, "decoding "+what, again.ReadFrom(got))
		tags := reflect.ValueOf(again).Elem().FieldByName("UnknownTags").Interface().(kmsg.Tags)
		expect.Equal(t, what+" keeps its unknown tags", tags.Len() > 0, KeepsTags(req.Key()))
		tagEverything(reflect.ValueOf(again).Elem(), false)
		expect.Equal(t, what+" without unknown tags", again.AppendTo(nil), body)
	})
	if changed < 100 {
		t.Errorf("requests that were given unknown tags: got %d, want at least 100", changed)
	}
}

func TestCheck_drops_the_unknown_tags_of_entries_where_it_keeps_those_of_the_request(t *testing.T) {
	req := &kmsg.DeleteRecordsRequest{Version: 2, Topics: make([]kmsg.DeleteRecordsRequestTopic, 10_000)}
	tagEverything(reflect.ValueOf(req).Elem(), true)
	body, _, err := Check(req.Key(), req.Version, req.AppendTo(nil))
	expect.RequireNoError(t, "Check", err)

	got := &kmsg.DeleteRecordsRequest{Version: 2}
	expect.RequireNoError(t, "decoding", got.ReadFrom(body))
	expect.Equal(t, "tags of the request", got.UnknownTags.Len(), 2)
	expect.Equal(t, "tags of a topic", got.Topics[0].UnknownTags.Len(), 0)
}

// tagEverything gives every struct below v two unknown tags, or none.
func tagEverything(v reflect.Value, on bool) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			tagEverything(v.Elem(), on)
		}
	case reflect.Slice:
		for i := range v.Len() {
			tagEverything(v.Index(i), on)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if tags, ok := v.Field(i).Addr().Interface().(*kmsg.Tags); ok {
				*tags = kmsg.Tags{}
				if on {
					tags.Set(9000, []byte("later"))
					tags.Set(9001, nil)
				}
				continue
			}
			if v.Field(i).CanSet() {
				tagEverything(v.Field(i), on)
			}
		}
	}
}

// poisons returns bodies that make a decoder allocate or loop without bound if it trusts counts.
func poisons(rng *rand.Rand, req kmsg.Request, version int16) map[string][]byte {
	flexible := req.IsFlexible()
	p := map[string][]byte{
		"tags":       {0xff, 0xff, 0xff, 0xff, 0x0f},
		"zeros":      make([]byte, 100_000),
		"ones":       bytes.Repeat([]byte{1}, 100_000),
		"twos":       bytes.Repeat([]byte{2}, 100_000),
		"nothing":    {},
		"all tags 2": bytes.Repeat([]byte{0, 0, 2, 100, 0}, 20_000),
	}
	// Replace each length in a valid body by a huge one, with small structs behind it.
	fill(rng, reflect.ValueOf(req).Elem(), 0)
	req.SetVersion(version)
	body := req.AppendTo(nil)
	for _, count := range []uint32{math.MaxUint32, math.MaxInt32, 90_001, 2_000_000} {
		for i := 0; i < len(body) && i < 60; i++ {
			b := append([]byte(nil), body[:i]...)
			if flexible {
				b = binary.AppendUvarint(b, uint64(count))
			} else {
				b = binary.BigEndian.AppendUint32(b, count)
			}
			p[fmt.Sprintf("count %d at %d", count, i)] = b
			p[fmt.Sprintf("count %d at %d and zeros", count, i)] = append(b[:len(b):len(b)], make([]byte, 100_000)...)
		}
	}
	return p
}

func TestCheck_CONN_13_hostile_bodies_cost_at_most_eight_times_their_size(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	raceFactor := 1
	if testkit.RaceDetector { // append(a, make([]T, n)...) then allocates the slice twice
		raceFactor = 2
	}
	passed := 0
	each(t, func(t *testing.T, req kmsg.Request, version int16) {
		if int64(req.Key()+version)%testkit.Stride() != 0 {
			return
		}
		for what, body := range poisons(rng, req, version) {
			got, _, err := Check(req.Key(), version, body)
			if err != nil {
				continue
			}
			passed++

			// The guard lets this body through: measure how much memory it takes to decode.
			again := kmsg.RequestForKey(req.Key())
			again.SetVersion(version)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_ = again.ReadFrom(got)
			runtime.ReadMemStats(&after)
			limit := uint64((Factor*len(body) + FreeBytes) * raceFactor)
			limit += limit / 4
			if cost := after.TotalAlloc - before.TotalAlloc; cost > limit {
				t.Errorf("%s, %s: memory for decoding %d bytes: got %d bytes, want at most %d", name(req, version), what, len(body),
					cost, limit)
			}
		}
	})
	if passed == 0 {
		t.Error("the guard rejected every hostile body, so the test has measured nothing")
	}
}

func TestCheck_CONN_13_counts_have_bounds(t *testing.T) {
	array := func(n int) []byte { // DeleteTopics v1: names
		b := binary.BigEndian.AppendUint32(nil, uint32(n))
		for range n {
			b = append(b, 0, 6, 'a', 'b', 'c', 'd', 'e', 'f')
		}
		return append(b, 0, 0, 0, 0)
	}
	tags := func(n int) []byte { // ListGroups v3: nothing else
		b := binary.AppendUvarint(nil, uint64(n))
		for range n {
			b = append(b, 100, 0)
		}
		return b
	}
	group := func(length int) []byte { // OffsetFetch v6: without topics
		b := append(binary.AppendUvarint(nil, uint64(length+1)), make([]byte, length)...)
		return append(b, 0, 0)
	}
	for _, test := range []struct {
		name         string
		key, version int16
		body         []byte
		want         error
	}{
		{"the longest string", 9, 6, group(32767), nil},
		{"a longer string", 9, 6, group(32768), errTooLong},
		{"a million elements", 20, 1, array(1_000_000), nil},
		{"more than a million elements", 20, 1, array(1_000_001), errTooMany},
		{"ten thousand tags", 16, 3, tags(10_000), nil},
		{"more than ten thousand tags", 16, 3, tags(10_001), errTooMany},
		{"2^32-1 tags", 16, 3, []byte{0xff, 0xff, 0xff, 0xff, 0x0f}, errTooMany},
		{"an endless varint", 16, 3, []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, errShort},
		{"empty strings that cost more than they are", 20, 4,
			append(binary.AppendUvarint(nil, 200_001), bytes.Repeat([]byte{1}, 200_005)...), errTooCostly},
		{"null where none may be", 20, 1, []byte{0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0}, errNull},
		{"an unknown key", 4000, 0, nil, errNoSchema},
		{"a negative key", -1, 0, nil, errNoSchema},
	} {
		_, _, err := Check(test.key, test.version, test.body)
		expect.ErrorIs(t, "Check of "+test.name, err, test.want)
	}
}

func TestCheck_metadata_of_groups_is_opaque(t *testing.T) {
	req := kmsg.NewPtrJoinGroupRequest()
	req.SetVersion(5)
	req.Protocols = append(req.Protocols,
		kmsg.JoinGroupRequestProtocol{Name: "range", Metadata: bytes.Repeat([]byte{0xff}, 1000)})
	_, _, err := Check(11, 5, req.AppendTo(nil))
	expect.ErrorIs(t, "Check of a JoinGroup request with arbitrary protocol metadata", err, nil)
}

func TestCheck_costs_no_allocation(t *testing.T) {
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(9)
	req.Topics = append(req.Topics,
		kmsg.ProduceRequestTopic{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, 1000)}}})
	body := req.AppendTo(nil)
	expect.Equal(t, "allocations of Check", testing.AllocsPerRun(100, func() { _, _, _ = Check(0, 9, body) }), 0)
}

func TestSchema_is_what_gen_writes(t *testing.T) {
	testkit.NeedGo(t)
	out := filepath.Join(t.TempDir(), "schema.go")
	if msg, err := exec.Command("go", "run", "./gen", "-o", out).CombinedOutput(); err != nil {
		t.Fatalf("go run ./gen: %v: %s", err, msg)
	}
	if testkit.ReadFile(t, "schema_gen.go") != testkit.ReadFile(t, out) {
		t.Error("schema_gen.go differs from the generator's output. Run go generate ./wire/guard.")
	}
}

func BenchmarkCheckProduce(b *testing.B) {
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(9)
	req.Topics = append(req.Topics,
		kmsg.ProduceRequestTopic{Topic: "kperf",
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, 1000)}}})
	body := req.AppendTo(nil)
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := Check(0, 9, body); err != nil {
			b.Fatal(err)
		}
	}
}
