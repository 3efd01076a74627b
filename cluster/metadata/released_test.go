package metadata

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestReleased_metadata_records_keep_their_form(t *testing.T) {
	want := releasedRecords()
	got, err := DecodeRecords(released.Form(t, "records.bin", EncodeRecords(nil, want)))
	testkit.Check(t, err)
	released.Same(t, "records.bin", got, want)
	kinds := map[recordKind][]any{}
	for _, r := range want {
		kinds[r.recordKind()] = append(kinds[r.recordKind()], r)
	}
	for kind := kindCluster; kind <= kindRemoveBroker; kind++ {
		if len(kinds[kind]) == 0 {
			t.Errorf("records of kind %d in releasedRecords: got none, want at least one", kind)
			continue
		}
		released.Filled(t, kinds[kind]...)
	}
}
