package testcontainers

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/testcontainers/shell"
)

// maxExecs is the number of commands whose results are kept. Clients ask for a result right after the output.
const maxExecs = 10_000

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

	c := e.container
	p := shell.Process{Args: e.Cmd, Dir: cmp.Or(e.WorkingDir, c.spec.WorkingDir),
		Env: slices.Concat(c.image.variables, c.spec.Env, e.Env), Stdout: io.Discard, Stderr: io.Discard}
	if options.Detach {
		go e.execute(run, p)
		return nil
	}
	conn, input, err := takeOver(w, r, options.Tty)
	if err != nil {
		return err
	}
	defer conn.Close()
	// A program may be waiting for the client.
	defer context.AfterFunc(run.ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	if e.AttachStdin {
		p.Stdin = input
	}
	if e.AttachStdout {
		p.Stdout = output(conn, stdout, options.Tty)
	}
	if e.AttachStderr {
		p.Stderr = output(conn, stderr, options.Tty)
	}
	e.execute(run, p)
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
func (e *execution) execute(run *run, p shell.Process) {
	c, sh := e.container, run.newShell()
	sh.Report = func(problem error) { // many tests ignore the exit code and the output
		c.server.noteOnce("can't run %.300q in %s, because %v", strings.Join(e.Cmd, " "), c.spec.Image, problem)
		fmt.Fprintln(p.Stderr, "kbroker:", problem)
	}
	code, _ := sh.Run(run.ctx, p)
	if run.ctx.Err() != nil {
		code = exitKilled
	}
	run.changed.Broadcast() // the command may have written the start script

	e.mu.Lock()
	defer e.mu.Unlock()
	e.exitCode = &code
}
