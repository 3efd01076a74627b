package adopt

import (
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// realMetadata copies a metadata log of Kafka 4.4.0 into a data directory. It has the topics orders (3 partitions),
// gone (deleted) and later, configs that were set and removed, a quota, and snapshots. keep selects the files.
func realMetadata(t *testing.T, fsys vfs.FS, dir string, keep func(name string) bool) {
	t.Helper()
	files, err := os.ReadDir("testdata/metadata")
	testkit.Check(t, err)
	for _, f := range files {
		if !keep(f.Name()) {
			continue
		}
		b, err := os.ReadFile("testdata/metadata/" + f.Name())
		testkit.Check(t, err)
		put(t, fsys, dir+"/__cluster_metadata-0/"+f.Name(), b)
	}
}

func TestMetadata_of_a_real_Kafka_is_the_same_from_every_snapshot_and_from_none(t *testing.T) {
	const log = "00000000000000000000.log"
	for _, newest := range []string{"", "00000000000000000049-0000000001.checkpoint",
		"00000000000000000092-0000000001.checkpoint", "00000000000000000176-0000000001.checkpoint"} {
		fsys := vfs.NewMem(vfs.MemOptions{})
		realMetadata(t, fsys, "/kafka", func(name string) bool { return name == log || name <= newest && name != log })
		m, err := readMetadata(fsys, "/kafka")
		if err != nil {
			t.Fatalf("reading the metadata with the snapshots up to %q: %v", newest, err)
		}
		var names []string
		for _, topic := range m.topics {
			names = append(names, topic.name)
			want := map[string]int{"orders": 3, "later": 1}[topic.name]
			if len(topic.partitions) != want {
				t.Errorf("%q: %s has %d partitions, want %d", newest, topic.name, len(topic.partitions), want)
			}
			for n, p := range topic.partitions {
				if p.leaderEpoch != 1 || p.leader != -1 || !slices.Equal(p.replicas, []int32{1}) || !p.hasCommittedRecords(1) {
					t.Errorf("%q: %s-%d is %+v", newest, topic.name, n, p)
				}
				if len(p.isr) != 0 || !slices.Equal(p.eligible, []int32{1}) {
					t.Errorf("%q: %s-%d: in sync %v, eligible %v", newest, topic.name, n, p.isr, p.eligible)
				}
			}
		}
		slices.Sort(names)
		if !slices.Equal(names, []string{"later", "orders"}) {
			t.Errorf("%q: topics %v", newest, names)
		}
		orders := m.configs[metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "orders"}]
		if !maps.Equal(orders, map[string]string{"retention.ms": "3600000", "max.message.bytes": "2000"}) {
			t.Errorf("%q: orders has %v", newest, orders)
		}
		if gone := m.configs[metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "gone"}]; len(gone) > 0 {
			t.Errorf("%q: the deleted topic has %v", newest, gone)
		}
		if d := m.configs[metadata.ConfigResource{Type: metadata.ResourceBroker}]; d["log.retention.ms"] != "7000000" {
			t.Errorf("%q: the cluster's defaults are %v", newest, d)
		}
		if len(m.quotas) != 1 || len(m.acls) != 0 {
			t.Errorf("%q: %d quotas, %d ACLs", newest, len(m.quotas), len(m.acls))
		}
	}
}

func TestMetadata_a_torn_end_is_ignored_and_a_missing_beginning_is_an_error(t *testing.T) {
	const log = "00000000000000000000.log"
	whole, err := os.ReadFile("testdata/metadata/" + log)
	testkit.Check(t, err)
	fsys := vfs.NewMem(vfs.MemOptions{})
	put(t, fsys, "/kafka/__cluster_metadata-0/"+log, whole[:len(whole)-5])
	if m, err := readMetadata(fsys, "/kafka"); err != nil || len(m.topics) != 2 {
		t.Errorf("torn: %v", err)
	}
	fsys = vfs.NewMem(vfs.MemOptions{})
	put(t, fsys, "/kafka/__cluster_metadata-0/00000000000000000050.log", whole)
	if _, err := readMetadata(fsys, "/kafka"); err == nil {
		t.Error("the metadata begin at 50 and there is no snapshot, yet they were read")
	}
}

func FuzzMetadataRecord(f *testing.F) {
	f.Add([]byte{1, 2, 0, 5, 'n', 'a', 'm', 'e', 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 0})
	f.Add([]byte{1, 5, 1, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 1, 0, 5, 2, 0, 0, 0, 1})
	f.Add([]byte{1, 3, 2})
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := decodeMetadataRecord(b)
		if err == nil && len(r.replicas)+len(r.isr) > len(b) {
			t.Errorf("%d bytes gave %d replicas", len(b), len(r.replicas))
		}
	})
}
