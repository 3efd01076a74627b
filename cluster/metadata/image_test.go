package metadata

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func testID(n int) TopicID { return TopicID{0: 1, 7: byte(n * 31), 14: byte(n >> 8), 15: byte(n)} }

func mustApply(t testing.TB, img *Image, records ...Record) (*Image, Delta) {
	t.Helper()
	next, d, err := img.Apply(img.Index+1, records)
	testkit.Check(t, err)
	return next, d
}

func topicRecords(name string, n, partitions int) []Record {
	records := []Record{TopicRecord{Name: name, ID: testID(n)}}
	for p := range partitions {
		records = append(records,
			PartitionRecord{TopicID: testID(n), Partition: int32(p),
				PartitionInfo: PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1}})
	}
	return records
}

func TestImageApplyReturnsANewImageAndItsDelta(t *testing.T) {
	t.Run("leaves the image it starts from as it is", func(t *testing.T) {
		before, _ := mustApply(t, &Image{}, topicRecords("a", 1, 2)...)
		value := "1"
		after, d := mustApply(t, before,
			RemoveTopicRecord{testID(1)},
			TopicRecord{Name: "a", ID: testID(2)},
			ConfigRecord{Resource: ConfigResource{ResourceTopic, "a"}, Key: "k", Value: &value})

		old := before.Topic("a")
		if old == nil {
			t.Fatal("topic a in the old image: got nil, want the topic")
		}
		expect.Equal(t, "topic ID in the old image", old.ID, testID(1))
		expect.Equal(t, "partitions of the topic in the old image", len(old.Partitions), 2)
		expect.Equal(t, "NumPartitions of the old image", before.NumPartitions(), 2)
		expect.Equal(t, "configs in the old image", before.Configs(ConfigResource{ResourceTopic, "a"}), nil)

		expect.Equal(t, "topic ID in the new image", after.Topic("a").ID, testID(2))
		expect.Equal(t, "partitions of the topic in the new image", len(after.Topic("a").Partitions), 0)
		expect.Equal(t, "topic of the old ID in the new image", after.TopicByID(testID(1)), nil)
		expect.Equal(t, "NumPartitions of the new image", after.NumPartitions(), 0)

		expect.RequireEqual(t, "deleted topics in the delta", len(d.DeletedTopics), 1)
		expect.Equal(t, "ID of the deleted topic", d.DeletedTopics[0].ID, testID(1))
		expect.Equal(t, "created topics in the delta", len(d.CreatedTopics), 1)
		expect.Equal(t, "config resources in the delta", d.Configs, []ConfigResource{{ResourceTopic, "a"}})
	})
	t.Run("META_14 settings made and lost in one batch don't come back", func(t *testing.T) {
		resource, old, young := ConfigResource{ResourceTopic, "a"}, "1", "2"
		before, _ := mustApply(t, &Image{}, append(topicRecords("a", 1, 1), ConfigRecord{resource, "old", &old})...)
		img, d := mustApply(t, before, ConfigRecord{resource, "new", &old}, RemoveTopicRecord{testID(1)},
			TopicRecord{Name: "a", ID: testID(2)}, ConfigRecord{resource, "k", &young})
		expect.Equal(t, "configs in the new image", img.Configs(resource), map[string]string{"k": "2"})
		expect.Equal(t, "config resources in the delta", d.Configs, []ConfigResource{resource})
		expect.Equal(t, "configs in the old image", before.Configs(resource), map[string]string{"old": "1"})
	})
	t.Run("META_14 a topic made again has another id and none of the old one's settings", func(t *testing.T) {
		value := "1"
		img, _ := mustApply(t, &Image{}, topicRecords("a", 1, 1)...)
		img, _ = mustApply(t, img, ConfigRecord{Resource: ConfigResource{ResourceTopic, "a"}, Key: "k", Value: &value})
		img, _ = mustApply(t, img, RemoveTopicRecord{testID(1)})
		img, _ = mustApply(t, img, topicRecords("a", 2, 1)...)
		expect.Equal(t, "topic of the old ID", img.TopicByID(testID(1)), nil)
		expect.Equal(t, "topic ID", img.Topic("a").ID, testID(2))
		expect.Equal(t, "configs", img.Configs(ConfigResource{ResourceTopic, "a"}), nil, cmpopts.EquateEmpty())
	})
	t.Run("tells partitions that are new from those that changed", func(t *testing.T) {
		img, d := mustApply(t, &Image{}, topicRecords("a", 1, 2)...)
		expect.RequireEqual(t, "partitions in the first delta", len(d.Partitions), 2)
		expect.Equal(t, "Old of a new topic's partition", d.Partitions[0].Old, nil)

		_, d = mustApply(t, img,
			PartitionRecord{TopicID: testID(1), Partition: 1,
				PartitionInfo: PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1, LeaderEpoch: 1}},
			PartitionRecord{TopicID: testID(1), Partition: 2,
				PartitionInfo: PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1}})
		expect.RequireEqual(t, "partitions in the second delta", len(d.Partitions), 2)
		expect.Equal(t, "Old of the changed partition", d.Partitions[0].Old, img.Partition("a", 1))
		expect.Equal(t, "new leader epoch of the changed partition", d.Partitions[0].New.LeaderEpoch, 1)
		expect.Equal(t, "Old of the added partition", d.Partitions[1].Old, nil)
		expect.Equal(t, "created topics in the second delta", len(d.CreatedTopics), 0)
	})
	t.Run("finds names that collide", func(t *testing.T) {
		img, _ := mustApply(t, &Image{}, append(topicRecords("a.b", 1, 1), topicRecords("a_b", 2, 1)...)...)
		for name, want := range map[string]string{"a.b": "a_b", "a_b": "a.b", "ab": "", "a.c": ""} {
			expect.Equal(t, "topic that collides with "+name, img.collidingTopic(name), want)
		}
		img, _ = mustApply(t, img, RemoveTopicRecord{testID(2)})
		expect.Equal(t, "topic that collides with a.b after the deletion", img.collidingTopic("a.b"), "")
	})
}

func TestImageApplyRejectsInconsistentRecords(t *testing.T) {
	base, _ := mustApply(t, &Image{}, append(topicRecords("a", 1, 2), ClusterRecord{"c"}, ProducerIDsRecord{1000},
		PartitionRecord{TopicID: testID(1), Partition: 0, PartitionInfo: PartitionInfo{LeaderEpoch: 3}})...)
	for name, r := range map[string]Record{
		"a second topic of a name": TopicRecord{Name: "a", ID: testID(2)},
		"a second topic of an id":  TopicRecord{Name: "b", ID: testID(1)},
		"a topic without an id":    TopicRecord{Name: "b"},
		"a partition of no topic":  PartitionRecord{TopicID: testID(9)},
		"a gap between partitions": PartitionRecord{TopicID: testID(1), Partition: 3},
		"a negative partition":     PartitionRecord{TopicID: testID(1), Partition: -1},
		"META_10 a leader epoch that goes back": PartitionRecord{TopicID: testID(1), Partition: 0,
			PartitionInfo: PartitionInfo{LeaderEpoch: 2}},
		"the deletion of no topic":                 RemoveTopicRecord{testID(9)},
		"another cluster":                          ClusterRecord{"d"},
		"IDEM_02 producer ids that were given out": ProducerIDsRecord{999},
		"nothing": nil,
	} {
		t.Run(name, func(t *testing.T) {
			if _, _, err := base.Apply(2, []Record{r}); err == nil {
				t.Fatalf("applying %T%+v: got no error, want one", r, r)
			}
		})
	}
}

func genInfo(t *rapid.T) PartitionInfo {
	ints := rapid.SliceOfN(rapid.Int32(), 1, 4)
	return PartitionInfo{Replicas: ints.Draw(t, "replicas"), ISR: ints.Draw(t, "isr"),
		Leader:      rapid.Int32().Draw(t, "leader"),
		LeaderEpoch: rapid.Int32().Draw(t, "epoch"), PartitionEpoch: rapid.Int32().Draw(t, "pepoch")}
}

func genRecord(t *rapid.T) Record {
	id := [16]byte(rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, "id"))
	text := rapid.String()
	optional := rapid.Ptr(text, true)
	switch rapid.IntRange(0, 8).Draw(t, "kind") {
	case 0:
		return ClusterRecord{text.Draw(t, "cluster")}
	case 1:
		return TopicRecord{Name: text.Draw(t, "name"), ID: id}
	case 2:
		return PartitionRecord{TopicID: id, Partition: rapid.Int32().Draw(t, "partition"), PartitionInfo: genInfo(t)}
	case 3:
		return RemoveTopicRecord{id}
	case 4:
		return ConfigRecord{Resource: ConfigResource{rapid.Int8().Draw(t, "type"), text.Draw(t, "resource")},
			Key: text.Draw(t, "key"), Value: optional.Draw(t, "value")}
	case 5:
		return ProducerIDsRecord{rapid.Int64Min(0).Draw(t, "next")}
	case 6:
		b := BrokerInfo{ID: rapid.Int32().Draw(t, "broker"), Epoch: rapid.Int64().Draw(t, "bepoch"),
			Rack: optional.Draw(t, "rack"), Fenced: rapid.Bool().Draw(t, "fenced")}
		for range rapid.IntRange(0, 3).Draw(t, "endpoints") {
			b.Endpoints = append(b.Endpoints,
				Endpoint{text.Draw(t, "listener"), text.Draw(t, "host"), rapid.Int32().Draw(t, "port")})
		}
		if rapid.Bool().Draw(t, "in a cluster") {
			b.Internal, b.Directory, b.Draining = text.Draw(t, "internal"), id, rapid.Bool().Draw(t, "draining")
		}
		for n := range rapid.IntRange(0, 2).Draw(t, "directories") {
			b.LogDirs = append(b.LogDirs, DirectoryID{byte(n), 15: 1})
		}
		return BrokerRecord{b}
	case 7:
		return RemoveBrokerRecord{rapid.Int32().Draw(t, "broker")}
	default:
		return FeatureRecord{Name: text.Draw(t, "feature"), Level: rapid.Int16().Draw(t, "level")}
	}
}

func TestRecordsSurviveEncoding(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var records []Record
		for range rapid.IntRange(0, 5).Draw(t, "n") {
			records = append(records, genRecord(t))
		}
		encoded := EncodeRecords(nil, records)
		decoded, err := DecodeRecords(encoded)
		expect.RequireNoError(t, "decoding the records", err)
		expect.RequireEqual(t, "records after a round trip", decoded, records)

		// Truncated or extended input must give an error or fewer records, never a panic or other records.
		cut := rapid.IntRange(0, len(encoded)).Draw(t, "cut")
		shorter, err := DecodeRecords(encoded[:cut])
		truncated := cut < len(encoded) && len(records) > 0
		if truncated && err == nil && len(shorter) >= len(records) {
			t.Fatalf("decoding %d of %d bytes: got %d records, want an error or fewer than %d", cut, len(encoded), len(shorter),
				len(records))
		}
	})
}

func FuzzDecodeRecords(f *testing.F) {
	f.Add(EncodeRecords(nil, topicRecords("a", 1, 3)))
	f.Add([]byte{recordsVersion, byte(kindBroker), 5, 1, 1, 0, 0, 255, 255})
	f.Fuzz(func(t *testing.T, b []byte) {
		records, err := DecodeRecords(b)
		if err == nil {
			again, err := DecodeRecords(EncodeRecords(nil, records))
			expect.RequireNoError(t, "decoding the records after encoding them again", err)
			expect.RequireEqual(t, "records after a round trip", again, records)
			(&Image{}).Apply(1, records)
		}
		DecodeSnapshot(b)
	})
}

// sampleImage returns an image with every kind of content.
func sampleImage(t testing.TB) *Image {
	v := "1"
	rack := "r"
	img, _ := mustApply(t, &Image{Index: 41}, append(append(topicRecords("a.b", 1, 3), topicRecords("c", 2, 1)...),
		ClusterRecord{"id"}, ProducerIDsRecord{3000}, FeatureRecord{"metadata.version", 33},
		ConfigRecord{Resource: ConfigResource{ResourceTopic, "c"}, Key: "k", Value: &v},
		ConfigRecord{Resource: ConfigResource{ResourceBroker, ""}, Key: "l", Value: &v},
		BrokerRecord{BrokerInfo{ID: 1, Epoch: 7, Rack: &rack, Endpoints: []Endpoint{{"PLAINTEXT", "h", 9092}}}})...)
	return img
}

func TestSnapshotHoldsTheWholeImageAndDetectsCorruption(t *testing.T) {
	img := sampleImage(t)
	encoded := img.EncodeSnapshot()
	t.Run("holds the whole image", func(t *testing.T) {
		again, err := DecodeSnapshot(encoded)
		testkit.Check(t, err)
		expect.Equal(t, "snapshot of the decoded image", again.EncodeSnapshot(), encoded)
		expect.Equal(t, "index", again.Index, img.Index)
		expect.Equal(t, "full delta", again.FullDelta(), img.FullDelta())

		// These are derived while decoding.
		expect.Equal(t, "topic that collides with a_b", again.collidingTopic("a_b"), "a.b")
		expect.Equal(t, "NumPartitions", again.NumPartitions(), 4)
	})
	t.Run("is rejected with any byte changed or when truncated", func(t *testing.T) {
		for i := range encoded {
			bad := bytes.Clone(encoded)
			bad[i] ^= 1
			if _, err := DecodeSnapshot(bad); err == nil {
				t.Fatalf("decoding with byte %d changed: got no error, want one", i)
			}
			if _, err := DecodeSnapshot(encoded[:i]); err == nil {
				t.Fatalf("decoding only the first %d bytes: got no error, want one", i)
			}
		}
	})
}

// The cost of creating one topic must not grow with the number of topics.
func TestManyTopicsStayCheap(t *testing.T) {
	const topics, some = 5000, 500
	img := &Image{}
	var took [topics / some]uint64 // bytes allocated for each batch of new topics
	for n := range topics {
		var before, after runtime.MemStats
		if n%some == 0 {
			runtime.ReadMemStats(&before)
			took[n/some] = before.TotalAlloc
		}
		img, _ = mustApply(t, img, topicRecords(fmt.Sprintf("topic.%d", n), n, 3)...)
		if n%some == some-1 {
			runtime.ReadMemStats(&after)
			took[n/some] = after.TotalAlloc - took[n/some]
		}
	}

	// A factor of 3 is usual; copying whole maps would make it about 20.
	first, last := took[0], took[len(took)-1]
	t.Logf("the first %d topics took %d bytes, the last %d", some, first, last)
	if last > 8*first {
		t.Fatalf("bytes allocated for the last %d topics: got %d, want at most 8 times the first ones' %d", some, last, first)
	}
	expect.Equal(t, "NumTopics", img.NumTopics(), topics)
	expect.Equal(t, "topic names", len(img.TopicNames()), topics)
	expect.Equal(t, "NumPartitions", img.NumPartitions(), 3*topics)
}

func BenchmarkCreateTopicAmong10000(b *testing.B) {
	img := &Image{}
	for n := range 10_000 {
		img, _ = mustApply(b, img, topicRecords(fmt.Sprintf("topic.%d", n), n, 3)...)
	}
	records := topicRecords("another", 20_000, 3)
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := img.Apply(1, records); err != nil {
			b.Fatal(err)
		}
	}
}
