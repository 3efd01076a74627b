package metadata_test

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func afterOperation(t *testing.T, img *metadata.Image, op metadata.Operation, nowMillis int64) *metadata.Image {
	env := metadatatest.Env()
	env.NowMillis = nowMillis
	img, _ = metadatatest.Apply(t, img, testkit.Must(op.Decide(img, env)).Records...)
	return img
}

func TestRecordBackupKeepsTheLatestTimeThatIsNotInTheFuture(t *testing.T) {
	img := metadatatest.Image(t, 1)
	for _, c := range []struct{ millis, now, want int64 }{{50, 100, 50}, {40, 100, 50}, {200, 100, 100}, {60, 70, 60}} {
		img = afterOperation(t, img, metadata.RecordBackup{Millis: c.millis}, c.now)
		if got, ok := img.LastBackupMillis(); !ok || got != c.want {
			t.Fatalf("%+v: got %d", c, got)
		}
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
	if _, ok := restored.LastBackupMillis(); ok || restored.Formation() != "" || len(restored.Configs(topic)) > 0 {
		t.Fatal("the restored metadata has the former cluster's backup time or formation, or an omitted topic's configs")
	}
	for first, want := range map[string]string{"former": "former", "new": "new"} {
		if got, _ := share(share(restored, first), "second").Authority(); got != want {
			t.Errorf("after a broker has shared %q, the CA is %q", first, got)
		}
	}
	if got, _ := share(old, "new").Authority(); got != "former" {
		t.Errorf("a CA that is in use was replaced by %q", got)
	}
}
