package kafka

import (
	"errors"
	"io"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kgo"
)

// shortReader accepts a given number of writes, and then fails like a closed pipe.
type shortReader struct{ writes int }

func (s *shortReader) Write(b []byte) (int, error) {
	if s.writes--; s.writes < 0 {
		return 0, io.ErrClosedPipe
	}
	return len(b), nil
}

func TestWriteRecords_counts_what_was_written(t *testing.T) {
	client := testkit.Client(t)
	records := make([]*kgo.Record, 10)
	for i := range records {
		records[i] = &kgo.Record{Value: make([]byte, writeSize/2)} // two records per write
	}
	f, err := (&call{}).formatter()
	testkit.Check(t, err)
	fetches := kgo.Fetches{{Topics: []kgo.FetchTopic{{Partitions: []kgo.FetchPartition{{Records: records}}}}}}
	for _, test := range []struct {
		writes      int
		most, count int64
		err         error
	}{{9, -1, 10, nil}, {9, 3, 3, nil}, {2, -1, 4, io.ErrClosedPipe}} {
		c := &call{IO: IO{Out: &shortReader{test.writes}}, client: client}
		if count, err := c.writeRecords(f, fetches, test.most); count != test.count ||
			!errors.Is(err, test.err) {
			t.Errorf("%+v: %d records, %v", test, count, err)
		}
	}
}
