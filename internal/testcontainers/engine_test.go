package testcontainers

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// fakeEngine records its requests. It has no image until one is pulled, and gives each container the ID "real".
type fakeEngine struct {
	mu       sync.Mutex
	requests []string
	pulled   bool
	created  []byte // the body of the latest creation
	earlier  string // the inspection of the Kafka container that it has from the start
}

func newFixtureWithEngine(t *testing.T) (*fixture, *fakeEngine) {
	e := &fakeEngine{}
	server := httptest.NewServer(e)
	t.Cleanup(server.Close)
	f := newFixture(t, "tcp://"+server.Listener.Addr().String())
	e.take()
	return f, e
}

func (e *fakeEngine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	line := r.Method + " " + r.RequestURI
	if strings.HasSuffix(r.URL.Path, "/connect") {
		line += " " + string(body)
	}
	e.requests = append(e.requests, line)

	switch path := strings.TrimPrefix(r.URL.Path, "/v1.41"); {
	case path == "/containers/json":
		fmt.Fprint(w, `[{"Id": "earlier", "Image": "apache/kafka:4.1.1"}, {"Id": "database", "Image": "postgres"}]`)
	case path == "/containers/earlier/json":
		fmt.Fprint(w, e.earlier)
	case path == "/images/create" && strings.Contains(r.URL.RawQuery, "private"):
		fmt.Fprint(w, `{"status": "Pulling"}`+"\n"+`{"error": "access denied"}`+"\n")
	case path == "/images/create":
		e.pulled = true
	case path == "/containers/create" && !e.pulled:
		http.Error(w, `{"message": "No such image"}`, http.StatusNotFound)
	case path == "/containers/create":
		e.created = body
		w.WriteHeader(http.StatusCreated)
		fmt.Fprint(w, `{"Id": "real"}`)
	default:
		fmt.Fprint(w, "{}")
	}
}

// take returns the requests since the last call.
func (e *fakeEngine) take() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	requests := strings.Join(e.requests, "\n")
	e.requests = nil
	return requests
}

func TestEngine_gets_other_containers_unchanged_and_no_served_one(t *testing.T) {
	f, e := newFixtureWithEngine(t)
	f.expect(http.StatusOK, "GET /images/apache/kafka:3.9.1/json", nil)
	id, _ := f.startModule()
	f.run(id, listTopics)
	f.expect(http.StatusNotImplemented, "POST /networks/shop/connect", object{"Container": id})
	expect.Equal(t, "the engine's share of a served container", e.take(), "")

	f.expect(http.StatusNotFound, "POST /containers/create", object{"Image": "postgres"})
	f.expect(http.StatusOK, "POST /images/create?fromImage=postgres", nil)
	expect.Equal(t, "the ID", f.create("/containers/create?name=db", object{"Image": "postgres"}), "real")
	f.expect(http.StatusOK, "GET /containers/real/logs?follow=1", nil)
	f.expect(http.StatusOK, "GET /version", nil)
	expect.Equal(t, "the engine's requests", e.take(), `POST /v1.41/containers/create
POST /v1.41/images/create?fromImage=postgres
POST /v1.41/containers/create?name=db
GET /v1.41/containers/real/logs?follow=1
GET /v1.41/version`)

	var listed []string
	for _, entry := range decode[[]struct{ ID string }](f.expect(http.StatusOK, "GET /containers/json", nil)) {
		listed = append(listed, entry.ID)
	}
	expect.Equal(t, "the list", fmt.Sprint(listed), fmt.Sprint([]string{id, "database"}))
	expect.Equal(t, "the counts", f.server.counts, Counts{Served: 1, PassedOn: 1})
}

func TestEngine_gets_a_Kafka_container_at_its_start_and_the_ID_stays_valid(t *testing.T) {
	f, e := newFixtureWithEngine(t)
	id := f.create("/containers/create?name=kafka", moduleSpec())
	f.copy(id, "/etc/kafka/secrets/keystore.jks", "")
	f.expect(http.StatusOK, "POST /networks/shop/connect", object{"Container": id})
	f.act(id, "start")
	f.expect(http.StatusOK, "GET /containers/"+id+"/json", nil)
	f.expect(http.StatusNoContent, "DELETE /containers/"+id+"?force=1", nil)

	expect.Equal(t, "the engine's requests", e.take(), `POST /v1.41/containers/create?name=kafka
POST /images/create?fromImage=apache%2Fkafka%3A3.9.1
POST /v1.41/containers/create?name=kafka
PUT /v1.41/containers/real/archive?path=/
POST /v1.41/networks/shop/connect {"Container":"real"}
POST /v1.41/containers/real/start
GET /v1.41/containers/real/json
DELETE /v1.41/containers/real?force=1`)
	wantContains(t, "the note", f.said(), "passing apache/kafka:3.9.1 to the Docker engine, because it joins a network")
	expect.Equal(t, "the counts", f.server.counts, Counts{PassedOn: 1})
}

func TestEngine_gets_a_Kafka_container_at_its_creation_if_the_reason_is_known(t *testing.T) {
	f, _ := newFixtureWithEngine(t)
	onNetwork := object{"Image": "private/apache/kafka", "HostConfig": object{"NetworkMode": "shop"}}
	wantContains(t, "the error", string(f.expect(http.StatusBadGateway, "POST /containers/create", onNetwork)),
		"failed to pull private/apache/kafka: access denied")

	onNetwork["Image"] = "apache/kafka"
	expect.Equal(t, "the ID", f.create("/containers/create", onNetwork), "real")
}

func TestCommandEnvironment(t *testing.T) {
	withEngine, _ := newFixtureWithEngine(t)
	variables := variablesOf(withEngine.server.CommandEnvironment())
	expect.Equal(t, socketOverride, variables[socketOverride], usualSocket)
	expect.Equal(t, "Ryuk's switch with an engine", variables["TESTCONTAINERS_RYUK_DISABLED"], "")

	s := newFixture(t, "none").server
	s.Environment = append(s.Environment, "DOCKER_TLS_VERIFY=1", "TC_HOST=docker", hostOverride+"=docker", "OWN=kept")
	variables = variablesOf(s.CommandEnvironment())
	for name, want := range map[string]string{"DOCKER_HOST": "unix://" + s.socket, "DOCKER_TLS_VERIFY": "", "TC_HOST": "",
		hostOverride: "localhost", "TESTCONTAINERS_RYUK_DISABLED": "true", "OWN": "kept"} {
		expect.Equal(t, name, variables[name], want)
	}
}

func TestEngineAddresses_follow_the_order_of_the_clients(t *testing.T) {
	home := t.TempDir()
	variables := map[string]string{"HOME": home}
	write := func(name, content string) {
		testkit.Check(t, os.MkdirAll(filepath.Dir(filepath.Join(home, name)), 0o700))
		testkit.WriteFile(t, filepath.Join(home, name), content)
	}
	check := func(want string) {
		t.Helper()
		addresses, err := engineAddresses(variables)
		wantContains(t, "the result", fmt.Sprint(addresses, err), want)
	}

	check("[unix:///var/run/docker.sock ")
	write(".docker/config.json", `{"currentContext": "colima"}`)
	write(fmt.Sprintf(".docker/contexts/meta/%x/meta.json", sha256.Sum256([]byte("colima"))),
		`{"Endpoints": {"docker": {"Host": "unix:///context"}}}`)
	check("[unix:///context unix:///var/run/docker.sock ")
	write(".testcontainers.properties", "docker.host=unix\\:///properties\r\n")
	check("[unix:///properties unix:///context unix:///var")
	variables["DOCKER_HOST"] = "unix:///variable"
	check("[unix:///variable unix:///properties unix:///context unix:///var")
	variables["DOCKER_HOST"] = "ssh://remote"
	check("isn't on this machine")
	write(".testcontainers.properties", "tc.host = tcp://127.0.0.1:1")
	check("sets tc.host")
}

func TestFindEngine_tries_each_address_and_says_why_it_failed(t *testing.T) {
	f := newFixture(t, "none")
	working, broken := httptest.NewServer(&fakeEngine{}), httptest.NewServer(http.NotFoundHandler())
	defer working.Close()
	defer broken.Close()
	stale := "unix://" + filepath.Join(filepath.Dir(f.server.socket), "absent")

	testkit.Check(t, f.server.findEngine(t.Context(), []string{stale, broken.URL}))
	expect.Equal(t, "why there is no engine", f.server.noEngine.Error(),
		"no engine responds at "+stale+" (no such file or directory) or "+broken.URL+" (404 page not found)")
	err := f.server.findEngine(t.Context(), []string{"ssh://remote", stale})
	wantContains(t, "the error with only a remote context", fmt.Sprint(err), "isn't on this machine")

	testkit.Check(t, f.server.findEngine(t.Context(), []string{"ssh://remote", stale, working.URL}))
	wantContains(t, "the note", f.said(), "using the Docker engine at "+working.URL+", because none responds at ssh:")
}

func TestFindEngine_names_TLS_as_the_cause(t *testing.T) {
	encrypted := httptest.NewUnstartedServer(&fakeEngine{})
	encrypted.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	encrypted.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	encrypted.StartTLS()
	defer encrypted.Close()

	s, address := newFixture(t, "none").server, "tcp://"+encrypted.Listener.Addr().String()
	testkit.Check(t, s.findEngine(t.Context(), []string{address}))
	wantContains(t, "why there is no engine", s.noEngine.Error(), address+" (it uses TLS")
}

func TestEngine_lists_an_earlier_Kafka_container_only_if_it_would_go_there_again(t *testing.T) {
	f, e := newFixtureWithEngine(t)
	withFile := f.create("/containers/create", moduleSpec())
	f.copy(withFile, "/etc/kafka/secrets/keystore.jks", "")
	f.act(withFile, "start")
	wantContains(t, "the labels in the engine", string(e.created), `"session":"a"`)

	for inspection, reason := range map[string]string{
		`{"Config": {"Cmd": ["own"]}, "NetworkSettings": {"Networks": {"bridge": {}}}}`: "",
		`{"NetworkSettings": {"Networks": {"shop": {}}}}`:                               "it joins a network",
		`{"HostConfig": {"Binds": ["/a:/b"]}}`:                                          "it mounts /a:/b",
		`{"Config": ` + string(e.created) + `}`:                                         "it has the file",
	} {
		e.earlier = inspection
		list := string(f.expect(http.StatusOK, `GET /containers/json?filters={"label":["hash"]}`, nil))
		expect.Equal(t, "whether the list has "+inspection, strings.Contains(list, "earlier"), reason != "")
		if reason != "" {
			wantContains(t, "the note", f.said(), "engine's apache/kafka:4.1.1 (earlier), because "+reason)
		}
	}
}

func TestEngine_streams_pass_unchanged(t *testing.T) {
	const raw = "HTTP/1.1 200 OK\r\nContent-Type: application/vnd.docker.raw-stream\r\n\r\n"
	const upgraded = "HTTP/1.1 101 UPGRADED\r\nUpgrade: tcp\r\nConnection: Upgrade\r\n\r\n"
	const notFound = "HTTP/1.1 404 Not Found\r\nContent-Length: 2\r\n\r\n{}"
	const sized, chunked = "Content-Length: 2\r\n\r\n{}", "Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n"
	for _, c := range []struct{ path, rest, response, want string }{
		{"/exec/e/start", "Connection: Upgrade\r\nUpgrade: tcp\r\n" + sized + "input", upgraded, upgraded + "{}input"},
		{"/exec/e/start", sized, raw, raw + "{}"},
		{"/exec/e/start", chunked, raw, raw + "2\r\n{}\r\n"}, // Node.js leaves the body open
		{"/containers/c/attach?stream=1", "\r\ninput", raw, raw + "input"},
		{"/exec/e/start", sized, notFound, strings.Replace(notFound, "Content", "Connection: close\r\nContent", 1)},
	} {
		// After its response, the engine echoes all that follows the request's header.
		engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.RequestURI != "/v1.41"+c.path {
				fmt.Fprint(w, "null")
				return
			}
			conn, input, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			fmt.Fprint(conn, c.response, string(testkit.Must(io.ReadAll(input))))
		}))
		defer engine.Close()

		conn := testkit.Must(new(net.Dialer).DialContext(t.Context(), "unix", newFixture(t, engine.URL).server.socket))
		defer conn.Close()
		testkit.Check(t, conn.SetDeadline(time.Now().Add(hangTimeout)))
		fmt.Fprintf(conn, "POST /v1.41%s HTTP/1.1\r\nHost: docker\r\n%s", c.path, c.rest)
		testkit.Check(t, conn.(*net.UnixConn).CloseWrite())
		expect.Equal(t, "the response to "+c.path, string(testkit.Must(io.ReadAll(conn))), c.want)
	}
}

func TestEngine_must_have_its_ports_on_localhost(t *testing.T) {
	for address, want := range map[string]string{"tcp://docker:2375": "isn't on this machine",
		"ssh://localhost": "isn't on this machine", "tcp://localhost:2375": "<nil>", "unix:///a": "<nil>"} {
		_, _, err := dialTarget(address)
		wantContains(t, "the error for "+address, fmt.Sprint(err), want)
	}
	for _, c := range []struct {
		variable    string
		inContainer bool
		want        string
	}{
		{"", false, "<nil>"},
		{"", true, "runs in a container"},
		{hostOverride + "=localhost", true, "<nil>"},
		{hostOverride + "=docker", false, hostOverride + " is docker"},
		{"TC_HOST=docker", false, "TC_HOST is docker"},
	} {
		err := checkPortsAreLocal(variablesOf([]string{c.variable}), c.inContainer)
		wantContains(t, fmt.Sprintf("the error for %+v", c), fmt.Sprint(err), c.want)
	}
}
