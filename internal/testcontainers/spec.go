package testcontainers

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// defaultPort is the port that all images expose.
const defaultPort = "9092"

// spec is the body of a request to create a container.
type spec struct {
	Image, Hostname, WorkingDir string
	Entrypoint, Cmd             words
	Env                         []string
	Labels                      map[string]string
	ExposedPorts                map[string]struct{}
	Tty                         bool
	Healthcheck                 struct{ Test []string }
	HostConfig                  struct {
		NetworkMode                 string
		Binds, VolumesFrom          []string
		Mounts                      []struct{ Type, Target string }
		PortBindings                map[string][]struct{ HostPort string }
		PublishAllPorts, AutoRemove bool
	}
	NetworkingConfig struct{ EndpointsConfig map[string]endpoint }
}

// endpoint is a container's membership in a network.
type endpoint struct{ Aliases []string }

// words is a command. In JSON, it is a list or a single word.
type words []string

// UnmarshalJSON implements json.Unmarshaler.
func (w *words) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		data = slices.Concat([]byte("["), data, []byte("]"))
	}
	return json.Unmarshal(data, (*[]string)(w))
}

func isDefaultNetwork(name string) bool { return name == "" || name == "default" || name == "bridge" }

// networks returns the user-defined networks that the container joins at its creation.
func (s *spec) networks() map[string]endpoint {
	all := map[string]endpoint{s.HostConfig.NetworkMode: {}}
	maps.Copy(all, s.NetworkingConfig.EndpointsConfig)
	maps.DeleteFunc(all, func(name string, _ endpoint) bool { return isDefaultNetwork(name) })
	return all
}

// publishedPorts maps the container's published TCP ports to the host's ports. "" means any port.
func (s *spec) publishedPorts() map[string]string {
	all := map[string]string{}
	if s.HostConfig.PublishAllPorts {
		image, _ := recognize(s.Image)
		for _, port := range image.ports() {
			all[port] = ""
		}
		for port := range s.ExposedPorts {
			all[strings.TrimSuffix(port, "/tcp")] = ""
		}
	}
	for port, bindings := range s.HostConfig.PortBindings {
		port = strings.TrimSuffix(port, "/tcp")
		all[port] = ""
		for _, b := range bindings {
			all[port] = max(all[port], b.HostPort) // Java may list a fixed port beside an empty one
		}
	}
	maps.DeleteFunc(all, func(port, _ string) bool { return strings.Contains(port, "/") })
	return all
}

// checkServable returns the reason if the container needs something that only an engine has.
func (s *spec) checkServable() error {
	host := s.HostConfig
	mounts := slices.Concat(host.Binds, host.VolumesFrom)
	for _, m := range host.Mounts {
		if m.Type != "tmpfs" {
			mounts = append(mounts, m.Target)
		}
	}

	mode, _, _ := strings.Cut(host.NetworkMode, ":")
	switch {
	case len(mounts) > 0:
		return fmt.Errorf("it mounts %s", mounts[0])
	case slices.Contains([]string{"host", "none", "container"}, mode):
		return fmt.Errorf("it has the network mode %s", mode)
	case len(s.Healthcheck.Test) > 0 && s.Healthcheck.Test[0] != "NONE":
		return errors.New("it has a health check")
	}
	_, err := brokerVariables(s.Env)
	return err
}
