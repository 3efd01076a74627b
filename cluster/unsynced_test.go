package cluster

import (
	"errors"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// When a broker registers, it says whether acknowledged records may be gone. That depends on how earlier processes
// ran and ended.
func TestUnsynced_REPL_12_a_startup_is_unclean_if_acknowledged_records_may_be_lost(t *testing.T) {
	type start struct {
		boot         string
		fsync, clean bool
		unclean      bool
	}
	for name, starts := range map[string][]start{
		"a new broker": {{"a", false, true, false}},
		"a kill of the process": {{"a", false, true, false}, {"a", false, false, false},
			{"a", false, false, false}},
		"power is cut": {{"a", false, true, false}, {"b", false, false, true}},
		"power is cut after a kill": {{"a", false, true, false}, {"a", false, false, false},
			{"b", false, false, true}, {"b", false, false, false}},
		"power is cut after a clean stop": {{"a", false, true, false}, {"b", false, true, false}},
		"fsync, a kill":                   {{"a", true, true, false}, {"a", true, false, false}},
		"fsync, power is cut":             {{"a", true, true, false}, {"b", true, false, false}},
		"no boot id, a kill":              {{"", false, true, false}, {"", false, false, true}},
		"no boot id, fsync":               {{"", true, true, false}, {"", true, false, false}},
		"an older version":                {{"a", false, false, true}, {"a", false, false, false}},
		"an older version, then fsync": {{"a", true, false, true}, {"b", true, false, true},
			{"c", true, false, false}},
		"os, a kill, fsync, power is cut": {{"a", false, true, false}, {"a", true, false, false},
			{"b", true, false, true}},
		"os, power is cut, fsync, power is cut": {{"a", false, true, false}, {"b", true, false, true},
			{"c", true, false, false}},
		"fsync, a kill, os, power is cut": {{"a", true, true, false}, {"a", false, false, false},
			{"b", false, false, true}},
		"os, a kill, fsync, a clean stop, a cut": {{"a", false, true, false}, {"a", true, false, false},
			{"a", true, true, false}, {"b", true, false, false}},
		"a boot id that is no line, which is never itself": {{"synced", false, true, false}, {"synced", false, false, true}},
	} {
		t.Run(name, func(t *testing.T) {
			files := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			testkit.Check(t, errors.Join(files.MkdirAll("/d"), files.SyncDir("/")))
			for i, s := range starts {
				unclean, err := updateUnsyncedFile(files, "/d", s.clean, s.fsync, s.boot)
				expect.ErrorIs(t, fmt.Sprint("startup ", i), err, nil)
				expect.Equal(t, fmt.Sprintf("whether startup %d is unclean", i), unclean, s.unclean)
				files = files.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced})
			}
		})
	}
}
