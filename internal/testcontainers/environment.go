package testcontainers

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	hostOverride   = "TESTCONTAINERS_HOST_OVERRIDE"
	socketOverride = "TESTCONTAINERS_DOCKER_SOCKET_OVERRIDE"
	// usualSocket is where an engine listens by default, on its own machine.
	usualSocket = "/var/run/docker.sock"
	// noEngineAdvice is the way out of a problem with the engine.
	noEngineAdvice = "If the tests start only Kafka, set DOCKER_HOST=none"
)

var errEngineTLS = errors.New("it uses TLS, which kbroker doesn't support for an engine. Set DOCKER_HOST to the " +
	"engine's Unix socket")

// bypassVariables would lead a client to another engine or host, or make it use TLS on the socket.
var bypassVariables = []string{"DOCKER_TLS", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH", "DOCKER_CONTEXT", "TC_HOST",
	"TESTCONTAINERS_TC_HOST"}

// variablesOf converts entries NAME=VALUE to a map.
func variablesOf(entries []string) map[string]string {
	variables := map[string]string{}
	for _, entry := range entries {
		if name, value, assigned := strings.Cut(entry, "="); assigned {
			variables[name] = value
		}
	}
	return variables
}

// CommandEnvironment returns the environment in which Testcontainers uses the server. A later entry overrides an
// earlier one.
func (s *Server) CommandEnvironment() []string {
	entries := slices.DeleteFunc(slices.Clone(s.Environment), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains(bypassVariables, name)
	})
	entries = append(entries, "DOCKER_HOST=unix://"+s.socket, hostOverride+"=localhost",
		"TESTCONTAINERS_CONNECTION_MODE=docker_host")
	if s.engine == nil {
		// Ryuk and the startup checks need containers of their own.
		return append(entries, "TESTCONTAINERS_RYUK_DISABLED=true", "TESTCONTAINERS_CHECKS_DISABLE=true")
	}
	// Clients mount the socket into Ryuk, which still needs it after this process has exited.
	return append(entries, socketOverride+"="+cmp.Or(variablesOf(s.Environment)[socketOverride], s.engine.ownSocket))
}

// findEngine sets s.engine to the first engine that responds, or s.noEngine to why each address failed.
func (s *Server) findEngine(ctx context.Context, addresses []string) error {
	var failures []string
	var remote error
	for _, address := range addresses {
		e, err := newEngine(address)
		if err != nil {
			remote = err
			failures = append(failures, address+" (not on this machine)")
			continue
		}
		if err := e.connect(ctx); err != nil {
			if !strings.HasPrefix(address, "unix:") && e.usesTLS(ctx) {
				err = errEngineTLS
			} else if call, ok := errors.AsType[*os.SyscallError](err); ok {
				err = call.Err // without the address
			}
			failures = append(failures, fmt.Sprintf("%s (%v)", address, err))
			continue
		}
		if len(failures) > 0 {
			s.Notef("using the Docker engine at %s, because none responds at %s", address, strings.Join(failures, " or "))
		}
		s.engine = e
		return checkPortsAreLocal(variablesOf(s.Environment), isInContainer())
	}

	s.noEngine = errors.New("DOCKER_HOST is none")
	if len(failures) > 0 {
		s.noEngine = fmt.Errorf("no engine responds at %s", strings.Join(failures, " or "))
	}
	return remote
}

// engineAddresses returns the addresses at which Testcontainers would look for an engine, in order.
func engineAddresses(variables map[string]string) ([]string, error) {
	home := variables["HOME"]
	file := filepath.Join(home, ".testcontainers.properties")
	properties := readProperties(file)
	if properties["tc.host"] != "" {
		return nil, fmt.Errorf("%s sets tc.host, so Testcontainers would not use kbroker. Remove that line, and pass "+
			"its address in DOCKER_HOST if the tests also start other containers", file)
	}

	named := cmp.Or(variables["DOCKER_HOST"], properties["docker.host"])
	if named == "none" {
		return nil, nil
	}
	// No other engine may take the place of one that was named and may well be running.
	if _, _, err := dialTarget(named); named != "" && err != nil {
		return nil, err
	}

	places := []string{variables["DOCKER_HOST"], properties["docker.host"], contextAddress(variables),
		"unix://" + usualSocket}
	if directory := variables["XDG_RUNTIME_DIR"]; directory != "" {
		places = append(places, "unix://"+directory+"/docker.sock")
	}
	places = append(places, "unix://"+home+"/.docker/run/docker.sock", "unix://"+home+"/.docker/desktop/docker.sock")
	var addresses []string
	for _, address := range places {
		if address != "" && address != "none" && !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	return addresses, nil
}

// readProperties reads a properties file. Like Testcontainers, it treats one that it can't read as empty.
func readProperties(file string) map[string]string {
	content, _ := os.ReadFile(file)
	list, _ := text.ParseProperties(strings.TrimPrefix(string(content), "\ufeff"))
	properties := map[string]string{}
	for _, p := range list {
		properties[p.Key] = strings.TrimSpace(p.Value)
	}
	return properties
}

// contextAddress returns the address in the Docker CLI's current context, or "" for the default context.
func contextAddress(variables map[string]string) string {
	directory := cmp.Or(variables["DOCKER_CONFIG"], filepath.Join(variables["HOME"], ".docker"))
	read := func(file string, into any) { // a missing or invalid file selects no context
		content, _ := os.ReadFile(filepath.Join(directory, file))
		_ = json.Unmarshal(content, into)
	}

	var settings struct{ CurrentContext string }
	read("config.json", &settings)
	digest := sha256.Sum256([]byte(cmp.Or(variables["DOCKER_CONTEXT"], settings.CurrentContext)))
	var current struct {
		Endpoints struct{ Docker struct{ Host string } }
	}
	read(filepath.Join("contexts", "meta", hex.EncodeToString(digest[:]), "meta.json"), &current)
	return current.Endpoints.Docker.Host
}

// dialTarget returns the network and address of an engine on this machine.
func dialTarget(address string) (network, target string, err error) {
	u, err := url.Parse(address)
	switch {
	case err != nil:
	case u.Scheme == "unix":
		return "unix", u.Path, nil
	case slices.Contains([]string{"tcp", "http"}, u.Scheme) && config.IsLoopback(u.Hostname()):
		return "tcp", u.Host, nil
	}
	return "", "", fmt.Errorf("the Docker engine at %s isn't on this machine, and Testcontainers uses one host name "+
		"for all containers, which must be localhost. %s", address, noEngineAdvice)
}

// checkPortsAreLocal returns an error if there is a sign that the engine's published ports aren't on localhost.
func checkPortsAreLocal(variables map[string]string, inContainer bool) error {
	const problem = "the Docker engine's ports must be on localhost, like kbroker's"
	for _, name := range []string{"TC_HOST", hostOverride} {
		if host := variables[name]; host != "" && !config.IsLoopback(host) {
			return fmt.Errorf("%s, but %s is %s. If they are on localhost too, set %[2]s=localhost. %[4]s", problem, name,
				host, noEngineAdvice)
		}
	}
	if inContainer && variables["TC_HOST"]+variables[hostOverride] == "" {
		return fmt.Errorf("%s, but kbroker runs in a container. If they are, set %s=localhost. %s", problem,
			hostOverride, noEngineAdvice)
	}
	return nil
}

// isInContainer reports whether this process runs in a container that doesn't share the engine's network.
func isInContainer() bool {
	if _, err := os.Stat("/.dockerenv"); err != nil {
		return false
	}
	_, err := net.InterfaceByName("docker0")
	return err != nil
}
