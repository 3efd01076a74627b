package dirs

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestIdentity_of_a_directory_is_what_a_Manager_finds(t *testing.T) {
	fs := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	got, err := ReadIdentity(fs, "/data")
	expect.RequireNoError(t, "reading the identity of a missing directory", err)
	expect.Equal(t, "identity of a missing directory", got, Identity{NodeID: -1})

	for _, id := range []string{"C", "=a+b/c==", "#my: clüster", `a\u\`, "a\nnode.id=9"} {
		want := Identity{ClusterID: id, NodeID: 3, DirectoryID: NewDirectoryID()}
		testkit.Check(t, WriteIdentity(fs, "/data", want))
		fs = fs.Crash(vfs.CrashOptions{})
		got, err := ReadIdentity(fs, "/data")
		expect.RequireNoError(t, fmt.Sprintf("reading the identity with the cluster ID %q", id), err)
		expect.Equal(t, "identity after a crash", got, want)
	}
}

// Windows Notepad adds a byte order mark and CRLF line ends, or saves the file as UTF-16.
func TestIdentity_is_read_from_a_file_that_was_edited_by_hand(t *testing.T) {
	text := "version=1\r\ncluster.id=a\\=b\r\nnode.id: 3\r\n"
	utf16 := []byte{0xff, 0xfe}
	for _, c := range []byte(text) {
		utf16 = append(utf16, c, 0)
	}
	for _, b := range [][]byte{[]byte("\ufeff" + text), utf16} {
		fs := vfs.NewMem(vfs.MemOptions{})
		testkit.Check(t, vfs.ReplaceFile(fs, "/data", metaFile, b))
		got, err := ReadIdentity(fs, "/data")
		expect.RequireNoError(t, fmt.Sprintf("reading %q", b), err)
		expect.Equal(t, fmt.Sprintf("identity in %q", b), got, Identity{ClusterID: "a=b", NodeID: 3})
	}
}
