package console

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	// searchSlice is how long a search runs before it reports its progress to the page.
	searchSlice = time.Second
	// The number of bytes of a key or value that are shown in a list, in the detail view, and in the detail view's hex
	// dump.
	rowBytes    = 240
	openedBytes = 128 << 10
	hexBytes    = 4 << 10
	// contextBytes is how much of the text before a match is shown in a list.
	contextBytes = 48
	// The detail view shows up to maxHeaders headers, with up to headerBytes of each.
	maxHeaders  = 200
	headerBytes = 4 << 10
)

type recordRow struct {
	Partition   int32  `json:"partition"`
	Offset      int64  `json:"offset"`
	Millis      int64  `json:"millis"`
	Key         datum  `json:"key"`
	Value       datum  `json:"value"`
	HeaderCount int    `json:"headerCount"`
	Transaction string `json:"transaction,omitempty"`
	// Cells has an element for each "column" parameter, which is nil if the record lacks that field.
	Cells []*datum `json:"cells,omitempty"`
	// Header is the first header that matches the "header" parameter.
	Header *header `json:"header,omitempty"`
}

type header struct {
	Name  datum `json:"name"`
	Value datum `json:"value"`
}

func rowOf(r *record, key, value datum) *recordRow {
	return &recordRow{Partition: r.Partition, Offset: r.offset, Millis: r.millis, Key: key, Value: value,
		HeaderCount: r.headers.Len(), Transaction: r.transaction}
}

// parsePosition parses a position in a partition, such as "start", "end", an offset or a time. A time without a zone is
// in UTC.
func parsePosition(s string) (offsets.Position, error) {
	p, err := offsets.ParsePosition(s, time.UTC)
	if err != nil {
		return p, invalid("%v", err)
	}
	return p, nil
}

// locate returns the offset of a position in each partition of spans. It omits partitions whose leader doesn't respond.
func (c *call) locate(p offsets.Position, spans map[partitionID]span) map[partitionID]int64 {
	found := make(map[partitionID]int64, len(spans))
	if millis, ok := p.Timestamp(); ok {
		for id, offset := range c.offsetsAt(c.ctx, slices.Collect(maps.Keys(spans)), millis) {
			found[id] = p.Resolve(spans[id].asRange(), offset)
		}
		return found
	}
	for id, s := range spans {
		found[id] = p.Resolve(s.asRange(), unknown)
	}
	return found
}

// selection is the range of records selected by the "topic", "partition" and "from" parameters.
type selection struct {
	ids []partitionID
	// spans omits the partitions whose leader doesn't respond.
	spans map[partitionID]span
	// epoch changes when the broker is restarted or reset, or the topic is re-created. The same offsets may then refer to
	// different records, so the page discards the records that it has loaded.
	epoch string
}

// selection waits up to leaderWait for the leaders of the partitions for which isNeeded returns true.
func (c *call) selection(isNeeded func(partition int32) bool) (s selection, err error) {
	t, err := c.topic(kmsg.ACLOperationRead)
	if err != nil {
		return s, err
	}
	if s.ids, err = c.partitions(t); err != nil {
		return s, err
	}
	from, err := parsePosition(cmp.Or(c.query.Get("from"), "start"))
	if err != nil {
		return s, err
	}
	s.spans, s.epoch = map[partitionID]span{}, fmt.Sprintf("%s-%x", c.id, [16]byte(t.ID))

	missing := slices.Clone(s.ids)
	for deadline := time.Now().Add(leaderWait); ; {
		all := c.spans(c.ctx, missing)
		for id, start := range c.locate(from, all) {
			s.spans[id] = span{start, all[id].end}
		}
		missing = slices.DeleteFunc(missing, func(id partitionID) bool {
			_, found := s.spans[id]
			return found || !isNeeded(id.Partition)
		})
		if len(missing) == 0 || time.Now().After(deadline) || !wake.Sleep(c.ctx, leaderBackoff) {
			return s, nil
		}
	}
}

// offsetRanges holds a start and an end offset for each partition.
type offsetRanges map[int32][2]int64

type foundRecords struct {
	Rows []*recordRow `json:"rows"`
	// Rest holds the ranges that have not been searched yet, and Left is the total number of offsets in them.
	Rest offsetRanges `json:"rest"`
	Left int64        `json:"left"`
	// Ranges holds the partitions' current offset ranges.
	Ranges   offsetRanges `json:"ranges"`
	Epoch    string       `json:"epoch"`
	Problems []string     `json:"problems,omitempty"`
}

// rowPicker returns a function that converts a record to its row, or to nil if it doesn't match the call's filter.
func (c *call) rowPicker() (func(*record) *recordRow, error) {
	filter, err := c.recordFilter()
	if err != nil {
		return nil, err
	}
	columns, err := parseEach("columns", c.query["column"], parseFieldPath)
	if err != nil {
		return nil, err
	}
	return func(r *record) *recordRow {
		key, value, ok := c.matchRecord(&filter, r)
		if !ok {
			return nil
		}
		k, v := key.render(), value.render()
		row := rowOf(r, k.matched(filter.key), v.matched(filter.value))
		if filter.searchesHeaders() {
			name, value, _ := filter.matchingHeader(r)
			inName, inValue := filter.headerTerms(name, value)
			row.Header = &header{content{raw: name}.render().excerpt(rowBytes, inName),
				content{raw: value}.render().excerpt(rowBytes, inValue)}
		}
		for _, path := range columns {
			if path.inKey {
				row.Cells = append(row.Cells, cellOf(path.in(k), filter.key))
			} else {
				row.Cells = append(row.Cells, cellOf(path.in(v), filter.value))
			}
		}
		return row
	}, nil
}

// searchRecords returns a page of records: latest first, or oldest first if the "from" parameter is set.
func (c *call) searchRecords() (any, error) {
	var in struct {
		// To continue a search, the page sets Rest to the Rest field of the previous response. To search only newer records,
		// it sets After to the Ranges field of a previous response.
		Rest, After offsetRanges
	}
	if err := c.body(&in); err != nil {
		return nil, err
	}
	// A search that continues without one of its partitions would leave a hole in the list.
	s, err := c.selection(func(partition int32) bool { return in.Rest[partition][0] < in.Rest[partition][1] })
	if err != nil {
		return nil, err
	}
	pick, err := c.rowPicker()
	if err != nil {
		return nil, err
	}
	backward := c.query.Get("from") == ""
	m := merge{scan: c.windowScanner(backward), backward: backward, limit: pageRows, pick: pick}
	found := foundRecords{Rest: offsetRanges{}, Ranges: offsetRanges{}, Epoch: s.epoch}
	var missing []partitionID
	for _, id := range s.ids {
		has, ok := s.spans[id]
		if !ok {
			missing = append(missing, id)
			continue
		}
		found.Ranges[id.Partition] = [2]int64{has.start, has.end}
		if rest := in.Rest[id.Partition]; in.Rest != nil {
			has = span{has.clamp(rest[0]), has.clamp(rest[1])}
		} else if in.After != nil {
			has.start = has.clamp(in.After[id.Partition][1])
		}
		m.lanes = append(m.lanes, newLane(id, has))
	}
	if len(missing) > 0 {
		found.Problems = []string{fmt.Sprintf("Some records could not be loaded: %v (%d of %d partitions are affected).",
			unreachable(missing[0]), len(missing), len(s.ids))}
	}
	if found.Rows, err = m.run(c.ctx, time.Now().Add(searchSlice)); err != nil {
		return nil, err
	}
	for _, l := range m.lanes {
		if n := l.left.end - l.left.start; n > 0 {
			found.Rest[l.id.Partition] = [2]int64{l.left.start, l.left.end}
			found.Left += n
		}
	}
	return found, nil
}

// recordAt returns a record, if the caller may read it.
func (c *call) recordAt(at partitionID, offset int64) (*record, error) {
	t, err := c.topicNamed(kmsg.ACLOperationRead, at.Topic)
	if err != nil {
		return nil, err
	}
	if _, err := partitionOf(t, at.Partition); err != nil {
		return nil, err
	}
	s, ok := c.spans(c.ctx, []partitionID{at})[at]
	switch {
	case !ok:
		return nil, unreachable(at)
	case offset < s.start:
		return nil, statusErrorf(http.StatusNotFound, "offset %d was deleted: %s now starts at offset %d", offset, at,
			s.start)
	case offset >= s.end:
		return nil, beyondEnd(at, offset, s)
	}
	r, err := c.first(c.ctx, at, span{offset, offset + 1}, func(*record) bool { return true })
	if r == nil && err == nil {
		err = statusErrorf(http.StatusNotFound,
			"offset %d of %s has no record: compaction removed the record, or the offset holds a transaction marker",
			offset, at)
	}
	return r, err
}

func beyondEnd(id partitionID, offset int64, has span) error {
	return statusErrorf(http.StatusNotFound, "there is no offset %d yet: the end offset of %s is %d", offset, id, has.end)
}

// namedRecord returns the record given by the "topic", "partition" and "offset" parameters.
func (c *call) namedRecord() (*record, error) {
	partition, err := c.number("partition", 32)
	if err != nil {
		return nil, err
	}
	offset, err := c.number("offset", 64)
	if err != nil {
		return nil, err
	}
	return c.recordAt(partitionID{c.query.Get("topic"), int32(partition)}, offset)
}

// showRecord returns a record's details, with the matches of the call's filter marked.
func (c *call) showRecord() (any, error) {
	r, err := c.namedRecord()
	if err != nil {
		return nil, err
	}
	filter, err := c.recordFilter()
	if err != nil {
		return nil, err
	}
	key := c.decodeKey(r).as(filter.keyAs).showOpened(filter.key)
	value := c.decodeValue(r).as(filter.valueAs).showOpened(filter.value)
	opened := struct {
		*recordRow
		Headers     []header `json:"headers"`
		AppendTime  bool     `json:"appendTime"`
		Compression string   `json:"compression"`
		LeaderEpoch int32    `json:"leaderEpoch"`
		Producer    string   `json:"producer,omitempty"`
		Digest      string   `json:"digest"`
	}{recordRow: rowOf(r, key, value), Headers: []header{}, Digest: r.digest(),
		AppendTime: r.batch.TimestampType() == batch.LogAppendTime, Compression: r.batch.Codec().String(),
		LeaderEpoch: r.batch.LeaderEpoch}
	if b := r.batch; b.HasProducerID() {
		opened.Producer = fmt.Sprintf("%d, epoch %d, sequence %d", b.ProducerID, b.ProducerEpoch,
			batch.AddSequence(b.BaseSequence, int32(r.offset-b.BaseOffset)))
	}
	for name, value := range r.headers.All() {
		if len(opened.Headers) == maxHeaders {
			break
		}
		inName, inValue := filter.headerTerms(name, value)
		opened.Headers = append(opened.Headers, header{content{raw: name}.render().show(headerBytes, inName),
			content{raw: value}.render().show(headerBytes, inValue)})
	}
	return opened, nil
}
