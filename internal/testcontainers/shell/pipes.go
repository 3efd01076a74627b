package shell

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"time"
)

// lastOutputTimeout is how long a program that has been stopped waits for a full pipe.
const lastOutputTimeout = time.Second

// interruptPipes makes reads and writes of those streams that are pipes fail when ctx ends, until stop is called.
func interruptPipes(ctx context.Context, input io.Reader, output io.Writer) (stop func()) {
	interrupted := make(chan struct{})
	cancel := context.AfterFunc(ctx, func() {
		setDeadlines(input, output, time.Now())
		close(interrupted)
	})
	return func() {
		if !cancel() {
			<-interrupted
		}
	}
}

func setDeadlines(input io.Reader, output io.Writer, deadline time.Time) {
	for _, stream := range []any{input, output} {
		if pipe, isPipe := stream.(*os.File); isPipe {
			_ = pipe.SetDeadline(deadline) // it may be closed
		}
	}
}

// withLastOutput lets a program write to its pipes after interruptPipes. Kafka's tools handle SIGTERM, and print a
// summary before they exit.
func withLastOutput(program Program) Program {
	wrap := func(output io.Writer) io.Writer {
		if pipe, isPipe := output.(*os.File); isPipe {
			return &lastOutput{pipe: pipe}
		}
		return output
	}
	return func(ctx context.Context, p *Process) error {
		p.Stdout, p.Stderr = wrap(p.Stdout), wrap(p.Stderr)
		return program(ctx, p)
	}
}

// lastOutput repeats interrupted writes to a pipe, until they have taken lastOutputTimeout in all.
type lastOutput struct {
	pipe *os.File

	mu     sync.Mutex
	waited time.Duration
}

func (o *lastOutput) Write(data []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()

	written, err := o.pipe.Write(data)
	for errors.Is(err, os.ErrDeadlineExceeded) && o.waited < lastOutputTimeout {
		started := time.Now()
		_ = o.pipe.SetWriteDeadline(started.Add(lastOutputTimeout - o.waited)) // if it is closed, the write fails
		var n int
		n, err = o.pipe.Write(data[written:])
		written += n
		o.waited += time.Since(started)
		_ = o.pipe.SetWriteDeadline(started) // the next write counts too
	}
	return written, err
}
