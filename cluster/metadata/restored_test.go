package metadata_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func afterOperation(t *testing.T, img *metadata.Image, op metadata.Operation, nowMillis int64) *metadata.Image {
	t.Helper()
	env := metadatatest.Env()
	env.NowMillis = nowMillis
	img, _ = metadatatest.Apply(t, img, testkit.Must(op.Decide(img, env)).Records...)
	return img
}

func TestRecordBackupKeepsTheLatestTimeThatIsNotInTheFuture(t *testing.T) {
	img := metadatatest.Image(t, 1)
	for _, c := range []struct{ millis, now, want int64 }{{50, 100, 50}, {40, 100, 50}, {200, 100, 100}, {60, 70, 60}} {
		img = afterOperation(t, img, metadata.RecordBackup{Millis: c.millis}, c.now)
		got, ok := img.LastBackupMillis()
		after := fmt.Sprintf(" after recording %d at %d", c.millis, c.now)
		expect.RequireEqual(t, "a backup time is known"+after, ok, true)
		expect.RequireEqual(t, "last backup time"+after, got, c.want)
	}
}

func TestARestoredCACanBeReplacedOnce(t *testing.T) {
	share := func(img *metadata.Image, certificate string) *metadata.Image {
		return afterOperation(t, img, metadata.ShareAuthority{Certificate: certificate, SealedKey: "key"}, 1)
	}
	topic := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "omitted"}
	old := metadatatest.Image(t, 1, metadata.FormationRecord("old"),
		metadata.ConfigRecord{Resource: topic, Key: "retention.ms", Value: new("1")})
	old = afterOperation(t, share(old, "former"), metadata.RecordBackup{Millis: 1}, 1)
	var records []metadata.Record
	for _, record := range old.Records() {
		if setting, ok := record.(metadata.ConfigRecord); ok {
			records = append(records, setting.ForRestore(func(string) bool { return false })...)
		}
	}
	restored := metadatatest.Image(t, 1, records...)

	if millis, ok := restored.LastBackupMillis(); ok {
		t.Fatalf("last backup time after the restore: got %d, want none", millis)
	}
	expect.RequireEqual(t, "formation after the restore", restored.Formation(), "")
	expect.RequireEqual(t, "configs of the omitted topic", restored.Configs(topic), nil, cmpopts.EquateEmpty())

	for _, first := range []string{"former", "new"} {
		got, _ := share(share(restored, first), "second").Authority()
		expect.Equal(t, fmt.Sprintf("restored CA after brokers have shared %q and then another", first), got, first)
	}
	got, _ := share(old, "new").Authority()
	expect.Equal(t, "CA in use after a broker has shared another", got, "former")
}
