package testcontainers

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/testcontainers/shell"
)

const (
	// brokerTimeout is how long a registry waits for its broker, as in Confluent's image.
	brokerTimeout = 40 * time.Second
	// registrySetting matches the variables that a served registry honors or doesn't need.
	registrySetting = `^SCHEMA_REGISTRY_(HOST_NAME|LISTENERS|DEBUG|LOG4J_.*|JMX_.*|.*OPTS|CUB_.*|` +
		`KAFKASTORE_(BOOTSTRAP_SERVERS|CONNECTION_URL|SECURITY_PROTOCOL|TOPIC_REPLICATION_FACTOR|.*TIMEOUT.*))=|` +
		`_TOPIC=_schemas$|=$`
)

// isRegistry reports whether the container is Confluent's schema registry, which is served only without an engine.
func (c *container) isRegistry() bool {
	name, _ := splitImage(c.spec.Image)
	return c.server.engine == nil && strings.HasSuffix("/"+name, "/confluentinc/cp-schema-registry")
}

// startRegistry is the start command of a schema registry. It serves the registry of the broker that it names.
func (r *run) startRegistry(ctx context.Context, p *shell.Process) error {
	const prefix = "SCHEMA_REGISTRY_"
	r.launching.Store(true)
	for _, variable := range p.Env {
		if strings.HasPrefix(variable, prefix) && !regexp.MustCompile(registrySetting).MatchString(variable) {
			name, _, _ := strings.Cut(variable, "=")
			return shell.Unsupportedf("its variable %s isn't supported", name)
		}
	}
	store := cmp.Or(p.Getenv(prefix+"KAFKASTORE_BOOTSTRAP_SERVERS"), p.Getenv(prefix+"KAFKASTORE_CONNECTION_URL"))
	listeners := cmp.Or(p.Getenv(prefix+"LISTENERS"), "http://:"+registryPort)
	if !strings.HasPrefix(listeners, "http://") || strings.Contains(listeners, ",") {
		return shell.Unsupportedf("it listens on %s, and not on one HTTP port", listeners)
	}
	if r.rehearsing {
		return nil
	}

	// A test may start both containers at once.
	c := r.container
	fmt.Fprintf(p.Stdout, "Waiting for the served broker at %q\n", store)
	for deadline := time.Now().Add(brokerTimeout); c.server.registryAt(store) == nil; {
		if !wake.Sleep(ctx, 10*time.Millisecond) || time.Now().After(deadline) {
			return shell.Unsupportedf("no served broker with a schema registry has the address %q", store)
		}
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", freeAddress)
	if err != nil {
		return err
	}
	server := &http.Server{ReadHeaderTimeout: headerTimeout, Handler: c.server.registryBehind(store)}
	go func() { _ = server.Serve(listener) }() // it ends only with Close
	defer func() { _ = server.Close() }()

	_, port := splitAddress(listeners)
	c.mu.Lock()
	r.becomeReady(map[string]string{port: listener.Addr().String()})
	c.mu.Unlock()
	r.announce(func() { fmt.Fprintln(p.Stdout, "Server started, listening for requests...") })
	return r.remain(ctx)
}

// registryBehind returns a handler that finds the registry for each request, because a restart replaces it.
func (s *Server) registryBehind(address string) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		registry := s.registryAt(address)
		if registry == nil {
			return fmt.Errorf("the broker at %s isn't running", address)
		}
		registry.ServeHTTP(w, r)
		return nil
	}
}

// splitAddress returns the host and the port of the first address in a list such as PLAINTEXT://kafka:9092.
func splitAddress(list string) (host, port string) {
	address, _, _ := strings.Cut(list, ",")
	host, port, _ = net.SplitHostPort(address[strings.LastIndex(address, "/")+1:])
	return host, port
}

// registryAt returns the registry of the running broker that another container reaches at an address, or nil.
func (s *Server) registryAt(address string) http.Handler {
	host, port := splitAddress(address)
	onHost := slices.Contains([]string{"localhost", shell.Address, "host.docker.internal", "host.testcontainers.internal"},
		host)
	for _, c := range s.all() {
		isNamed := c.hasHostname(host)
		c.mu.Lock()
		for _, hostPort := range c.hostPorts {
			isNamed = isNamed || onHost && hostPort == port
		}
		var registry http.Handler
		if isNamed && c.run != nil && c.run.broker != nil {
			registry = c.run.broker.RegistryHandler()
		}
		c.mu.Unlock()
		if registry != nil {
			return registry
		}
	}
	return nil
}
