package schema_test

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

// generator creates random schemas and records. The same seed with another twist gives a similar schema.
type generator struct {
	random, twist *rand.Rand
	// names are the Avro types so far. count is the number of generated names.
	names []string
	count int
}

func newGenerator(seed, twist uint64) *generator {
	return &generator{random: rand.New(rand.NewPCG(seed, 1)), twist: rand.New(rand.NewPCG(seed, twist))}
}

func (g *generator) pick(choices ...string) string { return choices[g.random.IntN(len(choices))] }

// vary is pick, but occasionally differs depending on the twist.
func (g *generator) vary(choices ...string) string {
	usual := g.pick(choices...)
	if g.twist.IntN(6) == 0 {
		return choices[g.twist.IntN(len(choices))]
	}
	return usual
}

// several joins up to n texts, without those that are empty.
func (g *generator) several(n int, between string, one func(i int) string) string {
	var parts []string
	for i := range 1 + g.random.IntN(n) {
		if part := one(i); part != "" {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, between)
}

func (g *generator) schema(typ schema.Type) string {
	switch typ {
	case schema.Avro:
		return js(g.avro(3))
	case schema.Protobuf:
		return js(proto3 + "import 'google/protobuf/duration.proto'; enum E { Z = 0; Y = 2; X = -1; } message Leaf {}" +
			g.message(2))
	}
	return js(g.jsonSchema(2, g.pick(draft4, "'$schema':'http://json-schema.org/draft-07/schema#',", draft2020,
		"'$schema':'https://json-schema.org/draft/2019-09/schema',"), true))
}

func (g *generator) avro(depth int) string {
	if depth == 0 || g.random.IntN(4) == 0 {
		return g.vary("'boolean'", "'int'", "'long'", "'float'", "'double'", "'string'", "{'z':1e3,'type':'string','a':[]}",
			"{'type':'int','logicalType':'date'}", "{'type':'long','logicalType':'timestamp-nanos'}",
			"{'type':'long','logicalType':'time-micros'}")
	}
	g.count++
	name := fmt.Sprint(g.pick("a.", "a.b."), "N", g.count)
	switch g.random.IntN(7) {
	case 0:
		return "{'type':'array','items':" + g.avro(depth-1) + "}"
	case 1:
		return "{'values':" + g.avro(depth-1) + ",'type':'map'}"
	case 2:
		return "{'type':'enum','name':'" + name + "','symbols':" + g.vary("['A','B']", "['A']", "['C','B','A']") + "}"
	case 3:
		return "{'type':'fixed','name':'" + name + "','size':2" + g.vary("",
			",'logicalType':'decimal','precision':4,'scale':1") + "}"
	}
	g.names = append(g.names, "'"+name+"'")
	return "{'type':'record','name':'" + name + "','fields':[" + g.several(3, ",", func(i int) string {
		known := g.pick(g.names...)
		typ := fmt.Sprintf(g.pick("%s", "%s", "['null',%s],'default':null", "['null',%s,'bytes',"+known+"],'default':null"),
			g.avro(depth-1))
		return fmt.Sprintf("{'name':'%s%d','type':%s}", g.vary("f", "f", "g"), i, typ)
	}) + "]}"
}

func (g *generator) message(depth int) string {
	g.count++
	name, number := fmt.Sprint("M", g.count), 20
	field := func(labels ...string) string {
		number--
		typ := g.vary("int32", "uint64", "sint32", "fixed32", "double", "bool", "string", "bytes", "E", "Leaf", name,
			".shop.Leaf", "google.protobuf.Duration")
		return fmt.Sprintf(g.vary(labels...)+" field_%d = %[2]d%s;", typ, number,
			g.pick("", "", " [deprecated = true]", fmt.Sprintf(" [json_name = 'j%d', deprecated = false]", number)))
	}
	return "message " + name + " {" + g.several(5, "\n", func(i int) string {
		switch choice := g.random.IntN(8); {
		case choice == 0 && depth > 0:
			return g.message(depth - 1)
		case choice == 1:
			return fmt.Sprintf("oneof o%d { %s %s }", i, field("%s"), field("%s"))
		case choice == 2:
			return fmt.Sprintf("reserved %d, 10%[1]d0 to 10%[1]d5;", 100-i)
		}
		return field("%s", "optional %s", "repeated %s", "map<string, %s>")
	}) + "}"
}

// jsonSchema uses the keywords that comparisons ignore only if all is set.
func (g *generator) jsonSchema(depth int, start string, all bool) string {
	sub := func() string {
		if depth == 0 {
			return g.vary("{}", "{'type':'integer'}", "{'type':'number'}", "{'type':'string'}", "{'enum':[1,'a']}",
				"{'type':['string','null']}", "{'type':'string','enum':['a']}")
		}
		return g.jsonSchema(depth-1, "", all)
	}
	typ := g.pick("number", "string", "array", "object", "object", "")
	var keywords []string
	switch typ {
	case "number":
		keywords = []string{"'minimum':" + g.vary("0", "1"), "'maximum':" + g.vary("1.5", "2"),
			"'multipleOf':" + g.vary("0.5", "1", "2")}
		typ = g.vary("number", "integer")
	case "string":
		keywords = []string{"'minLength':" + g.vary("1", "2"), "'maxLength':" + g.vary("1", "2"),
			"'pattern':" + g.vary("'^a'", "'b'")}
	case "array":
		keywords = []string{"'items':" + g.pick(sub(), "{'$ref':'#'}"), "'maxItems':" + g.vary("1", "2"),
			"'uniqueItems':" + g.vary("true", "false")}
		if all {
			keywords = append(keywords, "'contains':"+sub(), "'prefixItems':["+sub()+"]", "'unevaluatedItems':"+sub())
		}
	case "object":
		keywords = []string{"'properties':{'" + g.vary("a", "b") + "':" + sub() + ",'c':" + sub() + "}",
			"'required':['" + g.vary("a", "b") + "']",
			"'additionalProperties':" + g.vary("false", "true", sub()), "'minProperties':" + g.vary("1", "2")}
		if all {
			keywords = append(keywords, "'patternProperties':{'^b':"+sub()+"}", "'dependentRequired':{'a':['c']}",
				"'unevaluatedProperties':"+sub(), "'propertyNames':{'enum':['a','b']}")
		}
	default:
		keywords = []string{"'anyOf':[" + sub() + "," + sub() + "]", "'allOf':[" + sub() + "," + sub() + "]",
			"'not':" + sub()}
		if g.random.IntN(2) == 0 { // wrappers with a single part
			keywords = []string{"'" + g.pick("anyOf", "oneOf", "allOf") + "':[" + sub() + "]"}
			return "{" + start + keywords[0] + "}"
		}
		if all {
			keywords = append(keywords, "'oneOf':["+sub()+","+sub()+"]", "'if':"+sub()+",'then':"+sub()+",'else':"+sub(),
				"'unevaluatedProperties':false")
		}
	}
	for _, keyword := range keywords {
		if g.vary("in", "out") == "in" {
			start += keyword + ","
		}
	}
	if typ == "" {
		return "{" + start + "'title':''}"
	}
	return "{" + start + "'type':'" + typ + "'}"
}

// json creates a value of the kind that the generated JSON Schemas describe.
func (g *generator) json(depth int) string {
	switch choice := g.random.IntN(4); {
	case choice == 0 && depth > 0:
		return "[" + g.several(3, ",", func(int) string { return g.pick("", g.json(depth-1)) }) + "]"
	case choice == 1 && depth > 0:
		return "{" + g.several(3, ",", func(i int) string { return g.pick("", `"`+"abc"[i:i+1]+`":`+g.json(depth-1)) }) + "}"
	}
	return js(g.pick("null", "true", "-1", "0", "1", "1.5", "2", "''", "'a'", "'ab'", "'bbb'"))
}

// data creates bytes that are often a record of a generated schema.
func (g *generator) data() []byte {
	data := make([]byte, g.random.IntN(12))
	for i := range data {
		data[i] = []byte{0, 0, 0, 2, 2, 4, 6, 1, 'a'}[g.random.IntN(9)]
	}
	return data
}
