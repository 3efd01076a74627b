package console

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestNeedle_MatchesBytesOnlyForWholeHexPairs(t *testing.T) {
	for text, want := range map[string]bool{"0x00ff": true, "0x00 FF": true, "0x": false, "0x00f": false,
		"0x00zz": false} {
		if got := newSearchTerm(text).in([]byte{1, 0, 0xff}); got != want {
			t.Errorf("%s matches: %t", text, got)
		}
	}
}

func TestShow_TruncatesOnlyBeyondTheLimitAndBetweenCharacters(t *testing.T) {
	for raw, want := range map[string]string{
		"abcd": "text abcd false", "abcde": "text abcd true", "abcé": "text abc true", "\x00\x01": "hex 0001 false",
		"\x00\x01\x02": "hex 0001 true", "a b\t": "text a b\t false", "\x7f": "hex 7f false", "[]": "json [] false",
	} {
		d := content{raw: []byte(raw)}.render().show(4, nil)
		if got := fmt.Sprint(d.Form, " ", d.Text, " ", d.Cut); got != want {
			t.Errorf("%q is shown as %q, want %q", raw, got, want)
		}
	}
	for text, want := range map[string]bool{"": false, "[": false, "{": true, "[{": true, `["`: true, "[1": false} {
		if looksLikeJSON([]byte(text)) != want {
			t.Errorf("%q looks like JSON: %t", text, !want)
		}
	}
}

func TestEachRecord_StaysWithinItsRange(t *testing.T) {
	var p kmsg.FetchResponseTopicPartition
	for _, base := range []int64{0, 2, 6} { // offsets 4 and 5 were compacted away
		p.RecordBatches = append(p.RecordBatches,
			batch.NewBuilder().SetBaseOffset(base).Append(1, nil, nil).Append(1, nil, nil).Build()...)
	}
	for s, want := range map[span]string{{1, 3}: "[1 2] 4", {0, 2}: "[0 1] 2", {3, 6}: "[3] 8", {3, 99}: "[3 6 7] 8"} {
		var offsets []int64
		next, err := eachRecord(partitionID{}, &p, s, true, func(r *record) error {
			offsets = append(offsets, r.offset)
			return nil
		})
		if got := fmt.Sprint(offsets, " ", next); got != want || err != nil {
			t.Errorf("%v: got the offsets and the next one %s, %v; want %s", s, got, err, want)
		}
	}
}

func TestMerge_OrdersEqualTimesByPartitionAndFillsThePage(t *testing.T) {
	l := &logs{records: make([][]record, 2)}
	for n := range l.records {
		for offset := range int64(20) {
			l.records[n] = append(l.records[n], record{partitionID: partitionID{Partition: int32(n)}, offset: offset,
				millis: offset})
		}
	}
	for backward, want := range map[bool]string{false: "0/0 1/0 0/1", true: "1/19 0/19 1/18"} {
		m := merge{pick: everyNth(1), backward: backward, limit: 30}
		rows := l.pages(t, m, []span{{0, 20}, {0, 20}}, time.Now().Add(time.Hour), 1)
		var got []string
		for _, row := range rows[:3] {
			got = append(got, fmt.Sprint(row.Partition, "/", row.Offset))
		}
		if strings.Join(got, " ") != want || len(rows) != m.limit {
			t.Errorf("backward %t: %d rows start with %v", backward, len(rows), got)
		}
		if late := l.pages(t, m, []span{{0, 20}, {0, 20}}, time.Time{}, 1); len(late) == 0 || len(late) > 2*firstWindow {
			t.Errorf("backward %t: after the deadline, the page has %d rows", backward, len(late))
		}
	}
}

type imageCluster struct {
	Cluster
	img *metadata.Image
}

func (c imageCluster) Image() *metadata.Image { return c.img }

func TestBrokerZeroIsALeaderAndMinusOneIsNone(t *testing.T) {
	records := metadatatest.TopicRecords("orders", 1, 0)
	for n, leader := range []int32{0, -1} {
		records = append(records, metadata.PartitionRecord{TopicID: metadatatest.ID(1), Partition: int32(n),
			PartitionInfo: metadata.PartitionInfo{Replicas: []int32{0}, ISR: []int32{0}, Leader: leader}})
	}
	k := &kafka{Cluster: imageCluster{img: metadatatest.Image(t, 0, records...)}}
	ids := []partitionID{{"orders", 0}, {"orders", 1}, {"orders", 2}}
	if work := k.byLeader(ids); len(work) != 1 || !slices.Equal(work[0]["orders"], []int32{0}) {
		t.Errorf("the partitions by leader are %v", work)
	}
	for i, id := range ids {
		if _, err := k.leader(id); err == nil != (i == 0) {
			t.Errorf("the leader of %v: %v", id, err)
		}
	}
	c := &call{session: &session{kafka: k}, cfg: &Config{}}
	stats := partitionStats{spans: map[partitionID]span{ids[0]: {}}} // only the leader has responded
	if row := c.summarize(k.Image().Topic("orders"), stats); row.Unhealthy != 1 {
		t.Errorf("%d partitions are troubled, want 1", row.Unhealthy)
	}
}
