package testcontainers

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// launch is what a container's command does, given the files that have arrived.
type launch struct {
	// banner is the line that the command prints first, if any.
	banner string
	// reads lists the files that the command reads. It waits for the first one that is missing.
	reads []string
	// waiting is set while a file is missing. The other results are then incomplete.
	waiting bool
	// variables configure the broker, as NAME=VALUE.
	variables []string
	// idlePorts are ports that the modules wait for, and on which nothing is served.
	idlePorts []string
}

const zooKeeperPort = "2181"

// waitLoop matches the command with which the modules wait for their start script. Its groups are the banner, and the
// script's path twice.
var waitLoop = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:echo '([\w .]+)'; )?while \[ ! -f (\S+) \]; do sleep [\d.]+; done; ` +
		`(?:sleep [\d.]+; )?(?:(?:ba)?sh )?(\S+)$`)
})

// preparation matches the lines of the modules' start scripts that have no effect on kbroker: they set up ZooKeeper
// and format the storage.
var preparation = sync.OnceValue(func() *regexp.Regexp {
	const confluent = `/etc/confluent/docker/`
	return regexp.MustCompile(`^(?:` + strings.Join([]string{
		`(?:source|\.) ` + confluent + `bash-config`,
		`echo '' > ` + confluent + `ensure`,
		`sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' ` + confluent + `configure`,
		`echo 'kafka-storage format --ignore-formatted -t (?:"?[\w-]+"?|"\$\(kafka-storage random-uuid\)") ` +
			`-c /etc/kafka/kafka\.properties' >> ` + confluent + `configure`,
		confluent + `configure`,
		`echo '(?:clientPort=2181|data(?:Log)?Dir=[\w/]+)' >>? (?:/tmp/)?zookeeper\.properties`,
		`export KAFKA_ZOOKEEPER_CONNECT='localhost:2181'`,
		`while ! \(echo > /dev/tcp/localhost/2181\) &> /dev/null; do sleep 0\.1; done`,
		`echo (?:Starting Kafka KRaft mode|"Waiting for ZooKeeper to be ready on port 2181\.\.\."|"ZooKeeper is ready\.")`,
	}, "|") + `)$`)
})

// plainCommand matches a line in which the shell would only split words.
var plainCommand = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[\w .,:/=@+-]+$`) })

// startCommands start the broker with the container's variables.
var startCommands = []string{"/etc/kafka/docker/run", "/etc/confluent/docker/run", "/etc/confluent/docker/launch"}

// planner works out a launch.
type planner struct {
	launch
	hostname string
	files    map[string][]byte
}

// planLaunch says what a container does with its command and files. The error is the reason why it can't be served.
func planLaunch(s *spec, i image, files map[string][]byte) (launch, error) {
	own, err := s.brokerVariables()
	if err != nil {
		return launch{}, err
	}
	p := planner{hostname: s.Hostname, files: files}
	p.variables = slices.Concat(i.variables, own)

	command := s.command()
	script, isScript := shellScript(command)
	switch {
	case isScript:
		err = p.runShell(script)
	case i.redpanda:
		err = p.runRedpanda(command)
	case len(command) > 0:
		err = p.runBroker(command)
	}
	if err == nil && i.redpanda {
		// A module may copy these files before its script, and their problems should show while it can be passed on.
		p.reads = append(p.reads, nodeConfigFile, bootstrapConfigFile)
		_, err = p.clusterVariables(nil)
	}
	return p.launch, err
}

// unreadFiles returns the files that the launch doesn't account for, sorted.
func (l launch) unreadFiles(files map[string][]byte) []string {
	isRead := func(name string) bool { return slices.Contains(l.reads, name) }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(files)), isRead)
}

// shellScript returns the script of the command sh -c SCRIPT.
func shellScript(command []string) (script string, ok bool) {
	shells := []string{"sh", "bash", "/bin/sh", "/bin/bash", "/usr/bin/sh", "/usr/bin/bash"}
	if len(command) != 3 || !slices.Contains(shells, command[0]) || command[1] != "-c" {
		return "", false
	}
	return command[2], true
}

// await returns a file that the command waits for.
func (p *planner) await(name string) (content string, found bool) {
	p.reads = append(p.reads, name)
	data, found := p.files[name]
	p.waiting = !found
	return string(data), found
}

// runShell handles the command sh -c SCRIPT.
func (p *planner) runShell(script string) error {
	loop := waitLoop().FindStringSubmatch(script)
	if loop == nil || loop[2] != loop[3] {
		return p.runScript(script)
	}
	p.banner = loop[1]
	if script, found := p.await(loop[2]); found {
		return p.runScript(script)
	}
	return nil
}

// scriptLines returns the commands of a script, with single spaces between their words.
func scriptLines(script string) (lines []string) {
	for line := range strings.Lines(strings.ReplaceAll(script, "\\\n", " ")) {
		if line = strings.Join(strings.Fields(line), " "); line != "" && !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	return lines
}

// runScript handles a start script, whose last line must start the broker.
func (p *planner) runScript(script string) error {
	const export = "export KAFKA_ADVERTISED_LISTENERS="
	ownAddress := strings.NewReplacer("$(hostname -i)", p.hostname, "$(hostname -i | cut -d' ' -f1)", p.hostname)

	lines := scriptLines(script)
	for i, line := range lines {
		line = ownAddress.Replace(line)
		isPlain := plainCommand().MatchString(line)
		switch {
		case i == len(lines)-1 && isPlain:
			return p.runBroker(strings.Fields(line))
		case preparation().MatchString(line):
		case line == "zookeeper-server-start zookeeper.properties &",
			line == "zookeeper-server-start /tmp/zookeeper.properties &":
			p.idlePorts = append(p.idlePorts, zooKeeperPort)
		case strings.HasPrefix(line, export) && isPlain && strings.Count(line, " ") == 1:
			p.variables = append(p.variables, strings.TrimPrefix(line, "export "))
		default:
			return fmt.Errorf("its start script has a line that no Testcontainers module is known to write: %s", line)
		}
	}
	return errors.New("its start script doesn't start a broker")
}

// runBroker handles the command that starts the broker.
func (p *planner) runBroker(command []string) error {
	switch program := command[0]; {
	case len(command) == 1 && slices.Contains(startCommands, program):
		return nil
	case program == "rpk" || program == "/usr/bin/rpk":
		return p.runRedpanda(command[1:])
	case program == "/work/kafka":
		return p.runQuarkusNative(command[1:])
	}
	return fmt.Errorf("it runs the command %s", strings.Join(command, " "))
}

// runQuarkusNative handles the image of Quarkus's provider kafka-native, which takes properties as options.
func (p *planner) runQuarkusNative(options []string) error {
	p.variables = append(p.variables, "KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:"+defaultPort)
	for _, option := range options {
		addresses, isKnown := strings.CutPrefix(option, "-Dkafka.advertised.listeners=")
		if !isKnown {
			return fmt.Errorf("it starts Kafka with the option %s", option)
		}
		p.variables = append(p.variables, "KAFKA_ADVERTISED_LISTENERS="+addresses)
	}
	return nil
}
