package rpk

import (
	"bufio"
	"io"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// reportBuffer and reportDelay limit how much of a report, and for how long, is held back.
	reportBuffer = 64 << 10
	reportDelay  = 5 * time.Millisecond
)

// report prints a line for each produced record. It collects the lines, because a write for each would cost more than
// producing the record. It ignores the errors of its output, such as a closed pipe.
type report struct {
	format *kgo.RecordFormatter

	mu  sync.Mutex
	out *bufio.Writer
	// isDue is set while a timer is about to call flush.
	isDue bool
}

func newReport(out io.Writer, layout string) (*report, error) {
	format, err := kgo.NewRecordFormatter(layout)
	return &report{format: format, out: bufio.NewWriterSize(out, reportBuffer)}, err
}

func (r *report) add(produced *kgo.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, _ = r.out.Write(r.format.AppendRecord(r.out.AvailableBuffer(), produced))
	if !r.isDue {
		r.isDue = true
		time.AfterFunc(reportDelay, r.flush)
	}
}

func (r *report) flush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isDue = false
	_ = r.out.Flush()
}
