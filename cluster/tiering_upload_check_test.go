package cluster

import (
	"os"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

func TestTiering_a_segment_with_a_wrong_base_offset_is_not_uploaded(t *testing.T) {
	withTieredNode(t, nil, func(n *tieredNode) {
		n.write(2)
		l := n.p().OpenedLog()
		segment := testkit.Must(n.fs.Open(l.Dir()+"/"+storage.SegmentFileName(2, storage.FileLog), os.O_RDWR))
		testkit.Must(segment.WriteAt([]byte{0}, 7))
		testkit.Check(n.t, segment.Close())
		n.write(1)
		rounds(5)
		expect.Equal(n.t, "end of the remote log", n.remote().End, 2)
		if len(l.Integrity().Damaged()) == 0 {
			n.t.Error("damaged offsets: got none, want those of the changed batch")
		}
	})
}
