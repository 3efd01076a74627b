package kafkaclient

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"
)

// IsTerminal reports whether a stream is a terminal.
func IsTerminal(stream any) bool {
	f, isFile := stream.(*os.File)
	if !isFile {
		return false
	}
	info, err := f.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull) // the null device is a character device too
	return err != nil || !os.SameFile(info, null)
}

// Input wraps a reader so that reads fail with context.Canceled once ctx is canceled, for example by Ctrl-C. This also
// interrupts a read that is blocked.
func Input(ctx context.Context, in io.Reader) io.Reader {
	r, w := io.Pipe()
	go func() {
		_, err := io.Copy(w, in)
		_ = w.CloseWithError(err)
	}()
	context.AfterFunc(ctx, func() { _ = w.CloseWithError(context.Canceled) })
	return r
}

const (
	// MaxInputRecordBytes limits a line, or another form of one record, in a producer's input. It is above the largest
	// record that can be sent, even in base64.
	MaxInputRecordBytes = 256 << 20
	// maxReadBytes limits one read from a RecordInput, and so how far a parser reads beyond the end of a record.
	maxReadBytes = 64 << 10
)

// ErrInputRecordTooLarge is the error for input beyond MaxInputRecordBytes.
var ErrInputRecordTooLarge = fmt.Errorf("it has more than %d MiB, the limit for one record. Check how the input "+
	"separates its records", MaxInputRecordBytes>>20)

// RecordInput is a producer's input. It keeps a parser from collecting a record of any size in memory: reads fail with
// ErrInputRecordTooLarge soon after a record has exceeded the limit.
type RecordInput struct {
	in io.Reader
	// sinceRecord counts the bytes that were read since the last record ended.
	sinceRecord int
}

// NewRecordInput returns a RecordInput that can be interrupted like Input.
func NewRecordInput(ctx context.Context, in io.Reader) *RecordInput {
	return &RecordInput{in: Input(ctx, in)}
}

func (r *RecordInput) Read(b []byte) (int, error) {
	if r.sinceRecord > MaxInputRecordBytes+maxReadBytes { // the margin is for what separates records
		return 0, ErrInputRecordTooLarge
	}
	n, err := r.in.Read(b[:min(len(b), maxReadBytes)])
	r.sinceRecord += n
	return n, err
}

// EndRecord must be called after each record, with its size. It returns ErrInputRecordTooLarge or nil.
func (r *RecordInput) EndRecord(bytes int) error {
	r.sinceRecord = 0
	if bytes > MaxInputRecordBytes {
		return ErrInputRecordTooLarge
	}
	return nil
}

// shutdownGrace is how long a tool may finish its work after it was interrupted.
const shutdownGrace = 5 * time.Second

// WithGracePeriod returns a context that is canceled shutdownGrace after ctx, so that input that was already read can
// still be produced.
func WithGracePeriod(ctx context.Context) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() { time.AfterFunc(shutdownGrace, cancel) })
	return longer, cancel
}
