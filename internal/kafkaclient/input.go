package kafkaclient

import (
	"context"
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

// shutdownGrace is how long a tool may finish its work after it was interrupted.
const shutdownGrace = 5 * time.Second

// WithGracePeriod returns a context that is canceled shutdownGrace after ctx, so that input that was already read can
// still be produced.
func WithGracePeriod(ctx context.Context) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() { time.AfterFunc(shutdownGrace, cancel) })
	return longer, cancel
}
