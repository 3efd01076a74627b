package adopt

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestRun_does_not_silently_leave_tiered_records_behind(t *testing.T) {
	tiered := map[string]map[string]string{"orders": {"remote.storage.enable": "true"}}
	for name, c := range map[string]struct {
		described                   map[string]map[string]string
		remoteMetadata, expired, ok bool
	}{
		"a tiered topic":                       {described: tiered},
		"unknown settings in a tiered cluster": {remoteMetadata: true},
		"unknown settings in another cluster":  {ok: true},
		"remote records that have expired":     {described: tiered, expired: true, ok: true},
		"an ordinary topic in a tiered cluster": {described: map[string]map[string]string{"orders": {}},
			remoteMetadata: true, ok: true},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{})
			k := newKafkaDir(t, fsys, "/kafka", 1)
			k.partition("orders", 0, 13)
			if c.remoteMetadata {
				k.partition(remoteMetadataTopic, 0, 1)
			}
			const dir = "/kafka/orders-0/"
			before := testkit.Must(readPartitionFiles(fsys, dir))
			for _, f := range before.files {
				if f.base == 0 {
					testkit.Check(t, fsys.RemoveAll(dir+f.name))
				}
			}
			local := before.bases[1]
			if c.expired {
				put(t, fsys, dir+leaderEpochFile, fmt.Appendf(nil, "0\n1\n3 %d\n", local))
			}
			k.stop(true)
			_, _, err := adoptAll(t, fsys, func(o *Options) { o.TopicSettings.Described = c.described })
			if c.ok {
				testkit.Check(t, err)
				return
			}
			missing := fmt.Sprintf("orders-0 offsets 0 to %d", local-1)
			if !errors.Is(err, errTiered) || !strings.Contains(err.Error(), missing+". Start Kafka") {
				t.Fatalf("got %v, want an error that names %s", err, missing)
			}
			_, out, err := adoptAll(t, fsys, func(o *Options) { o.TopicSettings.Described, o.AcceptLoss = c.described, true })
			if err != nil || !strings.Contains(out, missing) {
				t.Errorf("with the loss accepted: %v\n%s", err, out)
			}
		})
	}
}

func TestRecovery_warns_of_tiered_records_that_will_expire(t *testing.T) {
	for retention, warns := range map[string]bool{"-1": false, "1000": true, "": false} {
		value := &retention
		if retention == "" { // the default would expire them, so the topic gets unlimited retention
			value = nil
		}
		fsys := vfs.NewMem(vfs.MemOptions{})
		dir := survivor(t, fsys, 2, 9, 2)
		orders := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "orders"}
		img, _, err := testkit.Must(quorum.ReadImage(fsys, dir, 2)).Apply(30, []metadata.Record{
			metadata.ConfigRecord{Resource: orders, Key: metadata.RemoteStorageEnable, Value: new("true")},
			metadata.ConfigRecord{Resource: orders, Key: "retention.ms", Value: value},
			metadata.RemoteLogRecord{TopicID: topicID("orders"), Version: 1, End: 4,
				Added: []metadata.RemoteSegment{{End: 4, Bytes: 1, ObjectBytes: 2, MaxTimestamp: 1}}}})
		testkit.Check(t, errors.Join(err, fsys.RemoveAll(dir+"/"+quorum.MetadataTopic+"-0")))
		testkit.Check(t, quorum.SeedImage(fsys, dir, img, 2))
		_, out, err := adoptAll(t, fsys, func(o *Options) {
			o.From = []string{dir}
			o.TopicSettings.Described = map[string]map[string]string{"orders": {}} // it removes no config
		})
		if err != nil || strings.Contains(out, "when the broker starts: orders-0 offsets 0 to 3") != warns {
			t.Errorf("with retention.ms=%s: %v\n%s", retention, err, out)
		}
	}
}

// tieredSurvivor is like survivor, with the offsets below 20 in tiered storage.
func tieredSurvivor(t *testing.T, fsys vfs.FS, node int32, records int) string {
	t.Helper()
	dir := survivor(t, fsys, node, records, 2, 3)
	orders := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "orders"}
	img, _, err := testkit.Must(quorum.ReadImage(fsys, dir, node)).Apply(30, []metadata.Record{
		metadata.ConfigRecord{Resource: orders, Key: metadata.RemoteStorageEnable, Value: new("true")},
		metadata.RemoteLogRecord{TopicID: topicID("orders"), Version: 1, End: 20,
			Added: []metadata.RemoteSegment{{End: 20, Bytes: 1, ObjectBytes: 2, MaxTimestamp: 1}}}})
	testkit.Check(t, errors.Join(err, fsys.RemoveAll(dir+"/"+quorum.MetadataTopic+"-0")))
	testkit.Check(t, quorum.SeedImage(fsys, dir, img, 2, 3))
	return dir
}

func TestRecovery_keeps_or_names_the_local_copy_of_tiered_records(t *testing.T) {
	for records, want := range map[int]string{30: "orders-0: offsets 0 to 30", 25: "/broker-3 still has a copy"} {
		fsys := vfs.NewMem(vfs.MemOptions{})
		late, early := tieredSurvivor(t, fsys, 2, 30), tieredSurvivor(t, fsys, 3, records)
		for _, name := range []string{"00000000000000000000.log", "segment-manifest.tmp"} {
			testkit.Check(t, fsys.RemoveAll(late+"/orders-0/"+name))
		}
		for _, sources := range [][]string{{late, early}, {early, late}} {
			_, out, err := adoptAll(t, fsys.Clone(), from(sources...))
			if err != nil || !strings.Contains(out, want) || !strings.Contains(out, "kbroker tier check") {
				t.Errorf("from %v: %v, want %q in:\n%s", sources, err, want, out)
			}
		}
	}
}

func TestRecovery_rejects_configs_that_contradict_tiering(t *testing.T) {
	for want, configs := range map[string]map[string]string{
		"only supports topics with cleanup.policy=delete": {"cleanup.policy": "compact"},
		"cannot be changed in a recovery":                 {"cleanup.policy": "compact", "remote.storage.enable": "false"},
	} {
		orders := map[string]map[string]string{"orders": configs}
		for _, settings := range []TopicSettings{{Given: orders}, {Described: orders}} {
			fsys := vfs.NewMem(vfs.MemOptions{})
			dir := tieredSurvivor(t, fsys, 2, 30)
			_, _, err := adoptAll(t, fsys, func(o *Options) { o.From, o.TopicSettings = []string{dir}, settings })
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("with %v: %v, want %q", settings, err, want)
			}
		}
	}
}
