package testcontainers

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// passedOnLabel marks a Kafka container that kbroker has passed to the engine. Its value is the reason.
const passedOnLabel = "kbroker.passed-on"

// peerKey is the key of the client's process ID in a request's context.
type peerKey struct{}

// recordUser records that the process of a request uses the container.
func (c *container) recordUser(r *http.Request) {
	pid, _ := r.Context().Value(peerKey{}).(int)
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	if !slices.Contains(c.users, pid) {
		c.users = append(slices.DeleteFunc(c.users, hasExited), pid)
	}
}

// isAbandoned reports whether Ryuk would remove the container: it belongs to a session, and its users have exited.
func (c *container) isAbandoned() (inSession bool) {
	for label, value := range c.spec.Labels {
		if strings.HasPrefix(label, "org.testcontainers.") && strings.Contains(label, "session") {
			if strings.Trim(value, "0-") == "" { // .NET's session for containers that must stay
				return false
			}
			inSession = true
		}
	}
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	c.users = slices.DeleteFunc(c.users, hasExited)
	return inSession && len(c.users) == 0
}

// makeRoom removes the abandoned containers that have the name or a fixed port of a new container. Ryuk can't, because
// it sees only the engine. Other containers stay, since a later process may still look for them.
func (s *Server) makeRoom(name string, ports map[string]string) {
	wanted := slices.Collect(maps.Values(ports))
	for _, c := range s.all() {
		conflicts := c.name == strings.TrimPrefix(name, "/")
		for _, port := range c.spec.publishedPorts() {
			isFixed := port != "" && port != "0"
			conflicts = conflicts || isFixed && slices.Contains(wanted, port)
		}
		if conflicts && c.idInEngine() == "" && c.isAbandoned() {
			c.remove()
		}
	}
}

// withReason returns a request to create a container, with the reason for passing it on in its labels.
func (r request) withReason(labels map[string]string, reason error) request {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(r.body, &fields) // createContainer has decoded it before
	labels[passedOnLabel] = reason.Error()
	fields["Labels"], _ = json.Marshal(labels)
	r.body, _ = json.Marshal(fields)
	return r
}

// whyNotServed returns why a Kafka container of the engine would go there again, or nil if no reason is known. Its
// command and variables don't count, because the engine has merged them with the image's.
func (s *Server) whyNotServed(ctx context.Context, id string) error {
	var inspected struct {
		spec            // of which the response has only HostConfig at this level
		Config          struct{ Labels map[string]string }
		NetworkSettings struct{ Networks map[string]endpoint }
	}
	_ = s.engine.call(ctx, request{method: http.MethodGet, target: "/containers/" + id + "/json"}, &inspected)
	if reason := inspected.Config.Labels[passedOnLabel]; reason != "" {
		return errors.New(reason)
	}
	inspected.NetworkingConfig.EndpointsConfig = inspected.NetworkSettings.Networks
	return (&container{server: s, spec: inspected.spec, networks: inspected.networks()}).checkSpec()
}

// isListed reports whether a container of the engine belongs in the response to a list request. Tests reuse what they
// find, so an earlier run's Kafka container is listed only if kbroker wouldn't serve it.
func (s *Server) isListed(r *http.Request, id string) bool {
	image, isEarlierKafka := s.engine.earlierKafka[id]
	if !isEarlierKafka {
		return true
	}
	reason := s.whyNotServed(r.Context(), id)
	if reason != nil && r.URL.Query().Get("filters") != "" {
		s.noteOnce("the tests may reuse the Docker engine's %s (%.12s), because %v", image, id, reason)
	}
	return reason != nil
}
