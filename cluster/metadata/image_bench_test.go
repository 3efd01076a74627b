package metadata

import (
	"fmt"
	"testing"
)

// BenchmarkImage_with_10000_topics_and_notes measures changes and reads of a large image with a link.
func BenchmarkImage_with_10000_topics_and_notes(b *testing.B) {
	var records []Record
	for n := range 10_000 {
		name := fmt.Sprint("topic-", n)
		records = append(records, TopicRecord{name, testID(n)},
			PartitionRecord{testID(n), 0, PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1}},
			ConfigRecord{ConfigResource{ResourceTopic, name}, "retention.ms", new("1")},
			ConfigRecord{noteResource("prod", "group/"+name), noteKey, new(`{"orders":1}`)})
		records = append(records, formMirror.records(name)...)
	}
	img, _ := mustApply(b, &Image{}, records...)
	applying := func(batch ...Record) func() { return func() { mustApply(b, img, batch...) } }
	snapshot := img.EncodeSnapshot()
	for _, c := range []struct {
		name string
		run  func()
	}{
		{"apply_partition", applying(records[1])},
		{"apply_topic_config", applying(records[2])},
		{"apply_note", applying(records[3])},
		{"apply_mirror_state", applying(records[4:7]...)},
		{"MirrorState", func() { img.MirrorState("topic-7") }},
		{"MirrorTopic", func() { img.MirrorTopic("topic-7") }},
		{"MirrorTopics", func() { img.MirrorTopics("prod") }},
		{"LinkNotes", func() { img.LinkNotes("prod", "part/") }},
		{"DecodeSnapshot", func() { _, _ = DecodeSnapshot(snapshot) }},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				c.run()
			}
		})
	}
}
