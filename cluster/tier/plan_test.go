package tier

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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

func TestRetainedStart_applies_retention_to_the_committed_records_of_both_tiers(t *testing.T) {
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
		"uncommitted bytes":           {func(s *snapshot) { s.config.RetentionBytes, s.highWatermark = 300, 39 }, 3},
		"a policy without delete":     {func(s *snapshot) { s.config.RetentionMillis, s.config.Delete = 0, false }, 3},
		"a newer segment comes first": {func(s *snapshot) {
			s.config.RetentionMillis, s.remote.Segments[0].MaxTimestamp = 10, sampleNow
		}, 3},
	} {
		s := sample()
		c.change(s)
		got, _ := s.retainedStart(sampleNow)
		expect.Equal(t, name+": log start offset", got, c.want)
	}
}

func TestNextCopy_chooses_a_closed_stable_segment_once_its_lag_is_over(t *testing.T) {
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
		"a timestamp in the future": {func(s *snapshot) {
			lag(2001, 101)(s)
			s.local[0].NewestMillis = sampleNow + 1
		}, true, true, true},
		"unlimited retention": {lag(-1, -1), true, true, true},
	} {
		s := sample()
		c.change(s)
		_, copies := s.nextCopy(sampleNow, false)
		_, urgent := s.nextCopy(sampleNow, true)
		_, bytes := s.copyLag(sampleNow)
		expect.Equal(t, name+": whether the segment is copied", copies, c.copies)
		expect.Equal(t, name+": whether the segment is copied urgently", urgent, c.urgent)
		expect.Equal(t, name+": whether its 100 bytes are the lag", bytes == 100, c.lag)
	}
}
