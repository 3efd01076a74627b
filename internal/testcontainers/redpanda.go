package testcontainers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/kbroker/kbroker/internal/redpanda"
	"github.com/kbroker/kbroker/internal/testcontainers/shell"
)

const (
	nodeConfigFile      = "/etc/redpanda/redpanda.yaml"
	bootstrapConfigFile = "/etc/redpanda/.bootstrap.yaml"

	registryPort  = "8081"
	httpProxyPort = "8082"
	adminPort     = "9644"
)

// nodeConfigKeys are the keys that the modules write to redpanda.yaml, other than those for TLS.
var nodeConfigKeys = strings.Fields(`redpanda admin kafka_api advertised_kafka_api schema_registry schema_registry_api
	schema_registry_client pandaproxy pandaproxy_api advertised_pandaproxy_api pandaproxy_client rpk brokers address name
	port authentication_method auto_create_topics_enabled`)

// startRedpanda implements rpk redpanda start.
func (r *run) startRedpanda(ctx context.Context, p *shell.Process) error {
	options, err := parseStartOptions(p.Args[3:])
	if err != nil {
		return shell.Unsupportedf("it starts Redpanda with options that kbroker doesn't have: %w", err)
	}
	// The module for Node.js copies redpanda.yaml after its start script. Its .bootstrap.yaml is the sign.
	has := func(name string) bool { _, err := r.files.Read(name); return err == nil }
	if has(bootstrapConfigFile) && len(options.advertised) == 0 && !r.rehearsing {
		r.awaitFor(ctx, startTimeout, func() bool { return has(nodeConfigFile) })
	}

	nodeConfig, _ := r.files.Read(nodeConfigFile) // it is optional
	cluster, err := clusterVariables(r.files, options.properties)
	if err = cmp.Or(options.addNodeConfig(string(nodeConfig)), err); err != nil {
		return shell.Unsupportedf("%w", err)
	}
	return r.serve(ctx, p, slices.Concat(p.Env, cluster, options.listenerVariables()))
}

// startOptions are the options of rpk redpanda start that clients can observe.
type startOptions struct{ listeners, advertised, properties []string }

func parseStartOptions(args []string) (o startOptions, err error) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringSliceVar(&o.listeners, "kafka-addr", nil, "")
	flags.StringSliceVar(&o.advertised, "advertise-kafka-addr", nil, "")
	flags.StringArrayVar(&o.properties, "set", nil, "")
	registry := flags.String("schema-registry-addr", ":"+registryPort, "")
	for _, name := range strings.Fields(`mode smp memory reserve-memory node-id default-log-level rpc-addr
		advertise-rpc-addr pandaproxy-addr advertise-pandaproxy-addr`) {
		flags.String(name, "", "")
	}
	for _, name := range strings.Fields("check overprovisioned unsafe-bypass-fsync lock-memory") {
		flags.Bool(name, false, "")
	}

	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if !strings.HasSuffix(*registry, ":"+registryPort) {
		return o, errors.New("--schema-registry-addr " + *registry)
	}
	return o, nil
}

// addNodeConfig takes the addresses that the options don't have from redpanda.yaml.
func (o *startOptions) addNodeConfig(content string) error {
	for line := range strings.Lines(content) {
		if line = strings.Join(strings.Fields(line), " "); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		key, value, _ := strings.Cut(strings.TrimPrefix(line, "- "), ":")
		isAddress := strings.HasPrefix(line, "- localhost:")
		authenticates := key == "authentication_method" && strings.TrimSpace(value) != "none"
		known := isAddress || slices.Contains(nodeConfigKeys, key)
		if authenticates || !known {
			return fmt.Errorf("its redpanda.yaml has a line that kbroker doesn't support: %s", line)
		}
	}

	type addresses []struct{ Name, Address, Port string }
	var file struct {
		Redpanda struct {
			Listeners  addresses `yaml:"kafka_api"`
			Advertised addresses `yaml:"advertised_kafka_api"`
		}
	}
	if err := yaml.Unmarshal([]byte(content), &file); err != nil {
		return fmt.Errorf("its redpanda.yaml is invalid: %w", err)
	}
	fill := func(option *[]string, list addresses) {
		if len(*option) > 0 {
			return
		}
		for _, a := range list {
			*option = append(*option, cmp.Or(a.Name, "PLAINTEXT")+"://"+a.Address+":"+a.Port)
		}
	}
	fill(&o.listeners, file.Redpanda.Listeners)
	fill(&o.advertised, file.Redpanda.Advertised)
	return nil
}

// listenerVariables returns the addresses as Kafka's variables.
func (o *startOptions) listenerVariables() []string {
	protocols := map[string]bool{}
	join := func(addresses []string) string {
		var named []string
		for _, address := range addresses {
			if !strings.Contains(address, "://") {
				address = "PLAINTEXT://" + address
			}
			name, _, _ := strings.Cut(address, "://")
			protocols[name+":PLAINTEXT"] = true
			named = append(named, address)
		}
		return strings.Join(named, ",")
	}

	listeners, advertised := join(o.listeners), join(o.advertised)
	if listeners == "" {
		listeners = join([]string{"0.0.0.0:" + defaultPort})
	}
	variables := []string{"KAFKA_LISTENERS=" + listeners,
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=" + strings.Join(slices.Sorted(maps.Keys(protocols)), ",")}
	if advertised != "" {
		variables = append(variables, "KAFKA_ADVERTISED_LISTENERS="+advertised)
	}
	return variables
}

// clusterVariables translates the cluster properties of the files and of the --set options.
func clusterVariables(files *shell.Files, options []string) ([]string, error) {
	nodeConfig, _ := files.Read(nodeConfigFile) // both are optional
	bootstrapConfig, _ := files.Read(bootstrapConfigFile)
	properties := redpanda.Startup{}
	err := errors.Join(properties.AddNodeConfig(string(nodeConfig)),
		properties.AddBootstrapConfig(string(bootstrapConfig)))
	if err != nil {
		return nil, fmt.Errorf("its Redpanda configuration is invalid: %w", err)
	}
	for _, option := range options {
		properties.AddOption(option)
	}
	for _, security := range []string{"enable_sasl", "kafka_enable_authorization"} {
		if properties[security] == false {
			delete(properties, security)
		}
	}

	variables, invalid, others := properties.Variables()
	if rejected := slices.Concat(others, invalid); len(rejected) > 0 {
		return nil, fmt.Errorf("it sets Redpanda's %s", strings.Join(rejected, ", "))
	}
	return variables, nil
}
