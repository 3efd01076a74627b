package testcontainers

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/cli/machine"
	"github.com/kbroker/kbroker/internal/cli/rpk"
)

const (
	// maxExecs is the number of commands whose results are kept. Clients ask for a result right after the output.
	maxExecs      = 10_000
	probeInterval = 20 * time.Millisecond
	// exitNotFound is a shell's exit code for a command that doesn't exist.
	exitNotFound = 127
)

// execSpec is the body of a request to create an exec.
type execSpec struct {
	Cmd                                     words
	Env                                     []string
	WorkingDir                              string
	AttachStdin, AttachStdout, AttachStderr bool
}

// execution is a command in a container.
type execution struct {
	execSpec
	id        string
	container *container

	mu       sync.Mutex
	started  bool
	exitCode *int // nil until it has ended
}

func (s *Server) createExec(w http.ResponseWriter, r *http.Request, c *container) error {
	e := &execution{id: newID(), container: c}
	if _, err := readJSON(r, &e.execSpec); err != nil {
		return err
	}
	if len(e.Cmd) == 0 {
		return errorf(http.StatusBadRequest, "No exec command specified")
	}
	if _, err := c.currentRun(); err != nil {
		return err
	}

	s.mu.Lock()
	s.execs = append(s.execs[max(len(s.execs)+1-maxExecs, 0):], e)
	s.mu.Unlock()
	return respondCreated(w, e.id)
}

// currentRun returns the run of a container that is running, and not paused.
func (c *container) currentRun() (*run, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.run, c.need(running)
}

// onExec returns a handler that calls h for kbroker's executions, and forwards the requests for the engine's.
func (s *Server) onExec(h func(http.ResponseWriter, *http.Request, *execution) error) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		s.mu.Lock()
		execs := s.execs
		s.mu.Unlock()
		if i := slices.IndexFunc(execs, func(e *execution) bool { return e.id == r.PathValue("id") }); i >= 0 {
			return h(w, r, execs[i])
		}
		if s.engine == nil {
			return errorf(http.StatusNotFound, "No such exec instance: %s", r.PathValue("id"))
		}
		return s.forward(w, r)
	}
}

func inspectExec(w http.ResponseWriter, _ *http.Request, e *execution) error {
	e.mu.Lock()
	state := object{"ID": e.id, "ContainerID": e.container.id, "Running": e.started && e.exitCode == nil,
		"ExitCode": e.exitCode}
	e.mu.Unlock()
	return respond(w, state)
}

// startExec runs the command. As in Docker, the connection then carries its streams until it ends.
func (s *Server) startExec(w http.ResponseWriter, r *http.Request, e *execution) error {
	var options struct{ Detach, Tty bool }
	// The Node.js client doesn't end the body, so only its first value is read.
	if err := json.NewDecoder(io.LimitReader(r.Body, maxBodyBytes)).Decode(&options); err != nil {
		return errorf(http.StatusBadRequest, "invalid JSON: %v", err)
	}
	run, err := e.container.currentRun()
	if err != nil {
		return err
	}
	e.mu.Lock()
	startedBefore := e.started
	e.started = true
	e.mu.Unlock()
	if startedBefore {
		return errorf(http.StatusConflict, "exec %s has already run", e.id)
	}

	streams := kafka.IO{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Version: s.Version}
	if options.Detach {
		go e.execute(run, streams)
		return nil
	}
	conn, input, err := takeOver(w, r, options.Tty)
	if err != nil {
		return err
	}
	defer conn.Close()
	if e.AttachStdin {
		streams.In = input
		defer context.AfterFunc(run.ctx, func() { conn.Close() })() // a tool may be waiting for input
	}
	if e.AttachStdout {
		streams.Out = output(conn, stdout, options.Tty)
	}
	if e.AttachStderr {
		streams.Err = output(conn, stderr, options.Tty)
	}
	e.execute(run, streams)
	return nil
}

// takeOver sends the header of a response whose body is a stream, and returns the connection.
func takeOver(w http.ResponseWriter, r *http.Request, terminal bool) (_ net.Conn, input io.Reader, _ error) {
	status := "200 OK"
	if r.Header.Get("Upgrade") != "" {
		status = "101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp"
		_, _ = io.CopyN(io.Discard, r.Body, max(r.ContentLength, 0)) // the rest of the body isn't the command's input
	}
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, nil, err
	}
	fmt.Fprintf(conn, "HTTP/1.1 %s\r\nContent-Type: %s\r\n\r\n", status, contentType(terminal))
	// The Python client loses output that it reads together with the header.
	awaitRead(r.Context(), conn)
	return conn, buffered, nil
}

// execute runs the command, and stores its exit code.
func (e *execution) execute(run *run, streams kafka.IO) {
	code := e.dispatch(run, streams)
	if run.ctx.Err() != nil {
		code = exitKilled // a tool may take the end of its context for a normal end
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.exitCode = &code
}

func (e *execution) dispatch(run *run, streams kafka.IO) (exitCode int) {
	command := []string(e.Cmd)
	if script, isScript := shellScript(command); isScript {
		if p, isProbe := parseProbe(script); isProbe {
			return e.container.probe(run, p)
		}
		if content, isQuarkus := parseQuarkusScript(script); isQuarkus {
			e.container.writeFile(quarkusScript, content)
			return 0
		}
		if words, isSimple := splitCommand(script); isSimple {
			command = words
		}
	}

	if tool := kafka.Named(command[0]); tool != "" {
		return kafka.CallIn(run.ctx, e.machine(run), tool, command[1:], streams)
	}
	if path.Base(command[0]) == "rpk" {
		return rpk.CallIn(run.ctx, e.machine(run), command[1:], streams.In, streams.Out, streams.Err)
	}
	// Many tests ignore the exit code, so the user is told as well.
	message := fmt.Sprintf("can't run %q in %s. A container that kbroker serves has only Kafka's tools and rpk, and no "+
		"shell", strings.Join(e.Cmd, " "), e.container.spec.Image)
	fmt.Fprintln(streams.Err, "kbroker:", message)
	e.container.server.noteOnce("%s", message)
	return exitNotFound
}

// machine returns the container as the command's tool sees it.
func (e *execution) machine(run *run) *machine.Container {
	c := e.container
	c.mu.Lock()
	defer c.mu.Unlock()
	names := []string{c.spec.Hostname, c.name}
	for _, network := range c.networks {
		names = append(names, network.Aliases...)
	}
	return &machine.Container{Files: maps.Clone(c.files), Directory: cmp.Or(e.WorkingDir, c.spec.WorkingDir),
		Variables: variablesOf(slices.Concat(c.spec.Env, e.Env)), Names: names, Ports: run.targets}
}

func (c *container) writeFile(name, content string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.run != nil {
		c.files[name] = []byte(content)
		c.advance()
	}
}

// probe evaluates a probe, and returns its exit code.
func (c *container) probe(run *run, p probe) (exitCode int) {
	isClosed := func(port string) bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return run.targets[port] == "" && !slices.Contains(run.idlePorts, port)
	}
	for slices.ContainsFunc(p.ports, isClosed) {
		if !p.repeats || !wake.Sleep(run.ctx, probeInterval) {
			return 1
		}
	}
	return 0
}
