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
