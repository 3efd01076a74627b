package testcontainers

import (
	"bytes"
	"encoding/binary"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

// stream is one of a process's outputs, by its number in Docker's multiplexed format.
type stream byte

const (
	stdout stream = 1
	stderr stream = 2
)

const (
	// maxLogLines is the number of lines that a container's log keeps.
	maxLogLines = 10_000
	// maxLogLineBytes is the length at which a line is split, as in Docker.
	maxLogLineBytes = 16 << 10
)

// writerFunc is a function as an io.Writer.
type writerFunc func(data []byte) (int, error)

func (f writerFunc) Write(data []byte) (int, error) { return f(data) }

// output returns a writer for one stream of a response. Without a terminal, each write is a frame with a header.
func output(w io.Writer, s stream, terminal bool) io.Writer {
	if terminal {
		return w
	}
	return writerFunc(func(data []byte) (int, error) {
		header := binary.BigEndian.AppendUint32([]byte{byte(s), 0, 0, 0}, uint32(len(data)))
		if _, err := w.Write(append(header, data...)); err != nil {
			return 0, err
		}
		return len(data), nil
	})
}

func contentType(terminal bool) string {
	if terminal {
		return "application/vnd.docker.raw-stream"
	}
	return "application/vnd.docker.multiplexed-stream"
}

type logLine struct {
	at     time.Time
	stream stream
	text   []byte
}

// containerLog has the latest lines of a container's output. The zero value is empty.
type containerLog struct {
	mu      sync.Mutex
	lines   []logLine
	dropped int
	// partial has the start of each stream's next line.
	partial [stderr + 1][]byte
	// grown is closed at the next line. It is nil until a reader waits.
	grown chan struct{}
}

// writer returns a writer for a stream. A line appears once it is complete.
func (l *containerLog) writer(s stream) io.Writer {
	return writerFunc(func(data []byte) (int, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for line := range bytes.Lines(append(l.partial[s], data...)) {
			for text := range slices.Chunk(line, maxLogLineBytes) {
				l.partial[s] = slices.Clone(text)
				if len(text) == maxLogLineBytes || text[len(text)-1] == '\n' {
					l.lines, l.partial[s] = append(l.lines, logLine{time.Now(), s, l.partial[s]}), nil
				}
			}
		}
		excess := max(len(l.lines)-maxLogLines, 0)
		l.lines, l.dropped = l.lines[excess:], l.dropped+excess
		if l.grown != nil {
			close(l.grown)
			l.grown = nil
		}
		return len(data), nil
	})
}

// from returns the lines from a position on, the position after them, and a channel that is closed at the next line.
func (l *containerLog) from(position int) (_ []logLine, next int, grown <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.grown == nil {
		l.grown = make(chan struct{})
	}
	return l.lines[max(position-l.dropped, 0):], l.dropped + len(l.lines), l.grown
}

// streamLogs responds with the container's log. It can follow the log until the container exits.
func streamLogs(w http.ResponseWriter, r *http.Request, c *container) error {
	// A client that polls sleeps for a second if it just misses the startup lines.
	if run, err := c.currentRun(); err == nil && !isSet(r, "follow") {
		run.awaitFor(run.ctx, time.Second, run.announced.Load)
	}
	c.mu.Lock()
	run := c.run
	c.mu.Unlock()
	following := run != nil && isSet(r, "follow")

	lines, position, grown := c.log.from(0)
	if tail, err := strconv.Atoi(r.URL.Query().Get("tail")); err == nil && tail >= 0 {
		lines = lines[max(len(lines)-tail, 0):]
	}
	w.Header().Set("Content-Type", contentType(c.spec.Tty))
	for {
		writeLines(w, r, lines, c.spec.Tty)
		if http.NewResponseController(w).Flush() != nil || !following {
			return nil
		}
		select {
		case <-grown:
		case <-run.ctx.Done():
			following = false
		case <-r.Context().Done():
			return nil
		}
		lines, position, grown = c.log.from(position)
	}
}

// writeLines writes the lines that a request for logs selects.
func writeLines(w io.Writer, r *http.Request, lines []logLine, terminal bool) {
	selected := map[stream]bool{stdout: isSet(r, "stdout"), stderr: isSet(r, "stderr")}
	sinceSeconds, _ := strconv.ParseFloat(r.URL.Query().Get("since"), 64)
	// The fraction is rounded down, so that no line is lost to the precision of a float.
	since := time.UnixMilli(int64(sinceSeconds * 1000))

	for _, line := range lines {
		if !selected[line.stream] || line.at.Before(since) {
			continue
		}
		text := line.text
		if isSet(r, "timestamps") {
			text = append([]byte(line.at.UTC().Format(time.RFC3339Nano)+" "), text...)
		}
		_, _ = output(w, line.stream, terminal).Write(text) // the caller's flush reports a failure
	}
}
