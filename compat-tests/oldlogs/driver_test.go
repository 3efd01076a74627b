package oldlogs

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// driver is a process of a client's driver.
type driver struct {
	stdin io.Writer
	kill  func() error

	mu     sync.Mutex
	events map[string]*events // by the ID of the session
	exit   error
}

// events is what a session has reported.
type events struct {
	records []string // in the form of record.String
	sent    int
	err     error // the first
}

func startDriver(t *testing.T, command []string) *driver {
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	var stderr testkit.Output
	cmd.Stderr = &stderr
	stdin, stdout := testkit.Must(cmd.StdinPipe()), testkit.Must(cmd.StdoutPipe())
	testkit.Check(t, cmd.Start())
	d := &driver{stdin: stdin, kill: cmd.Process.Kill, events: map[string]*events{}}

	var reader sync.WaitGroup
	t.Cleanup(reader.Wait)
	reader.Go(func() {
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			d.addEvent(lines.Text())
		}
		cmd.Wait()

		d.mu.Lock()
		defer d.mu.Unlock()
		d.exit = fmt.Errorf("the driver has ended with %v: %.500q", cmd.ProcessState, stderr.String())
	})
	return d
}

func (d *driver) addEvent(line string) {
	id, event, _ := strings.Cut(line, " ")
	kind, text, _ := strings.Cut(event, " ")

	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.events[id]
	if e == nil {
		return // a line of the client's own log
	}
	switch kind {
	case "record":
		e.records = append(e.records, text)
	case "sent":
		e.sent++
	default:
		e.err = cmp.Or(e.err, errors.New(text))
	}
}

// session is a consumer or a producer in a driver.
type session struct {
	id     string
	client *client
	driver *driver
	stop   func()
}

var lastID atomic.Int64

// uniqueName returns names of equal length, so that the size of a record doesn't depend on which tests have run.
func uniqueName(prefix string) string { return fmt.Sprintf("%s-%05d", prefix, lastID.Add(1)) }

// start starts a session with its first command. It stops when the test ends.
func (c *client) start(t *testing.T, command ...any) *session {
	s := &session{id: uniqueName(c.name), client: c, driver: c.shared}
	if c.slowStart {
		s.stop = sync.OnceFunc(func() { s.command("stop") })
	} else {
		s.driver = startDriver(t, c.command)
		s.stop = func() { s.driver.kill() }
	}
	t.Cleanup(s.stop)

	s.driver.mu.Lock()
	s.driver.events[s.id] = &events{}
	s.driver.mu.Unlock()
	s.command(command...)
	return s
}

// command sends a command. If the driver has exited, events reports that.
func (s *session) command(words ...any) {
	fmt.Fprintln(s.driver.stdin, append([]any{s.id}, words...)...)
}

func (s *session) events() events {
	s.driver.mu.Lock()
	defer s.driver.mu.Unlock()
	e := *s.driver.events[s.id]
	e.err = cmp.Or(e.err, s.driver.exit)
	return e
}

// send makes a producer write a record, and waits for the result.
func (s *session) send(t *testing.T, key string) error {
	before := s.events().sent
	s.command("send", key)
	return testkit.Retry(t.Context(), timeout, func() error {
		e := s.events()
		if e.err != nil {
			return testkit.Permanent(e.err)
		}
		if e.sent == before {
			return errors.New("the record isn't acknowledged")
		}
		return nil
	})
}
