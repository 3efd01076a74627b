package tier

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestReleased_schemas_are_recovered_and_a_corrupt_copy_is_skipped(t *testing.T) {
	s := &Schemas{SchemasVersion: SchemasVersion{TopicID: metadata.TopicID{1}, End: 2, LeaderEpoch: -1}, Index: 4,
		Records: []SchemaRecord{{Millis: 5, Key: []byte("k"), Value: []byte("v")}, {Offset: 1, Key: []byte("k")}}}
	form, store := released.Form(t, "schemas.json", seal(s)), &objectstore.Memory{}
	testkit.Check(t, WriteMarker(t.Context(), store, "s"))
	for number, content := range [][]byte{form, bytes.Replace(form, []byte(`"end":2`), []byte(`"end":3`), 1)} {
		testkit.Check(t, store.Put(t.Context(), schemasName{uint64(number), s.SchemasVersion}.key("s"), content))
		copies, complete, err := RecoverSchemas(t.Context(), store, "s")
		after := fmt.Sprint(" after object ", number)
		expect.RequireNoError(t, "RecoverSchemas"+after, err)
		expect.RequireEqual(t, "copies"+after, len(copies), 1)
		expect.RequireEqual(t, "whether the copies are complete"+after, complete, number == 0)
		released.Same(t, "the copy", copies[0], s)
	}
}
