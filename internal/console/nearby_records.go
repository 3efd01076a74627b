package console

import (
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/lag"
)

// A committed offset doesn't identify the record that a consumer fails on. An automatic commit may have passed that
// record, and a commit for each batch stays before it. The console therefore shows the records around the offset.

// nearbyRows is the number of records on a page. The first page has nearbyRowsBefore of them before the offset.
const (
	nearbyRows       = 10
	nearbyRowsBefore = 3
)

// A count of records stops after maxCountedBytes, of which each record takes its key, its value and countedOverhead.
const (
	maxCountedBytes = 8 << 20
	countedOverhead = 16
)

// recordCount is the number of records in an offset range, without transaction markers and aborted records. Undecided
// is how many of them may turn out to be either, because their transaction is open or the count has stopped.
type recordCount struct {
	Records   int64 `json:"records"`
	Undecided int64 `json:"undecided,omitempty"`
}

func (n *recordCount) add(transaction string) {
	if transaction != aborted {
		n.Records++
	}
	if transaction == pending {
		n.Undecided++
	}
}

func (c *call) countRecords(id partitionID, s span) (n recordCount, err error) {
	bytes := 0
	err = c.scan(c.ctx, id, s, func(r *record) error {
		n.add(r.transaction)
		if bytes += len(r.key) + len(r.value) + countedOverhead; bytes < maxCountedBytes {
			return nil
		}
		rest := s.end - r.offset - 1
		n.Records += rest
		n.Undecided += rest
		return errStopScan
	})
	return n, err
}

type nearbyRow struct {
	*recordRow
	// Oddities say how the record differs from the others on its page, or that its key doesn't decode.
	Oddities []string `json:"oddities,omitempty"`
	// LostByRestart is set before the group's offset. It counts the later records that a restart would skip too.
	LostByRestart *recordCount `json:"lostByRestart,omitempty"`
}

type nearbyRecords struct {
	Rows []nearbyRow `json:"rows"`
	// Earlier and Later are set if the partition has records before and after these.
	Earlier bool `json:"earlier"`
	Later   bool `json:"later"`
	// Barrier is the first open transaction that the group hasn't passed. The group can't resume beyond its start.
	Barrier *lag.Transaction `json:"barrier,omitempty"`
}

// showNearbyRecords returns the records around a group's offset, which is the "next" parameter. If the "before" or
// the "from" parameter is set, it returns the records before that offset, or those from it on.
func (c *call) showNearbyRecords() (any, error) {
	id, has, err := c.readablePartition()
	if err != nil {
		return nil, err
	}
	next, err := c.number("next", 64)
	if err != nil {
		return nil, err
	}
	at, wantedBefore, wantedAfter := next, nearbyRowsBefore, nearbyRows-nearbyRowsBefore
	if c.query.Has("before") {
		wantedBefore, wantedAfter = nearbyRows, 0
		at, err = c.number("before", 64)
	} else if c.query.Has("from") {
		wantedBefore, wantedAfter = 0, nearbyRows
		at, err = c.number("from", 64)
	}
	if err != nil {
		return nil, err
	}
	pick, err := c.rowPicker()
	if err != nil {
		return nil, err
	}

	// One more record is read in each direction, which shows whether there is another page.
	read := func(s span, backward bool, wanted int) (rows []*recordRow, more bool, err error) {
		m := merge{scan: c.windowScanner(backward), pick: pick, backward: backward, limit: wanted + 1,
			lanes: []*lane{newLane(id, s)}}
		rows, err = m.run(c.ctx, time.Now().Add(callTimeout))
		return rows[:min(len(rows), wanted)], len(rows) > wanted, err
	}
	before, earlier, err := read(span{has.start, has.clamp(at)}, true, wantedBefore)
	if err != nil {
		return nil, err
	}
	after, later, err := read(span{has.clamp(at), has.end}, false, wantedAfter)
	if err != nil {
		return nil, err
	}
	slices.Reverse(before)

	rows := withOddities(append(before, after...))
	if err := c.addLostByRestart(id, rows, has.clamp(next)); err != nil {
		return nil, err
	}

	barrier, err := c.barrier(id, next)
	return nearbyRecords{rows, earlier, later, barrier}, err
}

// addLostByRestart counts the records between each row and the group's offset. The rows are consecutive.
func (c *call) addLostByRestart(id partitionID, rows []nearbyRow, next int64) error {
	if i := slices.IndexFunc(rows, func(r nearbyRow) bool { return r.Offset >= next }); i >= 0 {
		rows = rows[:i]
	}
	if len(rows) == 0 {
		return nil
	}

	n, err := c.countRecords(id, span{rows[len(rows)-1].Offset + 1, next})
	for i, r := range slices.Backward(rows) {
		rows[i].LostByRestart = new(n)
		n.add(r.Transaction)
	}
	return err
}

// readablePartition returns the partition given by the "topic" and "partition" parameters, and its offset range.
func (c *call) readablePartition() (id partitionID, has span, err error) {
	t, err := c.topic(kmsg.ACLOperationRead)
	if err != nil {
		return id, has, err
	}
	n, err := c.number("partition", 32)
	if err != nil {
		return id, has, err
	}
	if id, err = partitionOf(t, int32(n)); err != nil {
		return id, has, err
	}
	has, ok := c.spans(c.ctx, []partitionID{id})[id]
	if !ok {
		return id, has, unreachable(id)
	}
	return id, has, nil
}

func withOddities(all []*recordRow) []nearbyRow {
	var keys, values formatsSeen
	for _, r := range all {
		keys.note(r.Key)
		values.note(r.Value)
	}

	rows := make([]nearbyRow, len(all))
	for i, r := range all {
		rows[i].recordRow = r
		if r.Key.Problem != "" {
			rows[i].Oddities = append(rows[i].Oddities, "key: undecodable")
		} else if oddity := keys.oddity(r.Key); oddity != "" {
			rows[i].Oddities = append(rows[i].Oddities, "key: "+oddity)
		}
		if oddity := values.oddity(r.Value); oddity != "" {
			rows[i].Oddities = append(rows[i].Oddities, oddity)
		}
	}
	return rows
}

// formatsSeen tells whether any of some keys or values is JSON, or has a schema.
type formatsSeen struct{ json, schema bool }

func (s *formatsSeen) note(d datum) {
	s.json = s.json || d.Form == asJSON
	s.schema = s.schema || d.Form == asSchema
}

// oddity says how d stands out. It returns "" if d doesn't, or if its Problem says so already.
func (s *formatsSeen) oddity(d datum) string {
	isJSONScalar := d.Form == asText && !d.Cut && json.Valid([]byte(d.Text))
	switch {
	case d.Problem != "" || d.Form == asSchema:
		return ""
	case d.Note != "":
		return "unknown schema"
	case s.schema && d.Form != asNull: // deserializers with a schema accept null
		return "no schema"
	case s.json && d.Form != asJSON && !isJSONScalar:
		return "not JSON"
	}
	return ""
}

// planResume previews the reset with which a group resumes after the record at the "offset" parameter. It moves
// the group back only if the "back" parameter is set, because the group may have advanced since the user chose.
func (c *call) planResume() (any, error) {
	g, err := c.group(kmsg.ACLOperationDescribe)
	if err != nil {
		return nil, err
	}
	id, has, err := c.readablePartition()
	if err != nil {
		return nil, err
	}
	offset, err := c.number("offset", 64)
	if err != nil {
		return nil, err
	}
	if offset >= has.end {
		return nil, beyondEnd(id, offset, has)
	}

	m := move{partitionID: id, From: unknown, To: offset + 1, Lag: has.asRange().Lag(offset + 1)}
	if from, ok := g.committed()[id]; ok {
		m.From = from
	}
	next := has.clamp(m.From)
	if offset < has.start {
		return nil, statusErrorf(http.StatusConflict, "this record was deleted: %s starts at offset %d", id, has.start)
	}
	if offset < next && c.query.Get("back") == "" {
		return nil, statusErrorf(http.StatusConflict, "the group is already past this record: it resumes at offset %d", next)
	}
	if offset < next {
		replayed, err := c.countRecords(id, span{m.To, next})
		m.Skipped, m.Undecided = -replayed.Records, replayed.Undecided
		return g.plan([]move{m}), err
	}

	barrier, err := c.barrier(id, next)
	if err != nil {
		return nil, err
	}
	if barrier != nil && offset >= barrier.Offset {
		return nil, statusErrorf(http.StatusConflict,
			"a transaction that starts at offset %d is open; wait until it ends, or abort it", barrier.Offset)
	}

	skipped, err := c.countRecords(id, span{next, m.To})
	m.Skipped, m.Undecided = skipped.Records, skipped.Undecided
	return g.plan([]move{m}), err
}
