package schema_test

import (
	"encoding/base64"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Misplaced tokens reach more code than single-byte changes, which seldom leave a text valid. Set
// KBROKER_SCHEMA_MUTATIONS=1000000 for a long run.
func TestProperty_SchemasWithMisplacedTokens(t *testing.T) {
	rounds, err := strconv.Atoi(os.Getenv("KBROKER_SCHEMA_MUTATIONS"))
	if err != nil {
		rounds = testkit.Sample(1000)
	}
	words := regexp.MustCompile(`"[^"]*"|[\w.-]+`)
	extra := map[schema.Type][]string{
		schema.Avro: {record(`{'name':'a','type':['null','R',{'type':'enum','name':'x.E','symbols':['A'],'default':'A'}],'default':null,'order':'ignore','doc':''},
	
	
	
	
			{'name':'b','type':{'type':'error','name':'F','namespace':'',
			'fields':[{'name':'d','type':'double','default':'NaN'}]},'default':{'d':1e400}}`)},
		schema.Protobuf: {untidyProto, eventProto, proto2 + `import 'google/protobuf/descriptor.proto';
			extend google.protobuf.FieldOptions { repeated M own = 5000; optional float f = 5001; }
			message M { required bytes b = 1 [default = '\0', (own) = {b: 'x' e: Y}, (f) = -inf, (unknown).x = {a: [1.0, -0]}];
			optional E e = 4 [default = Y]; repeated int32 r = 5 [packed = true];
			repeated group G = 6 { optional sint32 n = 1 [default = -5]; }
			repeated MEntry m = 7; message MEntry { option map_entry = true; optional string key = 1; optional M value = 2; }
			extensions 10 to 20; enum E { option allow_alias = true; X = 1; Y = 1; reserved 5 to max; } }`},
		schema.JSON: {`{'$id':'a/b','items':[{'$ref':'b#/$defs/x'},{'$ref':'#'}],'enum':[[1]],'const':null,
			'$defs':{'x':{'$id':'#x','dependencies':{'a':['b'],'c':{'not':{'$ref':'#x'}}}}}}`},
	}
	for _, typ := range allTypes {
		valid := 0
		for seed := range uint64(rounds) {
			g, random := newGenerator(seed, 1), rand.New(rand.NewPCG(seed, 2))
			text := js(g.pick(append(slices.Clone(extra[typ]), g.schema(typ))...))
			for range 1 + random.IntN(2) {
				at := words.FindAllStringIndex(text, -1)
				to, from := at[random.IntN(len(at))], at[random.IntN(len(at))]
				text = text[:to[0]] + text[from[0]:from[1]] + text[to[1]:]
			}
			s, err := schema.Parse(typ, text, nil)
			if err != nil {
				continue
			}
			valid++
			checkPrints(t, s)
			checkRecord(t, s, g.data())
			if typ != schema.Protobuf {
				continue
			}
			serialized, _ := s.Format("serialized")
			data, _ := base64.StdEncoding.DecodeString(serialized)
			data[random.IntN(len(data))] = data[random.IntN(len(data))]
			if s, err := schema.Parse(typ, base64.StdEncoding.EncodeToString(data), nil); err == nil {
				checkPrints(t, s)
			}
		}
		if valid < rounds/20 {
			t.Errorf("%s: only %d were valid", typ, valid)
		}
	}
}
