package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

func TestOperations_survive_the_way_to_another_node(t *testing.T) {
	seen := map[string]bool{}
	for _, k := range operations() {
		c, err := encodeOperation(context.Background(), k.op)
		if err != nil {
			t.Fatalf("%T: %v", k.op, err)
		}
		if seen[c.Name] {
			t.Errorf("two operations are called %s", c.Name)
		}
		seen[c.Name] = true
		if op, err := decodeOperation(c); err != nil || !reflect.DeepEqual(op, k.op) {
			t.Errorf("%T came as %#v, %v", k.op, op, err)
		}
	}
	nobody, all := metadata.ElectLeaders{Topics: []metadata.PartitionsOf{}}, metadata.ElectLeaders{}
	for _, op := range []metadata.ElectLeaders{nobody, all} { // empty: no partition; nil means every partition
		c, err := encodeOperation(context.Background(), op)
		testkit.Check(t, err)
		if got, err := decodeOperation(c); err != nil || (got.(metadata.ElectLeaders).Topics == nil) != (op.Topics == nil) {
			t.Errorf("%#v came as %#v, %v", op, got, err)
		}
	}
	if _, err := decodeOperation(operationCall{Name: "FormatDisk"}); !errors.Is(err, errBadCall) {
		t.Error("unknown operation:", err)
	}
	if _, err := decodeOperation(operationCall{Name: "DeleteTopics", Operation: json.RawMessage("[")}); !errors.Is(err,
		errBadCall) {
		t.Error("broken operation:", err)
	}
}

func TestResults_survive_the_way_to_another_node(t *testing.T) {
	want := []*metadata.APIError{nil, metadata.NewAPIError(kerr.InvalidConfig, "no %s", "such thing"),
		{Kafka: kerr.PolicyViolation}}
	b, err := json.Marshal(want)
	testkit.Check(t, err)
	got, err := decodeResult(metadata.AlterConfigs{}, b)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%#v, %v", got, err)
	}
}

func TestErrors_survive_the_way_to_another_node(t *testing.T) {
	for _, s := range sentinels() {
		err := s.err
		got := overTheWire(t, fmt.Errorf("that is why: %w", err))
		if !errors.Is(got, err) || got.Error() != "that is why: "+err.Error() {
			t.Errorf("%v came as %v", err, got)
		}
		if err != storage.ErrNoSpace && errors.Is(got, storage.ErrNoSpace) { //nolint:errorlint // the sentinel itself
			t.Errorf("%v came as a lack of room", err)
		}
	}
	var rejection *metadata.APIError
	if got := overTheWire(t, fmt.Errorf("row: %w",
		metadata.NewAPIError(kerr.InvalidPartitions, "there are %d", 3))); !errors.As(got, &rejection) ||
		rejection.Kafka != kerr.InvalidPartitions || rejection.Message != "there are 3" {
		t.Errorf("a refusal came as %v", got)
	}
	if got := overTheWire(t, fmt.Errorf("no: %w", kerr.NotController)); !errors.Is(got, kerr.NotController) {
		t.Errorf("Kafka's error came as %v", got)
	}
	if got := (*remoteError)(nil).restore(); got != nil {
		t.Errorf("no error came as %v", got)
	}
}

// The text is that of released versions.
func TestAn_operation_that_an_older_controller_does_not_know_is_an_unsupported_version(t *testing.T) {
	var a controllerResponse
	testkit.Check(t, json.Unmarshal([]byte(`{"Error":{"Message":`+
		`"a request of another node can't be understood: operation \"CreateACLs\""}}`), &a))
	if err := orUnsupported(metadata.CreateACLs{}, a.Error.restore()); !errors.Is(err, kerr.UnsupportedVersion) {
		t.Error(err)
	}
	_, err := decodeOperation(operationCall{Name: "DeleteACLs"})
	if err := orUnsupported(metadata.CreateACLs{}, overTheWire(t, err)); errors.Is(err, kerr.UnsupportedVersion) {
		t.Error("another operation is unknown:", err)
	}
	_, err = decodeOperation(operationCall{Name: "CreateRights"})
	if !strings.HasSuffix(err.Error(), unknownOperation("CreateRights")) {
		t.Error(err)
	}
}

func overTheWire(t *testing.T, err error) error {
	t.Helper()
	b, e := json.Marshal(controllerResponse{Error: newRemoteError(err)})
	if e != nil {
		t.Fatal(e)
	}
	var a controllerResponse
	if e := json.Unmarshal(b, &a); e != nil {
		t.Fatal(e)
	}
	return a.Error.restore()
}
