package dirs

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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
				t.Errorf("startup warns about the partition: got %t, want %t; the log:\n%s", warns, c.warns, &said)
			}
		})
	}
}

func TestOpenAs_reports_the_removed_directory_of_an_only_replica_as_damage(t *testing.T) {
	for name, c := range map[string]struct {
		inCluster bool
		how       Opening
		damaged   string
	}{
		"an only replica": {true, Opening{OnlyReplica: true}, "[0..2]"},
		"one of several":  {true, Opening{}, "[]"},
		"a new topic":     {true, Opening{OnlyReplica: true, New: true}, "[]"},
		"standalone":      {false, Opening{OnlyReplica: true}, "[]"},
	} {
		fs := vfs.NewMem(vfs.MemOptions{})
		m := openTwoDirs(t, fs)
		l := openIn(t, m, testConfig())
		fill(t, l, 3)
		l.SetHighWatermark(3)
		testkit.Check(t, m.Close())
		testkit.Check(t, fs.RemoveAll(l.Dir()))

		cfg := managerConfig(fs, "/a", "/b")
		cfg.Replicated = c.inCluster
		for start := range 2 {
			m = openTestManager(t, cfg)
			damaged := testkit.Must(m.OpenAs(testTP, l.TopicID(), testConfig(), c.how)).Integrity().Damaged()
			expect.Equal(t, fmt.Sprintf("%s: damaged offsets at start %d", name, start), fmt.Sprint(damaged), c.damaged)
			testkit.Check(t, m.Close())
		}
	}
}
