package schema_test

import (
	"testing"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMemo_parses_again_only_if_the_text_or_a_reference_differs(t *testing.T) {
	const order = `{"type": "record", "name": "Order", "fields": [{"name": "item", "type": "Item"}]}`
	const item = `{"type": "record", "name": "Item", "fields": [{"name": "id", "type": "ID"}]}`
	itemWith := func(idSize string) []schema.Reference {
		id := testkit.Must(schema.Parse(schema.Avro, `{"type": "fixed", "name": "ID", "size": `+idSize+`}`, nil))
		parsed := testkit.Must(schema.Parse(schema.Avro, item, []schema.Reference{{Name: "ID", Schema: id}}))
		return []schema.Reference{{Name: "Item", Schema: parsed}}
	}
	var m schema.Memo
	first := testkit.Must(m.Parse(schema.Avro, order, itemWith("4")))
	again := testkit.Must(m.Parse(schema.Avro, order, itemWith("4")))
	expect.Equal(t, "reused with equal references", again == first, true)
	second := testkit.Must(m.Parse(schema.Avro, order, itemWith("8")))
	expect.Equal(t, "reused with another indirect reference", second == first, false)
	expect.Equal(t, "reused for another text", testkit.Must(m.Parse(schema.Avro, `"int"`, itemWith("8"))) == second, false)
}
