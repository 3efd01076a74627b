package inspect

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestReadMetadata_treats_preallocated_zeros_as_the_end(t *testing.T) {
	entry := metadata.EncodeRecords([]byte{entryNormal},
		[]metadata.Record{metadata.TopicRecord{Name: "a", ID: metadata.TopicID{1}}})
	log := batch.NewBuilder().Append(now, nil, entry).Build()
	fsys := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, fsys.MkdirAll("/m"))
	spit(t, fsys, "/m/"+storage.SegmentFileName(0, storage.FileLog), append(log, make([]byte, 64<<10-len(log))...))
	img, err := readMetadata(fsys, "/m", Limits{MaxBatchBytes: 1 << 20, MaxDecompressedBytes: 1 << 20})
	if err != nil || img.Topic("a") == nil {
		t.Errorf("reading the metadata: got error %v, want the topic a", err)
	}
}
