package testcontainers

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	hangTimeout = time.Minute
	scriptPath  = "/tmp/testcontainers_start.sh"
	loop        = "while [ ! -f " + scriptPath + " ]; do sleep 0.1; done; " + scriptPath
)

// fixture is a server with a client for its socket.
type fixture struct {
	t      *testing.T
	server *Server
	client *http.Client

	mu             sync.Mutex
	notes, stopped []string
}

// newFixture starts a server whose engine is at dockerHost.
func newFixture(t *testing.T, dockerHost string) *fixture {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("--testcontainers isn't available on Windows")
	}
	f := &fixture{t: t}
	f.server = testkit.Must(Start(t.Context(), Options{Brokers: f, Notef: f.notef,
		Environment: []string{"HOME=" + t.TempDir(), "DOCKER_HOST=" + dockerHost, hostOverride + "=localhost"}}))
	f.client = &http.Client{Timeout: hangTimeout, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", f.server.socket)
		}}}
	t.Cleanup(func() { testkit.Must(f.server.Close()) })
	return f
}

func (*fixture) Configure(variables []string) (*config.Config, error) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags)
	return sources.LoadForTests(flags, variables)
}

func (*fixture) Start(ctx context.Context, cfg *config.Config, _ io.Writer, deps broker.Deps) (*broker.Broker, error) {
	return broker.StartWith(ctx, cfg, slog.New(slog.DiscardHandler), broker.Options{Deps: deps})
}

func (f *fixture) Stop(container string, _ *broker.Broker, stop func() error) {
	if err := stop(); err != nil {
		f.t.Errorf("the broker of %s failed: %v", container, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = append(f.stopped, container)
}

func (f *fixture) notef(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.notes = append(f.notes, fmt.Sprintf(format, args...))
}

func (f *fixture) said() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Join(f.notes, "\n")
}

// send sends "METHOD PATH" with a body of bytes or of anything for JSON.
func (f *fixture) send(line string, body any) *http.Response {
	f.t.Helper()
	encoded, isBytes := body.([]byte)
	if !isBytes && body != nil {
		encoded = testkit.Must(json.Marshal(body))
	}
	method, path, _ := strings.Cut(line, " ")
	r := testkit.Must(http.NewRequestWithContext(f.t.Context(), method, "http://docker/v1.41"+path,
		bytes.NewReader(encoded)))
	return testkit.Must(f.client.Do(r))
}

// expect sends a request, checks the response's status, and returns its body.
func (f *fixture) expect(status int, line string, body any) []byte {
	f.t.Helper()
	response := f.send(line, body)
	defer response.Body.Close()
	content := testkit.Must(io.ReadAll(response.Body))
	if response.StatusCode != status {
		f.t.Fatalf("%s: got status %d and %s, want status %d", line, response.StatusCode, content, status)
	}
	return content
}

func decode[T any](content []byte) (value T) {
	if err := json.Unmarshal(content, &value); err != nil {
		panic(fmt.Sprintf("%s: %v", content, err))
	}
	return value
}

// create creates a container or something else with an ID.
func (f *fixture) create(path string, body any) (id string) {
	f.t.Helper()
	return decode[struct{ ID string }](f.expect(http.StatusCreated, "POST "+path, body)).ID
}

// moduleSpec returns a container as the module for Java creates it.
func moduleSpec(variables ...string) object {
	return object{"Image": "apache/kafka:3.9.1", "Cmd": []string{"sh", "-c", loop}, "Labels": object{"session": "a"},
		"Env": append([]string{"KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092,BROKER://0.0.0.0:9093,CONTROLLER://0.0.0.0:9094",
			"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
			"KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER", "KAFKA_CONTROLLER_QUORUM_VOTERS=7@kafka:9094",
			"KAFKA_NODE_ID=7"}, variables...),
		"HostConfig": object{"PortBindings": object{"9092/tcp": []object{{"HostPort": ""}}}}}
}

// startModule starts a container as the module does, and returns its ID and its bootstrap address.
func (f *fixture) startModule(variables ...string) (id, bootstrap string) {
	f.t.Helper()
	id = f.create("/containers/create", moduleSpec(variables...))
	f.act(id, "start")
	bootstrap = f.address(id, "9092")
	f.copy(id, scriptPath, "#!/bin/bash\nexport KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://"+bootstrap+
		",BROKER://elsewhere.invalid:9093\n/etc/kafka/docker/run \n")
	f.awaitLog(id, "Kafka Server started")
	return id, bootstrap
}

// awaitLog follows a container's log until it has a text.
func (f *fixture) awaitLog(id, text string) {
	f.t.Helper()
	response := f.send("GET /containers/"+id+"/logs?stdout=1&stderr=1&follow=1", nil)
	defer response.Body.Close()
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if strings.Contains(lines.Text(), text) {
			return
		}
	}
	f.t.Fatalf("the log is %q, want it to contain %q", f.logs(id, ""), text)
}

func (f *fixture) act(id, action string) {
	f.t.Helper()
	f.expect(http.StatusNoContent, "POST /containers/"+id+"/"+action, nil)
}

type inspection struct {
	State struct {
		Status   string
		ExitCode int
	}
	NetworkSettings struct {
		Ports    map[string][]struct{ HostPort string }
		Networks map[string]struct{ Gateway, IPAddress string }
	}
}

func (f *fixture) inspect(id string) inspection {
	f.t.Helper()
	return decode[inspection](f.expect(http.StatusOK, "GET /containers/"+id+"/json", nil))
}

// address returns where a container's port is published.
func (f *fixture) address(id, port string) string {
	f.t.Helper()
	return "localhost:" + f.inspect(id).NetworkSettings.Ports[port+"/tcp"][0].HostPort
}

func archiveOf(name, content string) []byte {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	_ = w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(content))}) // a buffer can't fail
	_, _ = io.WriteString(w, content)
	_ = w.Close()
	return archive.Bytes()
}

func (f *fixture) copy(id, path, content string) {
	f.t.Helper()
	f.expect(http.StatusOK, "PUT /containers/"+id+"/archive?path=/", archiveOf(path, content))
}

// demultiplex returns the content of a stream's frames.
func demultiplex(frames []byte) (text string) {
	for len(frames) > 0 {
		end := 8 + binary.BigEndian.Uint32(frames[4:])
		text, frames = text+string(frames[8:end]), frames[end:]
	}
	return text
}

func (f *fixture) logs(id, query string) string {
	f.t.Helper()
	return demultiplex(f.expect(http.StatusOK, "GET /containers/"+id+"/logs?stdout=1&stderr=1"+query, nil))
}

// exec runs a command in a container, and returns its exit code and both of its outputs.
func (f *fixture) exec(id string, command ...string) (exitCode int, output string) {
	f.t.Helper()
	exec := f.create("/containers/"+id+"/exec", object{"Cmd": command, "AttachStdout": true, "AttachStderr": true})
	output = demultiplex(f.expect(http.StatusOK, "POST /exec/"+exec+"/start", object{}))
	return *decode[struct{ ExitCode *int }](f.expect(http.StatusOK, "GET /exec/"+exec+"/json", nil)).ExitCode, output
}

// run runs a command that must succeed, and returns its output.
func (f *fixture) run(id, command string) string {
	f.t.Helper()
	code, output := f.exec(id, strings.Fields(command)...)
	if code != 0 {
		f.t.Fatalf("%s: exit code %d, want 0. Output: %s", command, code, output)
	}
	return output
}

func wantContains(t *testing.T, what, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("%s is %q, want it to contain %q", what, got, want)
	}
}
