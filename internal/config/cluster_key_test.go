package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// A byte order mark is treated as part of the key, as in released versions, so that a cluster that uses one can be
// upgraded. A warning is logged.
func TestClusterKeyFile_warns_if_the_encoding_changes_the_key(t *testing.T) {
	const key = "0123456789abcdef-secret"
	utf16 := []byte{0xff, 0xfe}
	for _, c := range []byte(key) {
		utf16 = append(utf16, c, 0)
	}
	for _, c := range []struct {
		name, key string
		file      []byte
		note      bool
	}{
		{"plain", key, []byte(key), false},
		{"with a line's end", key, []byte(key + "\r\n"), false},
		{"with a mark", "\ufeff" + key, []byte("\ufeff" + key + "\r\n"), true},
		{"utf-16", string(utf16), utf16, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "key")
			testkit.Check(t, os.WriteFile(file, c.file, 0o600))
			got, err := New(Given{Own: map[string][]string{"join": {"127.0.0.1:7946"}, "cluster-key-file": {file}}})
			testkit.Check(t, err)
			if string(got.Cluster.Key) != c.key || (got.Cluster.KeyNote != "") != c.note {
				t.Errorf("got the key %q and the note %q, want %q and a note: %t",
					string(got.Cluster.Key), got.Cluster.KeyNote, c.key, c.note)
			}
		})
	}
}
