package kafka

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestInternalRecords_older_versions_have_their_own_fields(t *testing.T) {
	key := kmsg.OffsetCommitKey{Version: 1, Group: "g", Topic: "t", Partition: 2}
	value := kmsg.OffsetCommitValue{Version: 1, Offset: 3, CommitTimestamp: 4, ExpireTimestamp: 5}
	var out bytes.Buffer
	err := internalRecords("OffsetsMessageFormatter").write(&out, &kgo.Record{Key: key.AppendTo(nil),
		Value: value.AppendTo(nil)})
	if want := `{"key":{"type":1,"data":{"group":"g","topic":"t","partition":2}},"value":{"version":1,"data":{"offset":3,` +
		`"metadata":"","commitTimestamp":4,"expireTimestamp":5}}}`; err != nil || out.String() != want {
		t.Errorf("%s, %v", out.String(), err)
	}
}

func FuzzInternalRecords_are_JSON_or_nothing(f *testing.F) {
	group := kmsg.GroupMetadataValue{Version: 4, Members: make([]kmsg.GroupMetadataValueMember, 2)}
	transaction := kmsg.TxnMetadataValue{Version: 1, Topics: make([]kmsg.TxnMetadataValueTopic, 1)}
	f.Add([]byte{0, 2, 0, 1, 'g'}, group.AppendTo(nil))
	f.Add([]byte{0, 0, 0, 1, 't'}, transaction.AppendTo(nil))
	f.Add([]byte{0, 15, 0, 1, 's'}, []byte{0, 0, 1, 1, 1, 1, 0, 0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, key, value []byte) {
		for _, name := range []string{"Offsets", "GroupMetadata", "TransactionLog", "ShareGroup", "ShareGroupState"} {
			var out bytes.Buffer
			err := internalRecords(name+"MessageFormatter").write(&out, &kgo.Record{Key: key, Value: value})
			if out.Len() > 0 && (err != nil || !json.Valid(out.Bytes())) {
				t.Errorf("%s: %q, %v", name, out.String(), err)
			}
		}
	})
}
