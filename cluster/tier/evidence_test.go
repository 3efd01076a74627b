package tier

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

type segment = metadata.RemoteSegment

// The partition of sampleImage has leader epoch 5, version 4 and log start 10. An earlier version left a gap between
// its two segments.
var (
	listedSegment = segment{Base: 10, End: 20, ObjectBytes: 9, LeaderEpoch: 4, Version: 2, Nonce: 1}
	afterGap      = segment{Base: 30, End: 40, ObjectBytes: 9, LeaderEpoch: 4, Version: 3, Nonce: 1}
)

// sampleImage has the tiered topic 1. Topic 2 was tiered and is deleted, and topic 4 was never tiered.
func sampleImage(t *testing.T) *metadata.Image {
	tiered := func(name string) metadata.Record {
		return metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name},
			Key: metadata.RemoteStorageEnable, Value: new("true")}
	}
	id := metadatatest.ID(1)
	return metadatatest.Image(t, 1, slices.Concat(metadatatest.TopicRecords("gone", 2, 1),
		metadatatest.TopicRecords("local", 4, 1), []metadata.Record{
			metadata.RemoteStoreIDRecord("s"), metadata.TopicRecord{Name: "t", ID: id},
			metadata.PartitionRecord{TopicID: id, PartitionInfo: metadata.PartitionInfo{LeaderEpoch: 5}}, tiered("t"),
			metadata.RemoteLogRecord{TopicID: id, Version: 4, Start: 10, End: 40, Added: []segment{listedSegment, afterGap}},
			tiered("gone"), metadata.RemoveTopicRecord{ID: metadatatest.ID(2)}})...)
}

func TestClassify_calls_an_object_garbage_only_on_evidence_in_the_metadata(t *testing.T) {
	twin := listedSegment
	twin.Nonce++
	for name, c := range map[string]struct {
		topic     int
		partition int32
		segment   segment
		want      objectState
	}{
		"listed":                       {1, 0, listedSegment, objectListed},
		"a failed attempt":             {1, 0, twin, objectGarbage},
		"being uploaded":               {1, 0, segment{Base: 40, End: 50, LeaderEpoch: 5, Version: 4}, objectUndecided},
		"of a former leader":           {1, 0, segment{Base: 40, End: 50, LeaderEpoch: 4, Version: 4}, objectUndecided},
		"of an earlier version":        {1, 0, segment{Base: 30, End: 50, LeaderEpoch: 4, Version: 3}, objectGarbage},
		"in a gap":                     {1, 0, segment{Base: 20, End: 30, LeaderEpoch: 4, Version: 3}, objectUndecided},
		"from before it was disabled":  {1, 0, segment{Base: 20, End: 30, LeaderEpoch: 4, Version: 1}, objectGarbage},
		"below the log start":          {1, 0, segment{End: 10, LeaderEpoch: 5, Version: 4}, objectGarbage},
		"of a later version":           {1, 0, segment{Base: 40, End: 50, LeaderEpoch: 4, Version: 5}, objectUnexplained},
		"of a later leader":            {1, 0, segment{Base: 40, End: 50, LeaderEpoch: 6, Version: 4}, objectUnexplained},
		"of an unknown partition":      {1, 1, listedSegment, objectUnexplained},
		"of a deleted topic":           {2, 0, listedSegment, objectGarbage},
		"of an unknown topic":          {3, 0, listedSegment, objectUnexplained},
		"of a topic that isn't tiered": {4, 0, listedSegment, objectUnexplained},
	} {
		k := metadata.RemoteKey{Topic: metadatatest.ID(c.topic), Partition: c.partition, Segment: c.segment}
		expect.Equal(t, name+": state of the object", classify(sampleImage(t), k), c.want)
	}
}

func TestCompare_sorts_the_differences_between_a_listing_and_the_metadata(t *testing.T) {
	now, img := time.Unix(1e9, 0), sampleImage(t)
	stored := func(s segment) objectstore.Object {
		return objectstore.Object{Name: strings.TrimPrefix(s.Key("s", metadatatest.ID(1), 0), "s/"), Bytes: s.ObjectBytes}
	}
	truncated := stored(listedSegment)
	truncated.Bytes--
	type counts struct{ garbage, unexplained, missing, unfinished int }
	for name, c := range map[string]struct {
		objects []objectstore.Object
		want    counts
	}{
		"garbage": {[]objectstore.Object{stored(segment{End: 10}), stored(listedSegment)}, counts{garbage: 1}},
		"a copy": {[]objectstore.Object{stored(listedSegment), stored(segment{End: 9, Version: 9})},
			counts{unexplained: 1}},
		"truncated": {[]objectstore.Object{truncated}, counts{missing: 1}},
		"other files": {[]objectstore.Object{stored(listedSegment), {Name: "marker"}, {Name: ".DS_Store"},
			{Name: "a/unfinished-1"}, {Name: "a/unfinished-2", Modified: now.Add(-time.Hour)}}, counts{unfinished: 1}},
	} {
		listing := objectstore.SortByName(append(c.objects, stored(afterGap)))
		d := compare(map[string][]objectstore.Object{"": listing}, img, img, now)
		got := counts{len(d.garbage), len(d.unexplained), len(d.missing), len(d.unfinished)}
		expect.Equal(t, name+": objects of each kind", got, c.want)
	}

	// Retention and uploads go on during a listing.
	empty := metadatatest.Image(t, 1)
	expect.Equal(t, "missing segments among those removed during the listing", len(compare(nil, img, empty, now).missing),
		0)
	expect.Equal(t, "missing segments among those added during the listing", len(compare(nil, empty, img, now).missing), 0)
}

func TestKnowsClaim_accepts_only_the_claims_that_the_metadata_has_reached(t *testing.T) {
	own, other := strings.Repeat("a", tokenLength), strings.Repeat("b", tokenLength)
	d, _ := metadata.ClaimRemoteStore{Token: own + "-5"}.Decide(&metadata.Image{}, metadata.Env{})
	img := metadatatest.Image(t, 1, d.Records...)
	var known, foreign []string
	for _, name := range []string{own + "-4", own + "-5", own + "-6", other, ".DS_Store", "Thumbs.db", "._" + other,
		"unfinished-123", other + "-copy"} {
		if _, _, ok := parseClaim(name); ok && knowsClaim(img, name) {
			known = append(known, name)
		} else if ok {
			foreign = append(foreign, name)
		}
	}
	expect.Equal(t, "own claims", known, []string{own + "-4", own + "-5"})
	expect.Equal(t, "foreign claims", foreign, []string{own + "-6", other})
}

func TestAdoption_spares_what_the_former_cluster_uploaded_after_the_restore(t *testing.T) {
	for name, topic := range map[string]int{"expired offsets": 1, "a deleted topic": 2} {
		for end, want := range map[int64]bool{5: true, 8: false} {
			k := metadata.RemoteKey{Topic: metadatatest.ID(topic), Segment: segment{End: end, Origin: "former"}}
			what := fmt.Sprintf("%s: whether the object that ends at %d counts as deleted", name, end)
			startsLater := adoption{originDir(k): {{Start: k.Segment.End, End: 100}}}
			expect.Equal(t, what+" if the restored log starts after it", startsLater.deleted(sampleImage(t), k), false)
			endsAt5 := adoption{originDir(k): {{End: 5}}}
			expect.Equal(t, what+" if the restored log ends at 5", endsAt5.deleted(sampleImage(t), k), want)
		}
	}
}
