package inspect

import (
	"os"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Clients and file systems can use any names. None may appear in the output as a terminal command, a new line or
// invalid text.
func TestDump_and_verify_escape_untrusted_text(t *testing.T) {
	const evil = "a\x1b[2J\n\u009b31m\u202e\x7fb"
	fsys := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, fsys.MkdirAll("/data/orders-0"))
	b := batch.NewBuilder()
	b.Append(now, []byte(evil), []byte(evil), batch.RecordHeader{Key: evil, Value: []byte(evil)})
	spit(t, fsys, "/data/orders-0/00000000000000000000.log", b.Build())
	spit(t, fsys, "/data/"+evil, nil)
	testkit.Check(t, fsys.MkdirAll("/data/"+evil+"-0"))
	_, found := verify(t, fsys, "/data")
	if shown := dump(t, fsys, "/data", DumpOptions{Records: true, JSON: true}); strings.ContainsAny(shown,
		"\x1b\u009b\u202e\x7f") {
		t.Errorf("JSON gives a terminal commands:\n%q", shown)
	}
	for name, shown := range map[string]string{"dump": dump(t, fsys, "/data", DumpOptions{Records: true}),
		"verify": lines(found)} {
		if !strings.Contains(shown, `a\x1b[2J\n\u009b31m\u202e\x7fb`) {
			t.Errorf("%s doesn't show it:\n%q", name, shown)
		}
		if strings.ContainsAny(shown, "\x1b\u009b\u202e\x7f") {
			t.Errorf("%s gives a terminal commands:\n%q", name, shown)
		}
	}
}

func TestVerify_knows_all_files_that_a_broker_writes(t *testing.T) {
	fsys := dataDir(t)
	for _, name := range []string{"unsynced", "kbroker-manifests", "cluster-formation", "bootstrap.checkpoint"} {
		f, err := fsys.Open("/data/"+name, os.O_RDWR|os.O_CREATE)
		testkit.Check(t, err)
		f.Close()
	}
	if _, found := verify(t, fsys, "/data"); len(found) > 0 {
		t.Errorf("want no findings, got:\n%s", lines(found))
	}
}
