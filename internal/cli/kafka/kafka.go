// Package kafka implements Kafka's command-line tools without a JVM, with the names, options, output and exit codes
// that scripts rely on. The tools work with any Kafka cluster. The entry point is [Call].
//
// Standard output matches that of the original tools. Error messages are shorter, and lists that Kafka's tools print in
// arbitrary order are sorted.
package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/cli/machine"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// kafkaVersion is the Kafka version whose tools this package imitates.
const kafkaVersion = "4.4.0"

// IO holds a tool's standard streams.
type IO struct {
	In       io.Reader
	Out, Err io.Writer
	// Version is kbroker's version.
	Version string
	// DescribeController queries the kbroker node that has the controller listener HOST:PORT. It may be nil.
	DescribeController func(ctx context.Context, address string) (Quorum, error)
	// ZooKeeper finds the brokers for --zookeeper. It may be nil.
	ZooKeeper ZooKeeper
}

// tool is one of Kafka's tools.
type tool struct {
	about   string
	options []option
	run     func(*call) error
}

// call is one invocation of a tool.
type call struct {
	IO
	arguments
	name           string // the tool's name
	machine        machine.Machine
	ctx            context.Context
	connectTimeout time.Duration     // how long to wait for a broker; 0 for the default
	clientProps    map[string]string // those of client
	client         *kgo.Client
	admin          *kadm.Client // wraps client
}

// tools lists the tools by the names of their scripts.
func tools() map[string]tool {
	return map[string]tool{
		"kafka-topics": topicsTool(), "kafka-console-producer": producerTool(), "kafka-console-consumer": consumerTool(),
		"kafka-consumer-groups": groupsTool(), "kafka-configs": configsTool(),
		"kafka-broker-api-versions": versionsTool(), "kafka-cluster": clusterTool(), "kafka-storage": storageTool(),
		"kafka-acls": aclsTool(), "kafka-get-offsets": offsetsTool(), "kafka-delete-records": deleteRecordsTool(),
		"kafka-metadata-quorum": quorumTool(), "kafka-producer-perf-test": producerPerformanceTool(),
		"kafka-consumer-perf-test": consumerPerformanceTool(), "kafka-reassign-partitions": reassignTool(),
		"kafka-leader-election": electionTool(), "kafka-log-dirs": logDirsTool(), "kafka-transactions": transactionsTool(),
		"kafka-features": featuresTool(), "kafka-delegation-tokens": tokensTool(),
		"kafka-streams-application-reset": streamsResetTool(), "kafka-verifiable-producer": verifiableProducerTool(),
		"kafka-verifiable-consumer":          verifiableConsumerTool(),
		"kafka-avro-console-consumer":        withClass(consumerTool(), "formatter", "AvroMessageFormatter"),
		"kafka-protobuf-console-consumer":    withClass(consumerTool(), "formatter", "ProtobufMessageFormatter"),
		"kafka-json-schema-console-consumer": withClass(consumerTool(), "formatter", "JsonSchemaMessageFormatter"),
		"kafka-avro-console-producer":        withClass(producerTool(), "line-reader", "AvroMessageReader"),
		"kafka-protobuf-console-producer":    withClass(producerTool(), "line-reader", "ProtobufMessageReader"),
		"kafka-json-schema-console-producer": withClass(producerTool(), "line-reader", "JsonSchemaMessageReader"),
	}
}

// Names lists the tools.
var Names = []string{"cub", "kafka-acls", "kafka-avro-console-consumer", "kafka-avro-console-producer",
	"kafka-broker-api-versions", "kafka-cluster", "kafka-configs", "kafka-console-consumer", "kafka-console-producer",
	"kafka-consumer-groups", "kafka-consumer-perf-test", "kafka-delegation-tokens", "kafka-delete-records",
	"kafka-features", "kafka-get-offsets", "kafka-json-schema-console-consumer", "kafka-json-schema-console-producer",
	"kafka-leader-election", "kafka-log-dirs", "kafka-metadata-quorum", "kafka-producer-perf-test",
	"kafka-protobuf-console-consumer", "kafka-protobuf-console-producer", "kafka-reassign-partitions",
	"kafka-run-class", "kafka-storage", "kafka-streams-application-reset", "kafka-topics", "kafka-transactions",
	"kafka-verifiable-consumer", "kafka-verifiable-producer", "ub"}

// unsupportedTools lists the Kafka tools that kbroker doesn't implement.
var unsupportedTools = []string{
	"kafka-client-metrics", "kafka-console-share-consumer", "kafka-dump-log", "kafka-e2e-latency",
	"kafka-groups", "kafka-metadata-shell", "kafka-replica-verification", "kafka-share-consumer-perf-test",
	"kafka-share-groups", "kafka-streams-groups"}

// Named returns the name of the tool for a program path, with or without .sh, or "" if Kafka has no such tool.
func Named(program string) string {
	name := strings.TrimSuffix(strings.TrimSuffix(path.Base(strings.ReplaceAll(program, `\`, "/")), ".exe"), ".sh")
	if slices.Contains(Names, name) || slices.Contains(unsupportedTools, name) {
		return name
	}
	return ""
}

// Call runs a tool and returns its exit code.
func Call(ctx context.Context, name string, args []string, io IO) int {
	exitCode := watchSignals()
	return exitCode(run(ctx, machine.Host{}, name, args, io))
}

// CallIn is like Call for a tool in a container. It leaves the process's signals alone.
func CallIn(ctx context.Context, c *machine.Container, name string, args []string, io IO) int {
	return run(ctx, c, name, args, io)
}

func run(ctx context.Context, m machine.Machine, name string, args []string, io IO) int {
	switch name {
	case "cub", "ub":
		return ready(ctx, m, args, io)
	case "kafka-run-class":
		return runClass(ctx, m, args, io)
	}
	t, here := tools()[name]
	if !here {
		fmt.Fprintf(io.Err, "%s: kbroker doesn't have this tool; use the one from the Kafka distribution, which works with "+
			"kbroker\n", name)
		return machine.UnsupportedCode(m)
	}
	c := &call{IO: io, name: name, machine: m, ctx: ctx}
	err := t.start(c, args)
	if c.client != nil {
		c.client.Close()
	}
	u := usage{}
	switch {
	case err == nil:
		return 0
	case errors.As(err, &u):
		fmt.Fprintln(io.Err, text.Printable(u.text))
		t.help(io.Err)
	case !errors.Is(err, errReported):
		fmt.Fprintf(io.Err, "%s: %s\n", name, text.Printable(formatException(err)))
	}
	if u.unsupported {
		return machine.UnsupportedCode(m)
	}
	return 1
}

// lastValueWins are the tools that use the last value of a repeated option, and take no option as another's value. The
// other tools reject an option that is repeated with different values.
var lastValueWins = []string{"kafka-cluster", "kafka-storage", "kafka-metadata-quorum", "kafka-producer-perf-test",
	"kafka-transactions", "kafka-features", "kafka-verifiable-producer", "kafka-verifiable-consumer"}

// HasOption reports whether a tool has an option with this name.
func HasOption(tool, name string) bool { return indexOf(tools()[tool].options, name) >= 0 }

// errReported is a failure that the tool has already printed.
var errReported = errors.New("already reported")

func (t tool) start(c *call, args []string) (err error) {
	known := slices.Concat(t.options, []option{{"help", "", "Print usage information."},
		{"version", "", "Display Kafka version."}})
	if len(args) > 0 && indexOf(known, args[0]) >= 0 { // kafka-cluster and kafka-storage start with a subcommand
		args = append([]string{"--" + args[0]}, args[1:]...)
	}
	if c.arguments, err = c.parseWithZooKeeper(known, args); err != nil {
		return err
	}
	if slices.Contains(lastValueWins, c.name) {
		if err := c.checkMissingValues(known); err != nil {
			return err
		}
	}
	for _, word := range c.arguments[stray] {
		if i := indexOf(known, word); i >= 0 && !known[i].takesValue() && slices.Contains(lastValueWins, c.name) {
			c.arguments[word] = []string{""} // these tools take their subcommand after the connection options
		} else if word != "" { // an empty argument usually comes from an unset shell variable, so don't warn
			fmt.Fprintf(c.Err, "%q is ignored: it is not the argument of an option\n", word)
		}
	}
	if c.has("version") {
		fmt.Fprintf(c.Out, "%s (kbroker %s)\n", kafkaVersion, c.Version)
		return nil
	}
	if c.has("help") {
		fmt.Fprintln(c.Out, t.about)
		t.help(c.Out)
		return nil
	}
	if !slices.Contains(lastValueWins, c.name) {
		if err := c.checkConflicts(t.options); err != nil {
			return err
		}
	}
	return t.run(c)
}

// help lists the options, in two columns.
func (t tool) help(w io.Writer) {
	fmt.Fprintf(w, "%-40s Description\n%-40s -----------\n", "Option", "------")
	for _, o := range t.options {
		name := "--" + o.name
		if o.takesValue() {
			name += " " + o.argument
		}
		fmt.Fprintf(w, "%-40s %s\n", name, o.doc)
	}
}

// connection holds the options shared by all tools that connect to brokers.
var connection = []option{
	{"bootstrap-server", "<HOST:PORT,...>", "The brokers to connect to."},
	{"command-config", "<FILE>", "Client properties file (security.protocol, sasl.*, ssl.*)."},
}

// clientProperties returns the client's properties. files names the options whose value is a properties file. lines
// names the options whose value is one NAME=VALUE property. A single property overrides the same property in a file.
func (c *call) clientProperties(files, lines []string) (map[string]string, error) {
	all := map[string]string{}
	for _, name := range files {
		if !c.has(name) {
			continue
		}
		read, err := c.machine.ReadProperties(c.text(name))
		if err != nil {
			return nil, err
		}
		all = kafkaclient.Merge(all, read)
	}
	for _, name := range lines {
		given, err := properties(c.arguments[name])
		if err != nil {
			return nil, err
		}
		all = kafkaclient.Merge(all, given)
	}
	return all, nil
}

// connect creates the client from its properties.
func (c *call) connect(props map[string]string, opts ...kgo.Opt) (err error) {
	servers := c.text("bootstrap-server")
	if c.throughZooKeeper() {
		props = nil // they may have credentials
		servers, err = c.findBroker(cmp.Or(c.connectTimeout, kafkaclient.DefaultConnectTimeout))
	} else {
		err = c.need("bootstrap-server")
	}
	if err != nil {
		return err
	}

	c.clientProps = props
	s := kafkaclient.Settings{Properties: props, ConnectTimeout: c.connectTimeout, Waiting: func(err error) {
		fmt.Fprintf(c.Err, "waiting for %s: %v\n", text.Printable(servers), err)
	}}
	if s.Brokers, err = kafkaclient.Addresses(servers); err != nil {
		return usageErrorf("%v", err)
	}
	if c.client, err = connectLikeJava(c.ctx, c.machine, s, opts...); err == nil {
		c.admin = kadm.NewClient(c.client)
	}
	return err
}

// connectAdmin creates the admin client. The arguments are the tool's deprecated aliases of --command-config.
func (c *call) connectAdmin(former ...string) error {
	props, err := c.clientProperties(append(former, "command-config"), nil)
	if err != nil {
		return err
	}
	return c.connect(props)
}

func (c *call) printf(format string, args ...any) { fmt.Fprintf(c.Out, format, args...) }

// adminTimeout is the timeout of admin requests.
const adminTimeout = 30 * time.Second
