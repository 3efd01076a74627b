package posted

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// service is what these tests use of a service of a compose file. Volumes are single files, or empty ones named data.
type service struct {
	Environment         environment
	Entrypoint, Command words
	Ports, Volumes      []string
	Healthcheck         struct{ Test string }
	// Restart is "no" for a setup container, which runs no broker and must exit with 0.
	Restart string
}

// words are a list, or a text that is split at spaces.
type words []string

func (w *words) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		*w = strings.Fields(n.Value)
		return nil
	}
	return n.Decode((*[]string)(w))
}

// environment is a list of NAME=VALUE, or a map.
type environment []string

func (e *environment) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.SequenceNode {
		return n.Decode((*[]string)(e))
	}
	var variables map[string]string
	err := n.Decode(&variables)
	for name, value := range variables {
		*e = append(*e, name+"="+value)
	}
	return err
}

// project is the running containers of a file.
type project struct {
	containers []*container
	// hosts are their addresses by name. published are addresses in them, by the port of the host.
	hosts, published map[string]string
	healthchecks     map[*container]string
	// named has all containers, and commands their first processes.
	named    map[string]*container
	commands map[*container][]string
	// setups are the commands of the setup containers, which aren't in containers.
	setups map[*container][]string
}

// up starts a compose file. A server.properties is started as on a machine of its own that is called kafka.
func (e *engine) up(t *testing.T, file string) *project {
	t.Helper()
	p := e.createProject(t, file)
	for _, c := range p.containers {
		c.start(t, p.commands[c])
	}
	return p
}

// createProject creates the containers of a file, and starts none.
func (e *engine) createProject(t *testing.T, file string) *project {
	t.Helper()
	var compose struct{ Services map[string]service }
	env := e.env
	if filepath.Ext(file) == ".properties" {
		compose.Services, env = map[string]service{"kafka": {Command: words{"kbroker", "--config", "/server.properties"},
			Volumes: []string{file + ":/server.properties", "files/secrets.properties:/etc/secrets.properties"}}}, nil
	} else {
		content, err := os.ReadFile(filepath.Join("testdata", file))
		testkit.Check(t, err)
		testkit.Check(t, yaml.Unmarshal([]byte(strings.ReplaceAll(string(content), "$$", "$")), &compose))
	}
	p := &project{hosts: map[string]string{}, published: map[string]string{}, healthchecks: map[*container]string{},
		setups: map[*container][]string{}, named: map[string]*container{}, commands: map[*container][]string{}}
	names, hosts := slices.Sorted(maps.Keys(compose.Services)), "127.0.0.1 localhost\n"
	for _, name := range names {
		c := e.create(t)
		p.named[name] = c
		p.containers, p.hosts[name], hosts = append(p.containers, c), c.ip, hosts+c.ip+" "+name+"\n"
	}
	for i, c := range p.containers {
		s := compose.Services[names[i]]
		testkit.Check(t, writeFile(c.root+"/etc/hosts", []byte(hosts)))
		for _, volume := range s.Volumes {
			from, to, _ := strings.Cut(volume, ":")
			if from == "data" {
				c.mount(t, to)
				continue
			}
			// The image's link to that folder is absolute, so it would lead out of the container from here.
			to = strings.Replace(to, "/opt/bitnami/kafka/", "/opt/kafka/", 1)
			testkit.Check(t, copyFile(filepath.Join("testdata", from), c.root+to))
		}
		for _, ports := range s.Ports {
			outer, inner, _ := strings.Cut(ports, ":")
			p.published[outer] = net.JoinHostPort(c.ip, inner)
		}
		if s.Healthcheck.Test != "" {
			p.healthchecks[c] = s.Healthcheck.Test
		}
		if s.Entrypoint == nil {
			if s.Entrypoint = e.entrypoint; s.Command == nil {
				s.Command = e.command
			}
		}
		c.env = slices.Concat(env, s.Environment)
		if s.Restart == "no" {
			p.setups[c] = slices.Concat(s.Entrypoint, s.Command)
			continue
		}
		p.commands[c] = slices.Concat(s.Entrypoint, s.Command)
	}
	p.containers = slices.DeleteFunc(p.containers, func(c *container) bool { return p.setups[c] != nil })
	return p
}

// dial connects as a client that reaches both the published ports, at localhost, and the containers, by their names.
func (p *project) dial(ctx context.Context, _, address string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address)
	switch {
	case p.hosts[host] != "":
		address = net.JoinHostPort(p.hosts[host], port)
	case host == "localhost" && p.published[port] != "":
		address = p.published[port]
	case !slices.Contains(slices.Collect(maps.Values(p.hosts)), host):
		return nil, fmt.Errorf("a client can't reach %s", address)
	}
	return p.containers[0].dial(ctx, address)
}
