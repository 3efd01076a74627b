// Package progress shows the progress of long operations: as a bar on a terminal, as one line per minute in a log, and
// not at all if the output is piped to another program. An operation that takes less than a second shows nothing.
package progress

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	barDelay     = time.Second
	barInterval  = 200 * time.Millisecond
	lineInterval = time.Minute
	barWidth     = 20
)

// style is how a Meter is displayed.
type style int

const (
	silent style = iota
	bar
	lines
)

// styleOf chooses the style from the output's file type. A pipe or socket usually leads to another program, and shows
// no progress. The exceptions are a container, whose log is a pipe, and a systemd unit, whose log is a socket.
func styleOf(mode fs.FileMode, getenv func(string) string, pid int) style {
	switch {
	case mode&fs.ModeCharDevice != 0 && getenv("TERM") != "dumb":
		return bar
	case mode&(fs.ModeNamedPipe|fs.ModeSocket) == 0, pid == 1, getenv("KUBERNETES_SERVICE_HOST") != "",
		mode&fs.ModeSocket != 0 && getenv("JOURNAL_STREAM") != "":
		return lines
	}
	return silent
}

// Meter shows the progress of one operation. It is safe for concurrent use. A nil Meter shows nothing.
type Meter struct {
	out       io.Writer
	style     style
	label     string
	amount    func(int64) string
	startedAt time.Time

	mu          sync.Mutex // guards the fields below, and out
	done, total int64
	drawn       int // the width of the bar that is on the screen
	timer       *time.Timer
	closed      bool
}

// Start starts a Meter on out, which is usually standard error. amount formats the progress values, and is usually
// Bytes or Count.
func Start(out io.Writer, label string, amount func(int64) string) *Meter {
	file, ok := out.(*os.File)
	if !ok {
		return nil
	}
	info, err := file.Stat()
	if err != nil {
		return nil
	}
	return start(out, styleOf(info.Mode(), os.Getenv, os.Getpid()), label, amount)
}

func start(out io.Writer, s style, label string, amount func(int64) string) *Meter {
	if s == silent {
		return nil
	}
	m := &Meter{out: out, style: s, label: label, amount: amount, startedAt: time.Now()}
	first := lineInterval
	if s == bar {
		first = barDelay
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.timer = time.AfterFunc(first, m.show)
	return m
}

// Add adds n to the completed work.
func (m *Meter) Add(n int64) { m.change(func() { m.done += n }) }

// Expect sets the amount of remaining work, which may be an estimate.
func (m *Meter) Expect(left int64) { m.change(func() { m.total = m.done + left }) }

// Set sets the completed and the total amount of work.
func (m *Meter) Set(done, total int64) { m.change(func() { m.done, m.total = done, total }) }

// Close removes the bar. The Meter shows nothing more.
func (m *Meter) Close() {
	m.change(func() {
		m.closed = true
		m.timer.Stop()
		m.erase()
	})
}

// LineWriter wraps w, which may be the terminal that shows the bar, so that the bar is erased before each write. Each
// write must consist of complete lines.
func (m *Meter) LineWriter(w io.Writer) io.Writer {
	if m == nil {
		return w
	}
	return lineWriter{m, w}
}

type lineWriter struct {
	m *Meter
	w io.Writer
}

func (b lineWriter) Write(p []byte) (n int, err error) {
	b.m.change(func() {
		b.m.erase()
		n, err = b.w.Write(p)
	})
	return n, err
}

func (m *Meter) change(f func()) {
	if m != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		f()
	}
}

func (m *Meter) erase() {
	if m.drawn > 0 {
		fmt.Fprintf(m.out, "\r%*s\r", m.drawn, "")
		m.drawn = 0
	}
}

func (m *Meter) show() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return
	}
	fraction, text := m.state()
	if m.style == lines {
		fmt.Fprintf(m.out, "%s: %s\n", m.label, text)
		m.timer.Reset(lineInterval)
		return
	}
	line := fmt.Sprintf("%s [%-*s] %s", m.label, barWidth, strings.Repeat("#", int(fraction*barWidth)), text)
	fmt.Fprintf(m.out, "\r%-*s", m.drawn, line)
	m.drawn = len(line)
	m.timer.Reset(barInterval)
}

// state returns the completed fraction, from 0 to 1, and its description.
func (m *Meter) state() (fraction float64, text string) {
	if m.total <= 0 {
		return 0, m.amount(m.done) + " so far"
	}
	total := max(m.total, m.done)
	fraction = float64(m.done) / float64(total)
	text = fmt.Sprintf("%d%%, %s of %s", int(fraction*100), m.amount(m.done), m.amount(total))
	if fraction >= 0.01 && fraction < 1 {
		left := time.Duration(float64(time.Since(m.startedAt)) * (1 - fraction) / fraction)
		text += fmt.Sprintf(", %s left", left.Round(time.Second))
	}
	return fraction, text
}

// Count formats a count.
func Count(n int64) string { return strconv.FormatInt(n, 10) }

// Bytes formats a size.
func Bytes(n int64) string {
	if n < 1024 {
		return Count(n) + " B"
	}
	size, units := float64(n)/1024, "KMGTPE"
	for size >= 1024 {
		size, units = size/1024, units[1:]
	}
	return fmt.Sprintf("%.1f %ciB", size, units[0])
}
