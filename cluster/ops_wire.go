package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// operationKind describes a type of operation that nodes send to the controller, and the type of its result.
type operationKind struct {
	// name identifies the operation on the wire, and must be the same in all versions. The operation's fields are
	// serialized under their Go names, so a renamed field must keep its old name in its JSON tag.
	name string
	// op is the operation's zero value.
	op metadata.Operation
	// result is the result's zero value, or nil if there is no result.
	result any
}

// operations lists all operations that can be sent. testdata/released has the JSON of each.
func operations() []operationKind {
	return []operationKind{
		{"CreateTopics", metadata.CreateTopics{}, []metadata.CreatedTopic(nil)},
		{"DeleteTopics", metadata.DeleteTopics{}, []metadata.DeletedTopic(nil)},
		{"CreatePartitions", metadata.CreatePartitions{}, []metadata.GrownTopic(nil)},
		{"AlterConfigs", metadata.AlterConfigs{}, []*metadata.APIError(nil)},
		{"ElectLeaders", metadata.ElectLeaders{}, []metadata.TopicElections(nil)},
		{"AlterReassignments", metadata.AlterReassignments{}, []metadata.TopicElections(nil)},
		{"UpdateFeatures", metadata.UpdateFeatures{}, nil},
		{"UnregisterBroker", metadata.UnregisterBroker{}, nil},
		{"allocateProducerIDs", metadata.AllocateProducerIDs{}, int64(0)},
		{"DirectoryFailed", metadata.DirectoryFailed{}, nil},
		{"RegisterBroker", metadata.RegisterBroker{}, metadata.BrokerRegistration{}},
		{"RegisterController", metadata.RegisterController{}, nil},
		{"AlterPartitions", metadata.AlterPartitions{}, []metadata.AlteredPartition(nil)},
		{"ChangeLosses", metadata.ChangeLosses{}, nil},
		{"ExplainOffline", metadata.ExplainOffline{}, []metadata.OfflineCause(nil)},
		{"ReportLogs", metadata.ReportLogs{}, metadata.ReportedLogs{}},
		{"CreateACLs", metadata.CreateACLs{}, []*metadata.APIError(nil)},
		{"DeleteACLs", metadata.DeleteACLs{}, []metadata.DeletedACLs(nil)},
		{"AlterClientQuotas", metadata.AlterClientQuotas{}, []*metadata.APIError(nil)},
		{"AlterScramCredentials", metadata.AlterScramCredentials{}, []metadata.ScramResult(nil)},
		{"CreateToken", metadata.CreateToken{}, metadata.Token{}},
		{"ChangeToken", metadata.ChangeToken{}, int64(0)},
		{"RemoveExpiredTokens", metadata.RemoveExpiredTokens{}, nil},
		{"SetLink", metadata.SetLink{}, nil},
		{"RemoveLink", metadata.RemoveLink{}, nil},
		{"SetLinkNotes", metadata.SetLinkNotes{}, nil},
		{"FollowTopics", metadata.FollowTopics{}, []*metadata.APIError(nil)},
		{"MoveFollowed", metadata.MoveFollowed{}, nil},
		{"ShareAuthority", metadata.ShareAuthority{}, nil},
		{"RaiseCoordinatorEpoch", metadata.RaiseCoordinatorEpoch{}, nil},
		{"RecordBackup", metadata.RecordBackup{}, nil},
		{"PinVoter", metadata.PinVoter{}, nil},
		{"MarkRebalanced", metadata.MarkRebalanced{}, nil},
		{"AnnounceTiering", metadata.AnnounceTiering{}, nil},
		{"SetRemoteStoreID", metadata.SetRemoteStoreID{}, nil},
		{"ClaimRemoteStore", metadata.ClaimRemoteStore{}, nil},
		{"AppendRemoteSegments", metadata.AppendRemoteSegments{}, nil},
		{"AdvanceRemoteLogStart", metadata.AdvanceRemoteLogStart{}, nil},
		{"SetTieringState", metadata.SetTieringState{}, nil},
		{"ChangeTombstones", metadata.ChangeTombstones{}, nil},
		{"HoldReplicas", metadata.HoldReplicas{}, nil},
		{"HandOverTieredPartition", metadata.HandOverTieredPartition{}, nil},
		{name: "CompleteTieredReassignment", op: metadata.CompleteTieredReassignment{}},
		{"AttachRemoteLogs", metadata.AttachRemoteLogs{}, nil},
	}
}

// kindOf returns an operation's kind.
func kindOf(op metadata.Operation) (operationKind, error) {
	for _, k := range operations() {
		if reflect.TypeOf(k.op) == reflect.TypeOf(op) {
			return k, nil
		}
	}
	return operationKind{}, fmt.Errorf("internal error: operation %T can't be forwarded to the controller", op)
}

func encodeOperation(ctx context.Context, op metadata.Operation) (operationCall, error) {
	k, err := kindOf(op)
	if err != nil {
		return operationCall{}, err
	}
	b, err := json.Marshal(op)
	if err != nil {
		return operationCall{}, err
	}
	c := operationCall{Name: k.name, Operation: b, TimeoutMillis: maxControllerWait.Milliseconds()}
	if deadline, ok := ctx.Deadline(); ok {
		c.TimeoutMillis = max(1, time.Until(deadline).Milliseconds())
	}
	return c, nil
}

func decodeOperation(c operationCall) (metadata.Operation, error) {
	for _, k := range operations() {
		if k.name != c.Name {
			continue
		}
		v := reflect.New(reflect.TypeOf(k.op))
		if err := json.Unmarshal(c.Operation, v.Interface()); err != nil {
			return nil, fmt.Errorf("%w: %s: %w", errBadCall, c.Name, err)
		}
		return v.Elem().Interface().(metadata.Operation), nil
	}
	return nil, fmt.Errorf("%w %q", errUnknownOperation, c.Name)
}

// orUnsupported returns UNSUPPORTED_VERSION if the controller doesn't know an operation. During an upgrade,
// the controller may be older than this node.
func orUnsupported(err error) error {
	if errors.Is(err, errUnknownOperation) {
		return metadata.NewAPIError(kerr.UnsupportedVersion, "The active controller runs an older version that does not support this operation.")
	}
	return err
}

// decodeResult decodes an operation's result into the type that its Decide method returns.
func decodeResult(op metadata.Operation, b json.RawMessage) (any, error) {
	k, err := kindOf(op)
	if err != nil || k.result == nil {
		return nil, err
	}
	v := reflect.New(reflect.TypeOf(k.result))
	if err := json.Unmarshal(b, v.Interface()); err != nil {
		return nil, fmt.Errorf("decoding the controller's response: %w", err)
	}
	return v.Elem().Interface(), nil
}
