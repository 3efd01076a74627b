package schema

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestRead_rejects_later_versions_and_truncated_values(t *testing.T) {
	for name, c := range map[string]struct {
		latest int16
		encode func(version int16) []byte
		read   func([]byte) error
	}{
		"offset": {4, func(v int16) []byte { return (&kmsg.OffsetCommitValue{Version: v}).AppendTo(nil) },
			func(b []byte) error { _, err := ReadOffsetCommit(b); return err }},
		"group": {4, func(v int16) []byte { return (&kmsg.GroupMetadataValue{Version: v}).AppendTo(nil) },
			func(b []byte) error { _, err := ReadGroupMetadata(b); return err }},
		"transaction": {1, func(v int16) []byte { return (&kmsg.TxnMetadataValue{Version: v}).AppendTo(nil) },
			func(b []byte) error { _, err := ReadTxnMetadata(b); return err }},
	} {
		for version := range c.latest + 1 {
			if err := c.read(c.encode(version)); err != nil {
				t.Errorf("%s, version %d: %v", name, version, err)
			}
		}
		for _, bad := range [][]byte{c.encode(c.latest + 1), c.encode(-1), c.encode(0)[:5], {0}} {
			if err := c.read(bad); !errors.Is(err, ErrMalformed) {
				t.Errorf("%s, value %x: error %v", name, bad, err)
			}
		}
	}
}

func TestReadKeys_tell_other_kinds_from_malformed_keys(t *testing.T) {
	offset := (&kmsg.OffsetCommitKey{Version: KindOffsetCommit, Group: "g", Topic: "t", Partition: 3}).AppendTo(nil)
	group := (&kmsg.GroupMetadataKey{Version: KindGroupMetadata, Group: "g"}).AppendTo(nil)
	if k, ok, err := ReadOffsetCommitKey(offset); !ok || err != nil || k.Topic != "t" || k.Partition != 3 {
		t.Errorf("an offset's key: %+v, %v, %v", k, ok, err)
	}
	if _, ok, err := ReadOffsetCommitKey(group); ok || err != nil {
		t.Errorf("a group's key: %v, %v", ok, err)
	}
	if _, ok, err := ReadTxnMetadataKey(group); ok || err != nil {
		t.Errorf("an unknown kind: %v, %v", ok, err)
	}
	for _, key := range [][]byte{offset, group} {
		if name, err := GroupOf(key); name != "g" || err != nil {
			t.Errorf("the group of %x: %q, %v", key, name, err)
		}
	}
	for _, bad := range [][]byte{offset[:4], {0}} {
		_, ok, err := ReadOffsetCommitKey(bad)
		if _, groupErr := GroupOf(bad); ok || !errors.Is(err, ErrMalformed) || !errors.Is(groupErr, ErrMalformed) {
			t.Errorf("key %x: %v, %v, %v", bad, ok, err, groupErr)
		}
	}
}
