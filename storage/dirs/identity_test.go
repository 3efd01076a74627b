package dirs

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestIdentity_of_a_directory_is_what_a_Manager_finds(t *testing.T) {
	fs := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	if got, err := ReadIdentity(fs, "/data"); err != nil || got != (Identity{NodeID: -1}) {
		t.Errorf("a directory that isn't there says %+v, %v", got, err)
	}
	for _, id := range []string{"C", "=a+b/c==", "#my: clüster", `a\u\`, "a\nnode.id=9"} {
		want := Identity{ClusterID: id, NodeID: 3, DirectoryID: NewDirectoryID()}
		testkit.Check(t, WriteIdentity(fs, "/data", want))
		fs = fs.Crash(vfs.CrashOptions{})
		if got, err := ReadIdentity(fs, "/data"); err != nil || got != want {
			t.Errorf("%q: after a crash it says %+v, %v", id, got, err)
		}
	}
}

// Windows Notepad adds a byte order mark and CRLF line ends, or saves the file as UTF-16.
func TestIdentity_in_a_file_that_was_edited_by_hand(t *testing.T) {
	text := "version=1\r\ncluster.id=a\\=b\r\nnode.id: 3\r\n"
	utf16 := []byte{0xff, 0xfe}
	for _, c := range []byte(text) {
		utf16 = append(utf16, c, 0)
	}
	for _, b := range [][]byte{[]byte("\ufeff" + text), utf16} {
		fs := vfs.NewMem(vfs.MemOptions{})
		testkit.Check(t, vfs.ReplaceFile(fs, "/data", metaFile, b))
		if got, err := ReadIdentity(fs, "/data"); err != nil || got != (Identity{ClusterID: "a=b", NodeID: 3}) {
			t.Errorf("%q says %+v, %v", b, got, err)
		}
	}
}
