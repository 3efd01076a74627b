package restored

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestCompare(t *testing.T) {
	const own, other = IDPrefix + "a", IDPrefix + "b"
	for _, c := range []struct {
		brokers []int32
		ids     map[int32]string
		want    string
	}{
		{[]int32{1, 2, 3}, map[int32]string{1: own}, "{false false  [2 3]}"},
		{[]int32{1, 2, 3}, map[int32]string{1: own, 3: own}, "{true false  [2]}"},
		{[]int32{1, 2, 3}, map[int32]string{1: own, 2: other}, "{false false broker 2 was restored from backup b [3]}"},
		{[]int32{1, 2, 3}, map[int32]string{1: own, 2: other, 3: own}, "{true false broker 2 was restored from backup b []}"},
		{[]int32{1, 2, 3}, map[int32]string{1: own, 2: other, 3: ""},
			"{false true broker 2 was restored from backup b, broker 3 was not restored []}"},
		{[]int32{1, 2, 3}, map[int32]string{1: own, 4: own}, "{false false  [2 3]}"},
		{[]int32{1, 2, 3, 4}, map[int32]string{1: own, 2: own}, "{false false  [3 4]}"},
		{[]int32{1, 2}, map[int32]string{1: own, 2: other}, "{false true broker 2 was restored from backup b []}"},
	} {
		if got := fmt.Sprint(Identity{ID: own, Brokers: c.brokers}.Compare(c.ids)); got != c.want {
			t.Errorf("%v with %v: got %s, want %s", c.brokers, c.ids, got, c.want)
		}
	}
}

func TestOnlyABrokerThatKnowsItsIDCounts(t *testing.T) {
	for response, want := range map[string]string{string(Response("x")): "x true", string(Response("")): " true",
		"": " false", "{}\n": " false", `{"error":"the broker is not ready"}`: " false"} {
		if id, ok := ParseResponse([]byte(response)); fmt.Sprint(id, " ", ok) != want {
			t.Errorf("%q: got %q and %v", response, id, ok)
		}
	}
	if !IsRequest(Request()) || IsRequest(Request()[:1]) {
		t.Error("IsRequest doesn't recognize exactly the request")
	}
}

func TestMarkers(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, vfs.MakeDurableDir(fsys, "/d"))
	if id := testkit.Must(ReadIdentity(fsys, "/d")); id.ID != "" || Unfinished(fsys, "/d") {
		t.Fatal("an empty directory counts as restored")
	}
	testkit.Check(t, Identity{ID: "x", Brokers: []int32{1, 2}, Confirmed: true}.Write(fsys, "/d"))
	testkit.Check(t, vfs.ReplaceFile(fsys, "/d", InProgressFile, nil))
	if got := fmt.Sprint(testkit.Must(ReadIdentity(fsys, "/d")), Unfinished(fsys, "/d")); got != "{x [1 2] true} true" {
		t.Fatalf("got %s", got)
	}
	testkit.Check(t, vfs.MakeDurableDir(fsys, "/d/"+MetadataLog))
	testkit.Check(t, vfs.ReplaceFile(fsys, "/d", IdentityFile, []byte("{")))
	if _, err := ReadIdentity(fsys, "/d"); err == nil || Unfinished(fsys, "/d") {
		t.Fatal("a corrupt identity is accepted, or a restore with metadata counts as unfinished")
	}
}
