package dirs

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestOpenManager_warns_of_a_directory_that_is_gone(t *testing.T) {
	folder := "/" + testTP.String()
	for name, c := range map[string]struct {
		change func(vfs.FS) error
		warns  bool
	}{
		"removed":   {func(fs vfs.FS) error { return fs.RemoveAll("/a" + folder) }, true},
		"moved":     {func(fs vfs.FS) error { return fs.Rename("/a"+folder, "/b"+folder) }, false},
		"untouched": {func(vfs.FS) error { return nil }, false},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem(vfs.MemOptions{})
			m := openTwoDirs(t, fs)
			l := openIn(t, m, testConfig())
			fill(t, l, 3)
			l.SetHighWatermark(3)
			testkit.Check(t, m.Close())
			testkit.Check(t, c.change(fs))

			var said strings.Builder
			cfg := managerConfig(fs, "/a", "/b")
			cfg.Logger = slog.New(slog.NewTextHandler(&said, nil))
			testkit.Check(t, openTestManager(t, cfg).Close())
			if warns := strings.Contains(said.String(), "partitions=["+testTP.String()+"]"); warns != c.warns {
				t.Errorf("the log says: %s", &said)
			}
		})
	}
}
