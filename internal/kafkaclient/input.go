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
	null, err := os.Stat(os.DevNull) // a device, too
	return err != nil || !os.SameFile(info, null)
}

// Input reads in until ctx ends. Then reading fails with context.Canceled, even while nothing comes from in, as when a
// person presses Ctrl-C.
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

// Finishing returns a context that ends shutdownGrace after ctx, so that what was read before is still written.
func Finishing(ctx context.Context) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() { time.AfterFunc(shutdownGrace, cancel) })
	return longer, cancel
}
