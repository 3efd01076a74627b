package testcontainers

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/httpjson"
	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// apiVersion is the version of the Engine API that the server reports when there is no engine.
	apiVersion = "1.44"
	// maxBodyBytes limits the body of a request other than an archive.
	maxBodyBytes  = 4 << 20
	headerTimeout = time.Minute
	// maxRejections limits the rejections that are kept for the end of the run.
	maxRejections = 50
)

// Brokers runs the brokers of the containers. Its methods are called concurrently.
type Brokers interface {
	// Configure reads a broker's variables, as NAME=VALUE. A later variable overrides an earlier one.
	Configure(variables []string) (*config.Config, error)
	// Start starts a broker.
	Start(ctx context.Context, cfg *config.Config, log io.Writer, deps broker.Deps) (*broker.Broker, error)
	// Stop calls stop, which stops the broker and returns the reason if it had failed.
	Stop(container string, b *broker.Broker, stop func() error)
}

// Options configures a Server.
type Options struct {
	Brokers Brokers
	// Environment is the environment of the process. It says where the engine is.
	Environment []string
	// IgnoreTags keeps an image's tag from selecting the Kafka release.
	IgnoreTags bool
	// Version is kbroker's version.
	Version string
	// Notef tells the user about a decision.
	Notef func(format string, args ...any)
}

// Counts says what has become of the containers of a run.
type Counts struct{ Served, PassedOn, Rejected int }

// Server serves the API on a Unix socket.
type Server struct {
	Options
	socket string
	lock   io.Closer // tells later runs that the socket is in use; may be nil
	engine *engine   // nil if there is none
	// noEngine says why there is no engine.
	noEngine error
	routes   *http.ServeMux
	http     *http.Server
	ctx      context.Context // ends all requests
	cancel   context.CancelFunc

	mu         sync.Mutex
	containers map[string]*container // by ID
	execs      []*execution          // the latest maxExecs, the oldest first
	networks   map[string]*network   // by ID; used only if there is no engine
	counts     Counts
	rejections []string        // distinct, the first maxRejections
	notes      map[string]bool // what noteOnce has said
}

// Start looks for an engine and opens the socket. It fails if the tests would not use the socket, or could not reach
// the engine's containers.
func Start(ctx context.Context, o Options) (*Server, error) {
	s := &Server{Options: o, containers: map[string]*container{}, networks: map[string]*network{},
		notes: map[string]bool{}}
	addresses, err := engineAddresses(variablesOf(o.Environment))
	if err != nil {
		return nil, err
	}
	if err := s.findEngine(ctx, addresses); err != nil {
		return nil, err
	}
	listener, err := s.listen(ctx)
	if err != nil {
		return nil, fmt.Errorf("failed to open a socket for Testcontainers: %w", err)
	}

	s.addRoutes()
	// The tests still need their containers while they clean up after Ctrl-C.
	s.ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	s.http = &http.Server{Handler: http.HandlerFunc(s.serveHTTP), ReadHeaderTimeout: headerTimeout,
		BaseContext: func(net.Listener) context.Context { return s.ctx },
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, peerKey{}, peerOf(conn))
		},
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)}
	go func() { _ = s.http.Serve(listener) }() // it ends only with Close
	return s, nil
}

// Close kills the brokers and removes the socket. Containers that were passed on are left to Testcontainers.
func (s *Server) Close() (Counts, error) {
	s.cancel()
	_ = s.http.Close() // an error would be that of closing the socket, which is removed anyway
	for _, c := range s.all() {
		c.remove()
	}
	if s.engine != nil {
		s.engine.transport.CloseIdleConnections()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts, s.removeSocket()
}

// handler responds to a request, or returns an error to respond with.
type handler func(w http.ResponseWriter, r *http.Request) error

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	err := h(w, r)
	if err == nil {
		return
	}
	status := http.StatusInternalServerError
	if rejection, ok := errors.AsType[*apiError](err); ok {
		status = rejection.status
	}
	httpjson.Write(w, status, object{"message": err.Error()})
}

func (s *Server) addRoutes() {
	routes := map[string]handler{
		"/":                             s.forward,
		"/_ping":                        s.withoutEngine(ping),
		"GET /version":                  s.withoutEngine(version),
		"GET /info":                     s.withoutEngine(info),
		"POST /{kind}/prune":            s.withoutEngine(constant(object{})),
		"GET /volumes":                  s.withoutEngine(constant(object{"Volumes": []object{}})),
		"GET /images/json":              s.withoutEngine(constant([]object{})),
		"GET /images/{name...}":         s.inspectImage,
		"POST /images/create":           s.pullImage,
		"GET /networks":                 s.withoutEngine(s.listNetworks),
		"POST /networks/create":         s.withoutEngine(s.createNetwork),
		"GET /networks/{id}":            s.withoutEngine(s.inspectNetwork),
		"DELETE /networks/{id}":         s.withoutEngine(s.removeNetwork),
		"POST /networks/{id}/{action}":  s.changeMembership,
		"GET /containers/json":          s.listContainers,
		"POST /containers/create":       s.createContainer,
		"DELETE /containers/{id}":       s.onContainer(removeContainer),
		"/containers/{id}/{action...}":  s.onContainer(unsupportedAction),
		"GET /containers/{id}/json":     s.onContainer(inspectContainer),
		"GET /containers/{id}/logs":     s.onContainer(streamLogs),
		"PUT /containers/{id}/archive":  s.onContainer(copyArchive),
		"GET /containers/{id}/archive":  s.onContainer(sendArchive),
		"POST /containers/{id}/start":   s.onContainer(startContainer),
		"POST /containers/{id}/stop":    s.onContainer(stopContainer),
		"POST /containers/{id}/restart": s.onContainer(restartContainer),
		"POST /containers/{id}/kill":    s.onContainer(killContainer),
		"POST /containers/{id}/pause":   s.onContainer(pauseContainer),
		"POST /containers/{id}/unpause": s.onContainer(unpauseContainer),
		"POST /containers/{id}/wait":    s.onContainer(awaitContainer),
		"POST /containers/{id}/exec":    s.onContainer(s.createExec),
		"POST /exec/{id}/start":         s.onExec(s.startExec),
		"GET /exec/{id}/json":           s.onExec(inspectExec),
	}
	s.routes = http.NewServeMux()
	for pattern, h := range routes {
		s.routes.Handle(pattern, h)
	}
}

var versionPrefix = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^/v\d+\.\d+`) })

// versionOf returns the prefix of a request's path that names the client's API version, such as "/v1.44", or "".
func versionOf(r *http.Request) string { return versionPrefix().FindString(r.RequestURI) }

func (s *Server) serveHTTP(w http.ResponseWriter, r *http.Request) {
	http.StripPrefix(versionOf(r), s.routes).ServeHTTP(w, r)
}

// forward passes a request to the engine.
func (s *Server) forward(w http.ResponseWriter, r *http.Request) error {
	if s.engine == nil {
		return unsupported("%s %s needs a Docker engine, and %v", r.Method, r.URL.Path, s.noEngine)
	}
	if wantsStream(r) {
		return s.engine.forwardStream(s.ctx, w, r)
	}
	s.engine.proxy.ServeHTTP(w, r)
	return nil
}

// withoutEngine returns a handler that is h if there is no engine, and forwards the request otherwise.
func (s *Server) withoutEngine(h handler) handler {
	if s.engine == nil {
		return h
	}
	return s.forward
}

func ping(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Api-Version", apiVersion)
	w.Header().Set("Ostype", "linux")
	_, _ = io.WriteString(w, "OK") // it fails only if the client is gone
	return nil
}

// engineVersion is the Docker release that has apiVersion. Testcontainers compares it with the oldest that it supports.
const engineVersion = "25.0.0"

func version(w http.ResponseWriter, _ *http.Request) error {
	return respond(w, object{"Version": engineVersion, "ApiVersion": apiVersion, "MinAPIVersion": "1.24", "Os": "linux",
		"Arch": runtime.GOARCH, "Platform": object{"Name": "kbroker"}})
}

func info(w http.ResponseWriter, _ *http.Request) error {
	return respond(w, object{"Name": "kbroker", "ServerVersion": engineVersion, "OperatingSystem": "kbroker",
		"OSType": "linux", "Architecture": runtime.GOARCH, "NCPU": runtime.NumCPU(), "MemTotal": 0, "Labels": []string{},
		"Runtimes": object{}, "IndexServerAddress": "https://index.docker.io/v1/"})
}

// noteOnce tells the user something, unless it has been said before.
func (s *Server) noteOnce(format string, args ...any) {
	const maxRemembered = 1000
	note := fmt.Sprintf(format, args...)
	s.mu.Lock()
	said := s.notes[note]
	if len(s.notes) < maxRemembered {
		s.notes[note] = true
	}
	s.mu.Unlock()
	if !said {
		s.Notef("%s", note)
	}
}

// count adds a container to one of s.counts.
func (s *Server) count(counter *int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*counter++
}

// countRejection counts a container that runs neither here nor in the engine.
func (s *Server) countRejection(image string, reason error) {
	rejection := fmt.Sprintf("%s, because %v", image, reason)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts.Rejected++
	if len(s.rejections) < maxRejections && !slices.Contains(s.rejections, rejection) {
		s.rejections = append(s.rejections, rejection)
	}
}

// Rejections names the images of the rejected containers, each with the reason.
func (s *Server) Rejections() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.rejections)
}

// object is a JSON object.
type object = map[string]any

// apiError is an error with an HTTP status other than 500.
type apiError struct {
	status  int
	message string
}

func (e *apiError) Error() string { return e.message }

func errorf(status int, format string, args ...any) error {
	return &apiError{status, fmt.Sprintf(format, args...)}
}

// unsupported returns the error for something that a real engine would do. Clients don't retry its status.
func unsupported(format string, args ...any) error {
	return errorf(http.StatusNotImplemented, "kbroker: "+format, args...)
}

func respond(w http.ResponseWriter, body any) error {
	httpjson.Write(w, http.StatusOK, body)
	return nil
}

func respondCreated(w http.ResponseWriter, id string) error {
	httpjson.Write(w, http.StatusCreated, object{"Id": id, "Warnings": []string{}})
	return nil
}

func constant(body any) handler {
	return func(w http.ResponseWriter, _ *http.Request) error { return respond(w, body) }
}

// readBody reads a request's body, and leaves a copy in the request for the engine.
func readBody(r *http.Request, limit int64) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, limit+1))
	if err != nil {
		return nil, errorf(http.StatusBadRequest, "failed to read the request: %v", err)
	}
	if int64(len(body)) > limit {
		return nil, errorf(http.StatusRequestEntityTooLarge, "kbroker: the request is larger than %d MiB", limit>>20)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return body, nil
}

// readJSON is like readBody, and also decodes the body.
func readJSON(r *http.Request, into any) ([]byte, error) {
	body, err := readBody(r, maxBodyBytes)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(body, into); err != nil {
		return nil, errorf(http.StatusBadRequest, "invalid JSON: %v", err)
	}
	return body, nil
}

// isSet reports whether a boolean query parameter is true.
func isSet(r *http.Request, name string) bool {
	switch r.URL.Query().Get(name) {
	case "", "0", "no", "false", "False", "none":
		return false
	}
	return true
}

// newID returns a random ID in Docker's format.
func newID() string {
	var id [32]byte
	rand.Read(id[:])
	return hex.EncodeToString(id[:])
}
