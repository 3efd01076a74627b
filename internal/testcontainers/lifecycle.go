package testcontainers

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/reset"
	"github.com/kbroker/kbroker/internal/testcontainers/shell"
)

const (
	// maxContainers limits the Kafka containers that exist at one time.
	maxContainers = 500
	// shortID is the length of the prefix of its ID that identifies a container.
	shortID = 12
)

func (s *Server) createContainer(w http.ResponseWriter, r *http.Request) error {
	c := &container{server: s, id: newID(), createdAt: time.Now(), status: created, files: new(shell.Files),
		memory: new(broker.Memory), history: new(reset.History)}
	body, err := readJSON(r, &c.spec)
	if err != nil {
		return err
	}
	s.makeRoom(r.URL.Query().Get("name"), c.spec.publishedPorts())
	c.recordUser(r)
	var isKafka bool
	if c.image, isKafka = recognize(c.spec.Image); !isKafka && !c.isRegistry() {
		return s.createOther(w, r, c.spec.Image, body)
	}
	c.name = cmp.Or(strings.TrimPrefix(r.URL.Query().Get("name"), "/"), "kafka-"+c.id[:shortID])
	c.spec.Hostname = cmp.Or(c.spec.Hostname, c.id[:shortID])
	c.creation = saved(r, body)
	c.networks = c.spec.networks()
	c.hostPorts = c.spec.publishedPorts()
	if err := c.files.Add(c.image.files()); err != nil {
		return err
	}

	// If the reason is known already, the client gets the engine's own ID, and nothing has to be replayed.
	if reason := c.checkSpec(); reason != nil && s.engine != nil {
		if err := c.passOn(r.Context(), reason); err != nil {
			return err
		}
		return respondCreated(w, c.idInEngine())
	}
	if err := s.add(c); err != nil {
		return err
	}
	return respondCreated(w, c.id)
}

// createOther creates a container that isn't Kafka.
func (s *Server) createOther(w http.ResponseWriter, r *http.Request, image string, body []byte) error {
	if s.engine == nil {
		const message = "%s isn't an image that kbroker serves. It needs a Docker engine, and %v"
		s.noteOnce(message, image, s.noEngine)
		s.countRejection(image, errors.New("it needs a Docker engine"))
		return unsupported(message, image, s.noEngine)
	}
	response, err := s.engine.send(r.Context(), saved(r, body))
	if err != nil {
		return err
	}
	s.count(&s.counts.PassedOn)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusCreated)
	_, _ = w.Write(response) // it fails only if the client is gone
	return nil
}

func (s *Server) add(c *container) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.containers) >= maxContainers {
		return errorf(http.StatusTooManyRequests, "kbroker: there are %d Kafka containers already. Remove those that the "+
			"tests no longer need", maxContainers)
	}
	for _, other := range s.containers {
		if other.hasName(c.name) { // the Go client looks for these words when it reuses a container
			return errorf(http.StatusConflict, "Conflict. The container name %q is already in use by container %q",
				"/"+c.name, other.id)
		}
	}
	s.containers[c.id] = c
	return nil
}

// all returns the containers, the latest first.
func (s *Server) all() []*container {
	s.mu.Lock()
	defer s.mu.Unlock()
	latestFirst := func(a, b *container) int { return b.createdAt.Compare(a.createdAt) }
	return slices.SortedFunc(maps.Values(s.containers), latestFirst)
}

// find returns the container with an ID or a name, or nil.
func (s *Server) find(reference string) *container {
	for _, c := range s.all() {
		startsAnID := strings.HasPrefix(c.id, reference) || strings.HasPrefix(c.idInEngine(), reference)
		isID := startsAnID && len(reference) >= shortID
		if isID || c.hasName(reference) {
			return c
		}
	}
	return nil
}

func (c *container) hasName(name string) bool { return c.name == name && c.idInEngine() == "" }

// idInEngine returns the container's ID in the engine, or "" if it hasn't been passed on.
func (c *container) idInEngine() string {
	id, _ := c.engineID.Load().(string)
	return id
}

func notFound(reference string) error {
	return errorf(http.StatusNotFound, "No such container: %s", reference)
}

// containerHandler responds to a request for a container that hasn't been passed on.
type containerHandler func(w http.ResponseWriter, r *http.Request, c *container) error

// onContainer returns a handler that calls h for kbroker's containers, and forwards the requests for the engine's.
func (s *Server) onContainer(h containerHandler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		reference := r.PathValue("id")
		c := s.find(reference)
		switch {
		case c == nil && s.engine == nil:
			return notFound(reference)
		case c == nil:
			return s.forward(w, r)
		case c.idInEngine() == "":
			c.recordUser(r)
			return h(w, r, c)
		}

		id := c.idInEngine()
		if r.Method == http.MethodDelete {
			if _, err := s.engine.send(r.Context(), saved(r, nil).forContainer(id)); err != nil {
				return err
			}
			c.remove()
			w.WriteHeader(http.StatusNoContent)
			return nil
		}
		r.URL.Path, r.URL.RawPath = strings.Replace(r.URL.Path, "/containers/"+reference, "/containers/"+id, 1), ""
		return s.forward(w, r)
	}
}

// change calls do with the container's mutex. If do succeeds, the response has no content.
func (c *container) change(w http.ResponseWriter, do func() error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.status == removed || c.idInEngine() != "" { // another request came first
		return notFound(c.id)
	}
	if err := do(); err != nil {
		return err
	}
	if c.status == exited && c.spec.HostConfig.AutoRemove {
		c.removeLocked()
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// errNotModified is the response if a container already has the state that was asked for.
var errNotModified = &apiError{status: http.StatusNotModified}

// need returns an error unless the container has one of these states.
func (c *container) need(wanted ...status) error {
	if slices.Contains(wanted, c.status) {
		return nil
	}
	return errorf(http.StatusConflict, "Container %s is not %s: it is %s", c.id, wanted[0], c.status)
}

func startContainer(w http.ResponseWriter, r *http.Request, c *container) error {
	defer c.awaitDirectStart()
	outcome := c.rehearse(r.Context())
	return c.change(w, func() error {
		if c.run != nil {
			return errNotModified
		}
		return c.start(r, outcome)
	})
}

func stopContainer(w http.ResponseWriter, _ *http.Request, c *container) error {
	return c.change(w, func() error {
		if c.run == nil {
			return errNotModified
		}
		c.exit(exitTerminated)
		return nil
	})
}

func restartContainer(w http.ResponseWriter, r *http.Request, c *container) error {
	defer c.awaitDirectStart()
	outcome := c.rehearse(r.Context())
	return c.change(w, func() error {
		c.exit(exitTerminated)
		return c.start(r, outcome)
	})
}

func killContainer(w http.ResponseWriter, r *http.Request, c *container) error {
	return c.change(w, func() error {
		if err := c.need(running, paused); err != nil {
			return err
		}
		switch signal := strings.TrimPrefix(strings.ToUpper(r.URL.Query().Get("signal")), "SIG"); signal {
		case "", "KILL", "9":
			c.exit(exitKilled)
		case "TERM", "15":
			c.exit(exitTerminated)
		default:
			return unsupported("a container that kbroker serves takes only SIGKILL and SIGTERM, not %s", signal)
		}
		return nil
	})
}

func pauseContainer(w http.ResponseWriter, _ *http.Request, c *container) error {
	return c.change(w, func() error {
		if err := c.need(running); err != nil {
			return err
		}
		c.setPaused(true)
		return nil
	})
}

func unpauseContainer(w http.ResponseWriter, _ *http.Request, c *container) error {
	return c.change(w, func() error {
		if err := c.need(paused); err != nil {
			return err
		}
		c.setPaused(false)
		return nil
	})
}

func removeContainer(w http.ResponseWriter, r *http.Request, c *container) error {
	return c.change(w, func() error {
		if c.run != nil && !isSet(r, "force") {
			return errorf(http.StatusConflict, "You cannot remove a running container %s. Stop it, or force the removal", c.id)
		}
		c.removeLocked()
		return nil
	})
}

// awaitContainer responds when the container's present run has ended.
func awaitContainer(w http.ResponseWriter, r *http.Request, c *container) error {
	c.mu.Lock()
	run, neverStarted := c.run, c.status == created
	c.mu.Unlock()
	if neverStarted {
		return unsupported("waiting for a container that hasn't started isn't supported")
	}

	w.Header().Set("Content-Type", "application/json")
	_ = http.NewResponseController(w).Flush() // clients go on once they have the header
	if run != nil {
		select {
		case <-run.ctx.Done():
		case <-r.Context().Done():
			return nil
		}
	}
	c.mu.Lock()
	code := c.exitCode
	c.mu.Unlock()
	_ = json.NewEncoder(w).Encode(object{"StatusCode": code}) // it fails only if the client is gone
	return nil
}

func unsupportedAction(_ http.ResponseWriter, r *http.Request, _ *container) error {
	return unsupported("%s %s isn't supported for a container that kbroker serves", r.Method, r.PathValue("action"))
}
