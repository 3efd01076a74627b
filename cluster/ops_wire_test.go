package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

func TestOperations_survive_the_way_to_another_node(t *testing.T) {
	seen := map[string]bool{}
	for _, k := range operations() {
		c, err := encodeOperation(context.Background(), k.op)
		if err != nil {
			t.Fatalf("encoding %T: %v", k.op, err)
		}
		if seen[c.Name] {
			t.Errorf("two operations are called %s", c.Name)
		}
		seen[c.Name] = true
		op, err := decodeOperation(c)
		expect.ErrorIs(t, "decoding "+c.Name, err, nil)
		expect.Equal(t, "decoded "+c.Name, op, k.op)
	}

	nobody, all := metadata.ElectLeaders{Topics: []metadata.PartitionsOf{}}, metadata.ElectLeaders{}
	for _, op := range []metadata.ElectLeaders{nobody, all} { // empty: no partition; nil means every partition
		c, err := encodeOperation(context.Background(), op)
		testkit.Check(t, err)
		got, err := decodeOperation(c)
		expect.RequireNoError(t, "decoding ElectLeaders", err)
		expect.Equal(t, "topics of the decoded ElectLeaders", got.(metadata.ElectLeaders).Topics, op.Topics)
	}

	_, err := decodeOperation(operationCall{Name: "FormatDisk"})
	expect.ErrorIs(t, "decoding an unknown operation", err, errBadCall)
	_, err = decodeOperation(operationCall{Name: "DeleteTopics", Operation: json.RawMessage("[")})
	expect.ErrorIs(t, "decoding a malformed operation", err, errBadCall)
}

func TestResults_survive_the_way_to_another_node(t *testing.T) {
	want := []*metadata.APIError{nil, metadata.NewAPIError(kerr.InvalidConfig, "no %s", "such thing"),
		{Kafka: kerr.PolicyViolation}}
	b, err := json.Marshal(want)
	testkit.Check(t, err)
	got, err := decodeResult(metadata.AlterConfigs{}, b)
	expect.RequireNoError(t, "decoding the result", err)
	expect.Equal[any](t, "decoded result", got, want)
}

func TestErrors_survive_the_way_to_another_node(t *testing.T) {
	for _, s := range sentinels() {
		err := s.err
		got := overTheWire(t, fmt.Errorf("that is why: %w", err))
		expect.ErrorIs(t, "received error "+s.name, got, err)
		expect.Equal(t, "text of the received error "+s.name, fmt.Sprint(got), "that is why: "+err.Error())
		if err != storage.ErrNoSpace && errors.Is(got, storage.ErrNoSpace) { //nolint:errorlint // the sentinel itself
			t.Errorf("received error %s: got one that wraps %v, want only %v", s.name, storage.ErrNoSpace, err)
		}
	}

	var rejection *metadata.APIError
	got := overTheWire(t, fmt.Errorf("row: %w", metadata.NewAPIError(kerr.InvalidPartitions, "there are %d", 3)))
	if !errors.As(got, &rejection) {
		t.Fatalf("received rejection: got %v, want an APIError", got)
	}
	if rejection.Kafka != kerr.InvalidPartitions {
		t.Errorf("Kafka error of the received rejection: got %v, want %v", rejection.Kafka, kerr.InvalidPartitions)
	}
	expect.Equal(t, "message of the received rejection", rejection.Message, "there are 3")

	expect.ErrorIs(t, "received Kafka error", overTheWire(t, fmt.Errorf("no: %w", kerr.NotController)), kerr.NotController)
	expect.ErrorIs(t, "response without an error", (*remoteError)(nil).restore(), nil)
}

// The text is that of released versions.
func TestAn_operation_that_an_older_controller_does_not_know_is_an_unsupported_version(t *testing.T) {
	var a controllerResponse
	testkit.Check(t, json.Unmarshal([]byte(`{"Error":{"Message":`+
		`"a request of another node can't be understood: operation \"CreateACLs\""}}`), &a))
	err := orUnsupported(a.Error.restore())
	expect.ErrorIs(t, "CreateACLs on an older controller", err, kerr.UnsupportedVersion)

	_, err = decodeOperation(operationCall{Name: "DeleteACLs"})
	if err := orUnsupported(overTheWire(t, err)); errors.Is(err, kerr.UnsupportedVersion) {
		t.Errorf("a malformed operation: got %v, want no UNSUPPORTED_VERSION", err)
	}

	_, err = decodeOperation(operationCall{Name: "CreateRights"})
	expect.ErrorIs(t, "an unknown operation", orUnsupported(overTheWire(t, err)), kerr.UnsupportedVersion)
	const want = `a request of another node can't be understood: operation "CreateRights"`
	if !strings.HasSuffix(fmt.Sprint(err), want) {
		t.Errorf("decoding an unknown operation: got %v, want an error that ends with %q", err, want)
	}
}

func overTheWire(t *testing.T, err error) error {
	t.Helper()
	b, e := json.Marshal(controllerResponse{Error: newRemoteError(err)})
	if e != nil {
		t.Fatalf("encoding the controller's response: %v", e)
	}
	var a controllerResponse
	if e := json.Unmarshal(b, &a); e != nil {
		t.Fatalf("decoding the controller's response: %v", e)
	}
	return a.Error.restore()
}
