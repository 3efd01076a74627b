package testcontainers

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"runtime"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/httpjson"
)

const (
	// connectTimeout is how long an engine may take to respond at startup. Docker Desktop may have to wake its VM.
	connectTimeout = 30 * time.Second
	// handshakeTimeout limits the check whether an engine that has failed uses TLS.
	handshakeTimeout = 5 * time.Second
	// maxResponseBytes limits a response of the engine that is read here, rather than forwarded.
	maxResponseBytes = 64 << 20
)

// engine is a real Docker engine.
type engine struct {
	transport *http.Transport
	proxy     *httputil.ReverseProxy
	// ownSocket is the path of its socket on the machine that runs its containers.
	ownSocket string
	// earlierKafka has the images of the Kafka containers that it had at startup, by ID.
	earlierKafka map[string]string
}

func newEngine(address string) (*engine, error) {
	network, target, err := dialTarget(address)
	if err != nil {
		return nil, err
	}
	e := &engine{ownSocket: usualSocket, earlierKafka: map[string]string{}}
	if network == "unix" && runtime.GOOS == "linux" { // on other systems, the engine runs in a VM
		e.ownSocket = target
	}
	e.transport = &http.Transport{DisableCompression: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, target)
		}}
	e.proxy = &httputil.ReverseProxy{Transport: e.transport, FlushInterval: -1,
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: "docker", Path: versionOf(r.In)})
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			httpjson.Write(w, http.StatusBadGateway, object{"message": "kbroker: the Docker engine failed: " + err.Error()})
		}}
	return e, nil
}

// connect checks that the engine responds, and reads what it has.
func (e *engine) connect(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()

	var system struct{ OperatingSystem string }
	if err := e.call(ctx, request{method: http.MethodGet, target: "/info"}, &system); err != nil {
		return err
	}
	if strings.Contains(system.OperatingSystem, "Docker Desktop") { // it has a VM on Linux too
		e.ownSocket = usualSocket
	}

	var containers []struct{ ID, Image string }
	if err := e.call(ctx, request{method: http.MethodGet, target: "/containers/json?all=1"}, &containers); err != nil {
		return err
	}
	for _, c := range containers {
		if _, isKafka := recognize(c.Image); isKafka {
			e.earlierKafka[c.ID] = c.Image
		}
	}
	return nil
}

// usesTLS reports whether the engine responds to a TLS handshake with a certificate, whether it is trusted or not.
func (e *engine) usesTLS(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	conn, err := e.transport.DialContext(ctx, "", "")
	if err != nil {
		return false
	}
	defer conn.Close()

	err = tls.Client(conn, &tls.Config{ServerName: "localhost", RootCAs: x509.NewCertPool()}).HandshakeContext(ctx)
	_, hasCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	return hasCertificate
}

// request is a request for the engine. target is its path and query.
type request struct {
	method, target, contentType string
	body                        []byte
}

// saved returns a client's request, so that it can be sent to the engine later.
func saved(r *http.Request, body []byte) request {
	return request{r.Method, r.RequestURI, r.Header.Get("Content-Type"), body}
}

// forContainer returns a request that was saved for a container, with the engine's ID for that container.
func (r request) forContainer(id string) request {
	if version, rest, inPath := strings.Cut(r.target, "/containers/"); inPath {
		r.target = version + "/containers/" + id + rest[strings.IndexAny(rest+"?", "/?"):]
		return r
	}
	var membership object
	_ = json.Unmarshal(r.body, &membership) // changeMembership has decoded it before
	membership["Container"] = id
	r.body, _ = json.Marshal(membership)
	return r
}

// send sends a request, and returns the body of the response. The engine's errors keep their status.
func (e *engine) send(ctx context.Context, r request) ([]byte, error) {
	out, err := http.NewRequestWithContext(ctx, r.method, "http://docker"+r.target, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	out.Header.Set("Content-Type", cmp.Or(r.contentType, "application/json"))
	response, err := e.transport.RoundTrip(out)
	if err != nil {
		return nil, fmt.Errorf("kbroker: the Docker engine failed: %w", err)
	}
	defer response.Body.Close()

	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	if err != nil || response.StatusCode < http.StatusBadRequest {
		return body, err
	}
	var problem struct{ Message string }
	_ = json.Unmarshal(body, &problem) // the body may be plain text
	return nil, &apiError{response.StatusCode, cmp.Or(problem.Message, strings.TrimSpace(string(body)))}
}

// call is like send, and decodes the response.
func (e *engine) call(ctx context.Context, r request, into any) error {
	body, err := e.send(ctx, r)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

// create creates a Kafka container, and returns its ID. The client hasn't pulled the image, because inspectImage
// reports it as present.
func (e *engine) create(ctx context.Context, image string, creation request) (id string, err error) {
	var created struct{ ID string }
	err = e.call(ctx, creation, &created)
	if rejection, ok := errors.AsType[*apiError](err); !ok || rejection.status != http.StatusNotFound {
		return created.ID, err
	}
	if err := e.pull(ctx, image); err != nil {
		return "", errorf(http.StatusBadGateway, "kbroker: failed to pull %s: %v. Pull it with 'docker pull' first", image,
			err)
	}
	err = e.call(ctx, creation, &created)
	return created.ID, err
}

func (e *engine) pull(ctx context.Context, image string) error {
	if _, tag := splitImage(image); tag == "" && !strings.Contains(image, "@") {
		image += ":latest" // the engine would pull all tags
	}
	target := "/images/create?fromImage=" + url.QueryEscape(image)
	progress, err := e.send(ctx, request{method: http.MethodPost, target: target})
	if err != nil {
		return err
	}
	// An error after the start of the pull is one of the progress messages.
	for line := range bytes.Lines(progress) {
		var message struct{ Error string }
		if json.Unmarshal(line, &message) == nil && message.Error != "" {
			return errors.New(message.Error)
		}
	}
	return nil
}
