package testcontainers

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/cli/machine"
	"github.com/kbroker/kbroker/internal/cli/rpk"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testcontainers/shell"
)

const zooKeeperPort = "2181"

// files returns the image's start scripts. They are files, because modules edit them.
func (i image) files() map[string]shell.File {
	const strict = "set -o errexit -o nounset"
	files := map[string]shell.File{"/tmp": shell.Directory(), "/home/appuser": shell.Directory()}
	for _, directory := range []string{"/bin", "/usr/bin", cmp.Or(i.tools, "/bin")} {
		files[directory] = shell.Directory()
	}
	add := func(name, script string) {
		files[name] = shell.File{Content: []byte(script + "\n"), Mode: 0o755, Used: true}
	}
	for _, directory := range []string{"/etc/kafka/docker/", "/etc/confluent/docker/"} {
		add(directory+"bash-config", strict)
		add(directory+"configureDefaults", "")
		add(directory+"configure", "")
		add(directory+"ensure", "")
		add(directory+"launch", "exec kafka-server-start")
		add(directory+"run", strict+`; for setting; do export "$setting"; done; `+
			directory+"configure; "+directory+"ensure; exec "+directory+"launch")
	}
	for name, script := range i.scripts {
		add(name, script)
	}
	return files
}

// mainProcess returns the container's entry point with its arguments.
func (c *container) mainProcess() shell.Process {
	entrypoint, command := c.spec.Entrypoint, c.spec.Cmd
	if len(entrypoint) == 0 && c.image.redpanda && (len(command) == 0 || strings.HasPrefix(command[0], "redpanda")) {
		entrypoint = words{"/entrypoint.sh"}
	}
	// Clients remove an image's entry point with "".
	args := slices.Concat(slices.DeleteFunc(slices.Clone(entrypoint), func(w string) bool { return w == "" }), command)
	switch {
	case slices.Equal(args, []string{"/entrypoint.sh"}):
		args = append(args, "redpanda", "start")
	case len(args) == 0:
		args = []string{"/etc/confluent/docker/run"}
	}
	return shell.Process{Args: args, Dir: c.spec.WorkingDir, Env: slices.Concat(c.image.variables, c.spec.Env),
		Stdout: c.log.writer(stdout), Stderr: c.log.writer(stderr)}
}

// program returns one of the images' programs, or nil.
func (r *run) program(name string) shell.Program {
	switch base := strings.TrimSuffix(path.Base(name), ".sh"); {
	case base == "kafka-server-start" && r.container.isRegistry(): // its image has the same start scripts
		return r.startRegistry
	case base == "kafka-server-start":
		return r.startKafka
	case name == "/work/kafka":
		return r.startQuarkusNative
	case base == "zookeeper-server-start":
		return r.startZooKeeper
	case base == "rpk" || kafka.Named(name) != "":
		return r.runTool
	}
	return nil
}

func (r *run) startKafka(ctx context.Context, p *shell.Process) error {
	if len(p.Args) > 1 {
		return shell.Unsupportedf("it starts Kafka with the argument %s", p.Args[1])
	}
	return r.serve(ctx, p, p.Env)
}

// startQuarkusNative is the program of Quarkus's provider kafka-native, which takes properties as options.
func (r *run) startQuarkusNative(ctx context.Context, p *shell.Process) error {
	variables := append(slices.Clip(p.Env), "KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:"+defaultPort)
	for _, option := range p.Args[1:] {
		addresses, isKnown := strings.CutPrefix(option, "-Dkafka.advertised.listeners=")
		if !isKnown {
			return shell.Unsupportedf("it starts Kafka with the option %s", option)
		}
		variables = append(variables, "KAFKA_ADVERTISED_LISTENERS="+addresses)
	}
	return r.serve(ctx, p, variables)
}

// startZooKeeper only makes ZooKeeper's port count as open, because the modules wait for it.
func (r *run) startZooKeeper(ctx context.Context, _ *shell.Process) error {
	r.open(map[string]string{zooKeeperPort: ""})
	return r.remain(ctx)
}

// runTool runs rpk or one of Kafka's tools.
func (r *run) runTool(ctx context.Context, p *shell.Process) error {
	tool, args := kafka.Named(p.Args[0]), p.Args[1:]
	if tool == "" && len(args) >= 2 && args[0] == "redpanda" && args[1] == "start" {
		return r.startRedpanda(ctx, p)
	}

	// SCRAM users go to the broker directly, because it may not be running yet, and has no listener without a login.
	release, _ := r.container.image.kafkaVersion()
	var firstUsers []string
	if tool == "kafka-storage" && len(args) > 0 && args[0] == "format" {
		firstUsers, args = cutAddScram(args)
	} else if tool == "kafka-configs" && release < config.Kafka40 {
		if name, users := r.zooKeeperUsers(p); len(users) > 0 {
			if err := r.alterUsers(ctx, users); err != nil {
				return err
			}
			_, err := fmt.Fprintf(p.Stdout, "Completed updating config for entity: user-principal '%s'.\n", name)
			return err
		}
	}

	// A real tool ends when nothing reads its output any more.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	output := writerFunc(func(data []byte) (int, error) {
		n, err := p.Stdout.Write(data)
		if err != nil {
			cancel()
		}
		return n, err
	})
	m := &machine.Container{Read: r.files.Read, Directory: p.Dir, Variables: variablesOf(p.Env),
		Resolve: func(address string) (string, error) { return r.resolve(ctx, address) }}
	if release < config.Kafka30 {
		m.ZooKeeperBrokerPort = defaultPort // the modules' listener for brokers, and every image's default
	}

	var code int
	if tool == "" {
		code = rpk.CallIn(ctx, m, args, p.Input(), output, p.Stderr)
	} else {
		code = kafka.CallIn(ctx, m, tool, args, kafka.IO{In: p.Input(), Out: output, Err: p.Stderr,
			Version: r.container.server.Version})
	}
	switch {
	case code == machine.ExitUnsupported:
		return shell.Unsupportedf("the command %.200s isn't supported", strings.Join(p.Args, " "))
	case code == 0 && len(firstUsers) > 0:
		return r.formatWithUsers(firstUsers)
	case code == 0 || r.rehearsing: // a rehearsal has no broker
		return nil
	}
	return shell.Exit(code)
}
