package kbroker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"
)

const (
	connectTimeout = 10 * time.Second
	// responseTimeout is how long a response may take. It exceeds the broker's longest wait, which is one hour.
	responseTimeout = 61 * time.Minute
)

// server is a client for a broker's HTTP API.
type server struct {
	url, host string
	login     *url.Userinfo
	client    *http.Client
}

func newServer(given string) (*server, error) {
	if given = strings.TrimSpace(given); !strings.Contains(given, "://") {
		given = "http://" + given
	}
	u, err := url.Parse(given)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, errors.New("the broker URL must point to its HTTP port, such as http://localhost:9644")
	}
	// Don't use a proxy, which couldn't reach local ports. Don't keep idle connections, which tests would count as leaks.
	transport := &http.Transport{DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext, DisableKeepAlives: true,
		ResponseHeaderTimeout: responseTimeout}
	return &server{url: u.Scheme + "://" + u.Host + strings.TrimSuffix(strings.TrimRight(u.EscapedPath(), "/"), "/v1"),
		host: u.Hostname(), login: u.User, client: &http.Client{Transport: transport}}, nil
}

// open sends a request. The connection lasts until the response body is closed.
func (s *server) open(method, path string, body any) (status int, responseBody io.ReadCloser, err error) {
	var content []byte
	if body != nil {
		if content, err = json.Marshal(body); err != nil {
			return 0, nil, err
		}
	}
	request, err := http.NewRequestWithContext(context.Background(), method, s.url+path, bytes.NewReader(content))
	if err != nil {
		return 0, nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if s.login != nil {
		password, _ := s.login.Password()
		request.SetBasicAuth(s.login.Username(), password)
	}
	response, err := s.client.Do(request) //nolint:bodyclose // the caller closes it
	if err != nil {
		return 0, nil, fmt.Errorf("failed to reach kbroker at %s: %w", s.url, errors.Unwrap(err))
	}
	return response.StatusCode, response.Body, nil
}

func (s *server) call(method, path string, body, result any) error {
	status, response, err := s.open(method, path, body)
	if err != nil {
		return err
	}
	defer response.Close()
	content, err := io.ReadAll(response)
	var rejection struct {
		Error, Message string
		Allowed        []string
	}
	switch {
	case err != nil:
		return err
	case status < 300 && json.Valid(content):
		if result == nil {
			return nil
		}
		return json.Unmarshal(content, result)
	case json.Unmarshal(content, &rejection) != nil || rejection.Error+rejection.Message == "":
		return fmt.Errorf("unexpected response to %s %s%s: %d %.300s", method, s.url, path, status,
			bytes.TrimSpace(content))
	case len(rejection.Allowed) > 0:
		return fmt.Errorf("%s (valid values: %s)", rejection.Error, strings.Join(rejection.Allowed, ", "))
	}
	return errors.New(cmp.Or(rejection.Error, rejection.Message))
}

// bootstrap returns the brokers' addresses. A wildcard address is replaced with the URL's host.
func (s *server) bootstrap(root string) (string, error) {
	var brokers []struct{ Addresses []string }
	if err := s.call("GET", root+"/brokers", nil, &brokers); err != nil {
		return "", err
	}
	var all []string
	for _, b := range brokers {
		if len(b.Addresses) == 0 {
			continue
		}
		host, port, _ := net.SplitHostPort(b.Addresses[0])
		if host == "" || net.ParseIP(host).IsUnspecified() {
			host = s.host
		}
		all = append(all, net.JoinHostPort(host, port))
	}
	return strings.Join(all, ","), nil
}

func (s *server) startCluster(brokers int, topics []NewTopic, o options) (*Kafka, error) {
	request := struct {
		Brokers      int        `json:"brokers"`
		Topics       []NewTopic `json:"topics,omitempty"`
		Security     string     `json:"security,omitempty"`
		KafkaVersion string     `json:"kafkaVersion,omitempty"`
		Setup        bool       `json:"setup,omitempty"`
	}{brokers, topics, o.security, cmp.Or(o.kafkaVersion, os.Getenv("KBROKER_KAFKA_VERSION")), o.hostSetup}
	var created struct {
		Control  string
		Security Security
	}
	if err := s.call("POST", "/v1/clusters", request, &created); err != nil {
		return nil, err
	}
	_, hold, err := s.open("GET", created.Control+"/hold", nil) // the cluster stops when this connection closes
	if err != nil {
		return nil, err
	}
	k := &Kafka{server: s, root: created.Control, options: o, security: created.Security, baselines: new(baselines),
		holders: new(holders)}
	k.stop = sync.OnceFunc(func() {
		_ = s.call("DELETE", created.Control, nil, nil) // if this fails, closing the connection stops the cluster
		hold.Close()
	})
	if k.bootstrap, err = s.bootstrap(k.root); err != nil {
		k.Close()
		return nil, err
	}
	return k, nil
}
