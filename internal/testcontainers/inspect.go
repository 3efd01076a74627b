package testcontainers

import (
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/testcontainers/shell"
)

func inspectContainer(w http.ResponseWriter, _ *http.Request, c *container) error {
	var config object
	if err := json.Unmarshal(c.creation.body, &config); err != nil {
		return err
	}
	host, _ := config["HostConfig"].(object)
	if host == nil {
		host = object{}
	}
	delete(config, "HostConfig")
	delete(config, "NetworkingConfig")
	config["Hostname"], config["Labels"] = c.spec.Hostname, c.labels()
	config["Entrypoint"], config["Cmd"] = c.spec.Entrypoint, c.spec.Cmd

	c.mu.Lock()
	ports := map[string][]object{}
	for port, addresses := range c.publishedAddresses() {
		for _, a := range addresses {
			ports[port+"/tcp"] = append(ports[port+"/tcp"], object{"HostIp": a.IP, "HostPort": strconv.Itoa(a.Port)})
		}
	}
	state := object{"Status": c.status, "Running": c.run != nil, "Paused": c.status == paused, "Restarting": false,
		"OOMKilled": false, "Dead": false, "Error": "", "ExitCode": c.exitCode, "StartedAt": c.startedAt.UTC(),
		"FinishedAt": c.finishedAt.UTC()}
	networks := c.describeNetworks()
	c.mu.Unlock()

	return respond(w, object{"Id": c.id, "Name": "/" + c.name, "Created": c.createdAt.UTC(), "Image": c.spec.Image,
		"Platform": "linux", "State": state, "Config": config, "HostConfig": host, "Mounts": []object{},
		"NetworkSettings": object{"Ports": ports, "Networks": networks, "IPAddress": shell.Address,
			"Gateway": shell.Address}})
}

// labels returns the container's labels, and never nil.
func (c *container) labels() map[string]string {
	labels := map[string]string{}
	maps.Copy(labels, c.spec.Labels)
	return labels
}

// publishedAddresses returns where the container's ports are published now.
func (c *container) publishedAddresses() map[string][]*net.TCPAddr {
	all := map[string][]*net.TCPAddr{}
	if c.run == nil {
		return all
	}
	for port, listeners := range c.run.published.bound {
		for _, l := range listeners {
			all[port] = append(all[port], l.Addr().(*net.TCPAddr))
		}
	}
	return all
}

// describeNetworks returns the container's networks. Its published ports are at its address and at the gateway.
func (c *container) describeNetworks() object {
	all := object{}
	for name, e := range c.networks {
		all[name] = object{"NetworkID": name, "Aliases": e.Aliases, "IPAddress": shell.Address, "Gateway": shell.Address}
	}
	if len(all) == 0 {
		all["bridge"] = object{"NetworkID": "bridge", "IPAddress": shell.Address, "Gateway": shell.Address}
	}
	return all
}

func (s *Server) listContainers(w http.ResponseWriter, r *http.Request) error {
	f, err := parseFilters(r)
	if err != nil {
		return err
	}
	listed := []any{}
	for _, c := range s.all() {
		if entry, matches := c.listEntry(f, isSet(r, "all")); matches {
			listed = append(listed, entry)
		}
	}
	if s.engine == nil {
		return respond(w, listed)
	}

	var others []json.RawMessage
	if err := s.engine.call(r.Context(), saved(r, nil), &others); err != nil {
		return err
	}
	for _, entry := range others {
		var other struct{ ID string }
		if json.Unmarshal(entry, &other) == nil && s.isListed(r, other.ID) {
			listed = append(listed, entry)
		}
	}
	return respond(w, listed)
}

// listEntry describes the container for a list, and reports whether it belongs there.
func (c *container) listEntry(f filters, alsoStopped bool) (_ object, matches bool) {
	if c.idInEngine() != "" {
		return nil, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	visible := c.run != nil || alsoStopped || len(f["status"]) > 0
	exact := map[string][]string{"status": {string(c.status)}, "ancestor": {c.spec.Image},
		"network": slices.Collect(maps.Keys(c.describeNetworks()))}
	if !visible || !f.match(c.id, c.name, c.spec.Labels, exact) {
		return nil, false
	}

	ports := []object{}
	for port, addresses := range c.publishedAddresses() {
		private, _ := strconv.Atoi(port)
		ports = append(ports, object{"IP": addresses[0].IP, "PrivatePort": private, "PublicPort": addresses[0].Port,
			"Type": "tcp"})
	}
	return object{"Id": c.id, "Names": []string{"/" + c.name}, "Image": c.spec.Image, "Labels": c.labels(),
		"Created": c.createdAt.Unix(), "State": c.status, "Status": c.status, "Ports": ports,
		"NetworkSettings": object{"Networks": c.describeNetworks()}}, true
}

// filters has the values of a list request's filters, by name.
type filters map[string][]string

func parseFilters(r *http.Request) (filters, error) {
	encoded := []byte(r.URL.Query().Get("filters"))
	var f filters
	if len(encoded) == 0 || json.Unmarshal(encoded, &f) == nil {
		return f, nil
	}
	// The Go client sends sets instead of lists.
	var sets map[string]map[string]bool
	if err := json.Unmarshal(encoded, &sets); err != nil {
		return nil, errorf(http.StatusBadRequest, "invalid filters: %v", err)
	}
	f = filters{}
	for name, set := range sets {
		f[name] = slices.Collect(maps.Keys(set))
	}
	return f, nil
}

// match reports whether a container or a network passes the filters. exact has the values that it has for further
// filters. A filter that isn't known matches nothing.
func (f filters) match(id, name string, labels map[string]string, exact map[string][]string) bool {
	for filter, values := range f {
		matches := func(value string) bool {
			switch filter {
			case "id":
				return strings.HasPrefix(id, value)
			case "name":
				pattern, err := regexp.Compile(value)
				return err == nil && (pattern.MatchString(name) || pattern.MatchString("/"+name))
			case "label":
				key, wanted, hasValue := strings.Cut(value, "=")
				actual, found := labels[key]
				return found && (!hasValue || actual == wanted)
			}
			return slices.Contains(exact[filter], value)
		}
		// All labels must match, but only one value of any other filter.
		mismatches := slices.DeleteFunc(slices.Clone(values), matches)
		if len(mismatches) > 0 && (filter == "label" || len(mismatches) == len(values)) {
			return false
		}
	}
	return true
}
