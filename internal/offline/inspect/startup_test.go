package inspect

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestVerify_reports_that_corrupt_metadata_fails_startup(t *testing.T) {
	fsys, folder := dataDir(t), "/data/"+quorum.MetadataTopic+"-0"
	testkit.Check(t, fsys.MkdirAll(folder))
	var log []byte
	for offset := range int64(3) {
		log = append(log, batch.NewBuilder().SetBaseOffset(offset).SetLeaderEpoch(1).Append(1, nil, []byte{0}).Build()...)
	}
	log[len(log)/2] ^= 1
	spit(t, fsys, folder+"/00000000000000000000.log", log)
	_, found := verify(t, fsys, "/data")
	if text := lines(found); !strings.Contains(text, "startup would fail") || strings.Contains(text, "would truncate") {
		t.Errorf("findings: want that startup would fail and truncate nothing, got:\n%s", text)
	}
}
