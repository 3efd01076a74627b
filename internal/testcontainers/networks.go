package testcontainers

import (
	"net/http"
	"slices"
)

// maxNetworks limits the networks that exist at one time.
const maxNetworks = 1000

// network is a network when there is no engine. It is only a name, because no other container can join it.
type network struct {
	ID     string `json:"Id"`
	Name   string
	Driver string
	Labels map[string]string
	IPAM   object
}

// Clients that run in a container look for published ports at the bridge's gateway.
var bridge = network{ID: "bridge", Name: "bridge", Driver: "bridge",
	IPAM: object{"Config": []object{{"Subnet": "127.0.0.0/8", "Gateway": "127.0.0.1"}}}}

func (s *Server) createNetwork(w http.ResponseWriter, r *http.Request) error {
	var n network
	if _, err := readJSON(r, &n); err != nil {
		return err
	}
	n.ID = newID()
	if _, err := s.findNetwork(n.Name); err == nil {
		return errorf(http.StatusConflict, "network with name %s already exists", n.Name)
	}

	s.mu.Lock()
	isFull := len(s.networks) >= maxNetworks
	if !isFull {
		s.networks[n.ID] = &n
	}
	s.mu.Unlock()
	if isFull {
		return errorf(http.StatusTooManyRequests, "kbroker: there are %d networks already", maxNetworks)
	}
	return respondCreated(w, n.ID)
}

func (s *Server) allNetworks() []network {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := []network{bridge}
	for _, n := range s.networks {
		all = append(all, *n)
	}
	return all
}

func (s *Server) findNetwork(reference string) (network, error) {
	for _, n := range s.allNetworks() {
		if n.ID == reference || n.Name == reference {
			return n, nil
		}
	}
	return network{}, errorf(http.StatusNotFound, "network %s not found", reference)
}

func (s *Server) listNetworks(w http.ResponseWriter, r *http.Request) error {
	f, err := parseFilters(r)
	if err != nil {
		return err
	}
	return respond(w, slices.DeleteFunc(s.allNetworks(), func(n network) bool {
		return !f.match(n.ID, n.Name, n.Labels, map[string][]string{"driver": {n.Driver}})
	}))
}

func (s *Server) inspectNetwork(w http.ResponseWriter, r *http.Request) error {
	n, err := s.findNetwork(r.PathValue("id"))
	if err != nil {
		return err
	}
	return respond(w, n)
}

func (s *Server) removeNetwork(w http.ResponseWriter, r *http.Request) error {
	n, err := s.findNetwork(r.PathValue("id"))
	if err != nil {
		return err
	}
	s.mu.Lock()
	delete(s.networks, n.ID)
	s.mu.Unlock()
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// changeMembership connects a container to a network, or disconnects it.
func (s *Server) changeMembership(w http.ResponseWriter, r *http.Request) error {
	var membership struct {
		Container      string
		EndpointConfig endpoint
	}
	body, err := readJSON(r, &membership)
	if err != nil {
		return err
	}
	c := s.find(membership.Container)
	if c == nil {
		return s.forward(w, r)
	}
	if id := c.idInEngine(); id != "" {
		_, err := s.engine.send(r.Context(), saved(r, body).forContainer(id))
		return err
	}
	// Tests disconnect a container to cut its clients off, and the published ports would keep working.
	if r.PathValue("action") != "connect" {
		return unsupported("a container that kbroker serves can't be disconnected. Pause it instead")
	}

	name := r.PathValue("id")
	if s.engine == nil {
		n, err := s.findNetwork(name)
		if err != nil {
			return err
		}
		name = n.Name
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case s.engine != nil && c.status != created:
		return unsupported("%s has started outside the Docker engine, so it can't join a network. Name the network "+
			"before the start", c)
	case len(c.networks) >= maxNetworks:
		return errorf(http.StatusTooManyRequests, "kbroker: the container has %d networks already", maxNetworks)
	}
	if err := c.prepare(saved(r, body)); err != nil {
		return err
	}
	c.networks[name] = membership.EndpointConfig
	return nil
}
