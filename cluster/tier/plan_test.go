package tier

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
)

// sample has four segments of 10 offsets and 100 bytes, two remote and two local. Segment n is from time 1000*(n+1).
func sample() *snapshot {
	return &snapshot{
		config: storage.LogConfig{Delete: true, RetentionMillis: -1, RetentionBytes: -1,
			Tiering: storage.TieringConfig{Enabled: true, CopyLagBytes: -1}},
		remote: &metadata.RemoteLog{Enabled: true, Start: 3, End: 20, Bytes: 200, Segments: []metadata.RemoteSegment{
			{End: 10, Bytes: 100, MaxTimestamp: 1000, CopiedMillis: 4000},
			{Base: 10, End: 20, Bytes: 100, MaxTimestamp: -1, CopiedMillis: 2000}}},
		local: []storage.SegmentInfo{{Base: 20, End: 30, Bytes: 100, NewestMillis: 3000},
			{Base: 30, End: 40, Bytes: 100, NewestMillis: 4000, Active: true}},
		highWatermark: 40, lastStable: 40,
	}
}

const sampleNow = 5000

func TestRetainedStart(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*snapshot)
		want   int64
	}{
		"no limit":                    {func(*snapshot) {}, 3},
		"just too young":              {func(s *snapshot) { s.config.RetentionMillis = 4001 }, 3},
		"just old enough":             {func(s *snapshot) { s.config.RetentionMillis = 4000 }, 10},
		"without timestamps":          {func(s *snapshot) { s.config.RetentionMillis = 3000 }, 20},
		"records that aren't copied":  {func(s *snapshot) { s.config.RetentionMillis = 0 }, 40},
		"the largest time":            {func(s *snapshot) { s.config.RetentionMillis = 1<<63 - 1 }, 3}, // KAFKA-17995
		"the rest would be too small": {func(s *snapshot) { s.config.RetentionBytes = 301 }, 3},
		"the rest is large enough":    {func(s *snapshot) { s.config.RetentionBytes = 300 }, 10},
		"both tiers by size":          {func(s *snapshot) { s.config.RetentionBytes = 1 }, 30},
		"uncommitted records":         {func(s *snapshot) { s.config.RetentionMillis, s.highWatermark = 0, 39 }, 30},
		"a policy without delete":     {func(s *snapshot) { s.config.RetentionMillis, s.config.Delete = 0, false }, 3},
		"a newer segment comes first": {func(s *snapshot) {
			s.config.RetentionMillis, s.remote.Segments[0].MaxTimestamp = 10, sampleNow
		}, 3},
	} {
		s := sample()
		c.change(s)
		if got, _ := s.retainedStart(sampleNow); got != c.want {
			t.Errorf("%s: the log starts at %d, want %d", name, got, c.want)
		}
	}
}

func TestNextCopy(t *testing.T) {
	lag := func(millis, bytes int64) func(*snapshot) {
		return func(s *snapshot) { s.config.Tiering.CopyLagMillis, s.config.Tiering.CopyLagBytes = millis, bytes }
	}
	for name, c := range map[string]struct {
		change              func(*snapshot)
		copies, urgent, lag bool
	}{
		"closed":              {func(*snapshot) {}, true, true, true},
		"active":              {func(s *snapshot) { s.local = s.local[1:] }, false, false, false},
		"just stable":         {func(s *snapshot) { s.lastStable = 30 }, true, true, true},
		"an open transaction": {func(s *snapshot) { s.lastStable = 29 }, false, false, true},
		"disabled":            {func(s *snapshot) { s.config.Tiering.CopyDisabled = true }, false, false, false},
		"neither lag is over": {lag(2001, 101), false, true, false},
		"old enough":          {lag(2000, 101), true, true, true},
		"enough bytes follow": {lag(2001, 100), true, true, true},
		"bytes alone":         {lag(0, 101), true, true, true},
		"only a byte limit":   {lag(-1, 101), false, true, false},
		"unlimited retention": {lag(-1, -1), true, true, true},
	} {
		s := sample()
		c.change(s)
		_, copies := s.nextCopy(sampleNow, false)
		_, urgent := s.nextCopy(sampleNow, true)
		if _, bytes := s.copyLag(sampleNow); copies != c.copies || urgent != c.urgent || (bytes == 100) != c.lag {
			t.Errorf("%s: copies %v, if urgent %v, lag %d bytes", name, copies, urgent, bytes)
		}
	}
}

// listedSegment is the only segment of sampleImage, whose partition has leader epoch 5, version 3 and log start 10.
var listedSegment = metadata.RemoteSegment{Base: 10, End: 20, ObjectBytes: 9, LeaderEpoch: 4, Version: 2, Nonce: 1}

func sampleImage(t *testing.T) *metadata.Image {
	id := metadatatest.ID(1)
	return metadatatest.Image(t, 1, metadata.TopicRecord{Name: "t", ID: id},
		metadata.PartitionRecord{TopicID: id, PartitionInfo: metadata.PartitionInfo{LeaderEpoch: 5}},
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"},
			Key: metadata.RemoteStorageEnable, Value: new("true")},
		metadata.RemoteLogRecord{TopicID: id, Version: 3, Start: 10, End: 20, Added: []metadata.RemoteSegment{listedSegment}})
}

func TestClassify(t *testing.T) {
	type segment = metadata.RemoteSegment
	twin := listedSegment
	twin.Nonce++
	for name, c := range map[string]struct {
		topic   int
		segment metadata.RemoteSegment
		want    objectState
	}{
		"listed":                    {1, listedSegment, objectListed},
		"a failed attempt":          {1, twin, objectGarbage},
		"being uploaded":            {1, segment{Base: 20, End: 30, LeaderEpoch: 5, Version: 3}, objectPending},
		"of a former leader":        {1, segment{Base: 20, End: 30, LeaderEpoch: 4, Version: 3}, objectGarbage},
		"of an earlier version":     {1, segment{Base: 20, End: 30, LeaderEpoch: 5, Version: 2}, objectGarbage},
		"below the log start":       {1, segment{End: 10, LeaderEpoch: 5, Version: 3}, objectGarbage},
		"of a later version":        {1, segment{Base: 30, End: 40, LeaderEpoch: 4, Version: 4}, objectForeign},
		"of a later leader":         {1, segment{Base: 20, End: 30, LeaderEpoch: 6, Version: 2}, objectForeign},
		"of a topic that's deleted": {2, listedSegment, objectGarbage},
	} {
		if got := classify(sampleImage(t), metadata.RemoteKey{Topic: metadatatest.ID(c.topic), Segment: c.segment}); got !=
			c.want {
			t.Errorf("%s: state %d, want %d", name, got, c.want)
		}
	}
}

func TestCompare_deletes_only_this_clusters_garbage(t *testing.T) {
	now, img := time.Unix(1e9, 0), sampleImage(t)
	stored := func(s metadata.RemoteSegment) objectstore.Object {
		return objectstore.Object{Name: strings.TrimPrefix(s.Key("s", metadatatest.ID(1), 0), "s/"), Bytes: s.ObjectBytes}
	}
	old, foreign := stored(metadata.RemoteSegment{End: 10}), stored(metadata.RemoteSegment{Base: 20, End: 30, Version: 9})
	truncated := stored(listedSegment)
	truncated.Bytes--
	for name, c := range map[string]struct {
		objects []objectstore.Object
		garbage []string
		missing int
	}{
		"garbage":               {[]objectstore.Object{old, stored(listedSegment)}, []string{"s/" + old.Name}, 0},
		"beside another writer": {[]objectstore.Object{old, stored(listedSegment), foreign}, nil, 0},
		"truncated":             {[]objectstore.Object{truncated}, nil, 1},
		"other files": {[]objectstore.Object{{Name: "marker"}, {Name: "notes.txt"}, {Name: "a/unfinished-1"},
			{Name: "a/unfinished-2", Modified: now.Add(-time.Hour)}}, []string{"s/a/unfinished-1"}, 1},
	} {
		d := compare("s", c.objects, img, img, now)
		var garbage []string
		for _, o := range d.garbage {
			garbage = append(garbage, o.Name)
		}
		if !reflect.DeepEqual(garbage, c.garbage) || len(d.missing) != c.missing {
			t.Errorf("%s: %+v", name, d)
		}
	}
	// Retention and uploads go on during a listing.
	empty := metadatatest.Image(t, 1)
	if len(compare("s", nil, img, empty, now).missing)+len(compare("s", nil, empty, img, now).missing) > 0 {
		t.Error("a segment that wasn't listed all the time counts as missing")
	}
}

func TestMissingOffsets(t *testing.T) {
	startingAt := func(base int64) *metadata.RemoteLog {
		return &metadata.RemoteLog{Segments: []metadata.RemoteSegment{{Base: base}}}
	}
	for _, c := range []struct {
		name                              string
		remote                            *metadata.RemoteLog
		previousEnd, localStart, from, to int64
	}{
		{"the local log starts after the remote log", startingAt(0), 15, 55, 15, 55},
		{"the logs are adjacent", startingAt(0), 15, 15, 0, 0},
		{"the logs overlap", startingAt(0), 15, 5, 0, 0},
		{"the first upload", startingAt(55), 0, 55, 0, 0},
		{"retention has deleted the earlier objects", startingAt(55), 15, 55, 0, 0},
		{"tiering was disabled during the upload", nil, 15, 55, 0, 0},
	} {
		if from, to := missingOffsets(c.remote, c.previousEnd, c.localStart); from != c.from || to != c.to {
			t.Errorf("%s: got [%d, %d), want [%d, %d)", c.name, from, to, c.from, c.to)
		}
	}
}
