package storage

import (
	"log/slog"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// A reader can still hold a segment that has left the log. The segment's index files are then gone, or their names
// belong to the segment that replaced it. That is no corruption, and writing a rebuilt index would do harm.
func TestStaleReader_FindsItsBatchWithoutWritingAnIndexOrWarning(t *testing.T) {
	for name, retire := range map[string]func(*busyLog) error{
		"the log is moved":         busyOp("move"),
		"the log is deleted":       busyOp("delete"),
		"the segment is compacted": busyOp("compact"),
		"the log is reset":         busyOp("reset"),
	} {
		t.Run(name, func(t *testing.T) {
			b := newBusyLog(t, 0)
			testkit.Check(t, b.write(40))
			b.l.SetHighWatermark(b.l.LogEndOffset())
			var logged testkit.Output
			b.l.logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))

			v := b.l.segments.current()
			s, size, lastOffset := v.segments[0], v.sizeOf(0), v.endOf(0)-1
			h := testkit.Must(s.acquire())
			defer h.unref()
			want := testkit.Must(s.position(h, size, lastOffset))

			testkit.Check(t, retire(b))
			h.closeIndexFiles() // as if the reader had opened only the .log file so far
			changesBefore := b.mem.Ops()
			got, err := s.position(h, size, lastOffset)

			expect.RequireNoError(t, "searching the segment", err)
			expect.Equal(t, "position of its last batch", got, want)
			expect.Equal(t, "changes to files by the search", b.mem.Ops()-changesBefore, 0)
			expect.Equal(t, "warnings", logged.String(), "")
		})
	}
}
