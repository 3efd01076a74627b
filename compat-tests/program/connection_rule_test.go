package program

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// commandKind groups the commands that connect alike. It is an index of connectionCase.want.
type commandKind int

const (
	kafkaClient    commandKind = iota
	recordClient               // a Kafka client that also uses a registry
	registryClient             // kbroker schema
	operations
	healthCheck
	commandKinds
)

type connectingCommand struct {
	kind commandKind
	args string
}

// connectingCommands lists every command that has --client-config. The arguments need only let it connect.
var connectingCommands = map[string]connectingCommand{
	"topic": {kafkaClient, ""}, "topic list": {kafkaClient, ""}, "topic describe": {kafkaClient, "orders"},
	"topic create": {kafkaClient, "orders"}, "topic alter": {kafkaClient, "orders --partitions 1"},
	"topic delete": {kafkaClient, "absent"},
	"group":        {kafkaClient, ""}, "group list": {kafkaClient, ""}, "group describe": {kafkaClient, "absent"},
	"group delete": {kafkaClient, "absent"}, "group reset-offsets": {kafkaClient, "absent orders --to start"},
	"acl": {kafkaClient, ""}, "acl list": {kafkaClient, ""}, "acl allow": {kafkaClient, "bob read topic:a"},
	"acl deny": {kafkaClient, "bob read topic:a"}, "acl delete": {kafkaClient, "bob read topic:a"},
	"client": {kafkaClient, ""}, "client list": {kafkaClient, ""},
	"user": {kafkaClient, ""}, "user list": {kafkaClient, ""}, "user delete": {kafkaClient, "absent"},
	"user create":     {kafkaClient, "bob --password-file {password}"},
	"user passwd":     {kafkaClient, "absent --password-file {password}"},
	"config describe": {kafkaClient, "topic orders"}, "config set": {kafkaClient, "topic orders retention.ms=1d"},
	"config unset": {kafkaClient, "topic orders retention.ms"},

	"produce": {recordClient, "orders 1 --schema orders-value"}, "consume": {recordClient, "orders --count 1"},

	"schema": {registryClient, ""}, "schema list": {registryClient, ""}, "schema show": {registryClient, "orders-value"},
	"schema add": {registryClient, "orders-value {schema}"}, "schema check": {registryClient, "orders-value {schema}"},

	"config": {operations, "--running"}, "status": {operations, ""}, "backup": {operations, "{directory}"},
	"cluster status": {operations, ""}, "cluster scrub": {operations, ""}, "cluster spread": {operations, "--dry-run"},
	"cluster rebalance": {operations, "--dry-run"}, "cluster decommission": {operations, "7 --dry-run"},
	"follow start": {operations, "link --from {laptop} --rate invalid"}, "follow status": {operations, ""},
	"follow update": {operations, "absent"}, "follow promote": {operations, "absent"},
	"follow pause": {operations, "absent"}, "follow resume": {operations, "absent"},
	"follow recover": {operations, "absent"}, "follow stop": {operations, "absent"},
	"tier check": {operations, ""}, "tier reattach": {operations, ""}, "tier discard": {operations, ""},
	"tier accept-loss": {operations, ""}, "tier take-over": {operations, ""},

	"healthcheck": {healthCheck, ""},
}

// commandsWithClientConfig returns the commands below path that have --client-config, as shell completion reports them.
func commandsWithClientConfig(t *testing.T, path ...string) (found []string) {
	complete := func(typed string) (described []string) {
		args := slices.Concat([]string{"__complete"}, path, []string{typed})
		for line := range strings.Lines(string(testkit.Must(exec.Command(proc.Binary(t), args...).Output()))) {
			if word, _, isDescribed := strings.Cut(line, "\t"); isDescribed {
				described = append(described, word)
			}
		}
		return described
	}
	if len(complete("--client-config")) > 0 {
		found = append(found, strings.Join(path, " "))
	}
	// No command has a third word, and the completion of an argument would connect to a broker.
	hasArguments := slices.Contains([]string{"help", "produce", "consume"}, strings.Join(path, " "))
	if hasArguments || len(path) == 2 {
		return found
	}
	for _, name := range complete("") {
		found = append(found, commandsWithClientConfig(t, append(slices.Clone(path), name)...)...)
	}
	return found
}

func TestConnectingCommands_lists_every_command_that_connects(t *testing.T) {
	t.Parallel()
	expect.Equal(t, "the commands in connectingCommands", slices.Sorted(maps.Keys(connectingCommands)),
		slices.Sorted(slices.Values(commandsWithClientConfig(t))))
}

// witness records which servers a command reaches, and what it sends them.
type witness struct {
	mu       sync.Mutex
	received map[string][]byte // by server
}

// recorder is an io.Writer for what one server receives.
type recorder struct {
	*witness
	server string
}

func (r recorder) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.received[r.server] = append(r.received[r.server], b...)
	return len(b), nil
}

// listen returns the address of a port of the named server. It leads to target, or without one responds with 401.
func (w *witness) listen(t *testing.T, server, target string) string {
	serve := func(client net.Conn) {
		defer client.Close()
		requests := io.TeeReader(client, recorder{w, server})
		if target == "" {
			http.ReadRequest(bufio.NewReader(requests))
			io.WriteString(client, "HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
			io.Copy(io.Discard, requests)
			return
		}
		broker, err := net.Dial("tcp", target)
		if err != nil {
			return // the command reports it
		}
		go func() {
			io.Copy(broker, requests)
			broker.Close()
		}()
		io.Copy(client, broker)
	}
	listener := testkit.Listen(t)
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go serve(client)
		}
	}()
	return listener.Addr().String()
}

const (
	savedLogin = "admin:" + savedPassword
	savedToken = "plugh"
)

// take returns the servers that were reached since the last call, as in "server third+password". It lists no secrets
// for the server that they belong to.
func (w *witness) take() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var reached []string
	for server, received := range w.received {
		has := func(secret string) bool { return bytes.Contains(received, []byte(secret)) }
		if server != "server" && (has(savedPassword) || has(base64.StdEncoding.EncodeToString([]byte(savedLogin)))) {
			server += "+password"
		}
		if has(savedToken) {
			server += "+token"
		}
		reached = append(reached, server)
	}
	clear(w.received)
	slices.Sort(reached)
	return strings.Join(reached, " ")
}

const (
	// stops is for a command that fails before it connects.
	stops = "no server"
	// notRun is for a command that lacks the case's flag, or that would connect to a default port.
	notRun = ""
)

// connectionCase is a shell with a saved connection to the server.
type connectionCase struct {
	name string
	// variables, flags and further properties are separated by spaces.
	variables, flags, properties string
	want                         [commandKinds]string
	// stopsWith is a part of the error of each command that stops.
	stopsWith string
}

// imageVariables are like those of the container image. They also keep the commands away from the default ports.
const imageVariables = "KBROKER_HTTP=0.0.0.0:{laptop-http-port} KBROKER_LISTEN=0.0.0.0:{laptop-port} "

func connectionCases() []connectionCase {
	type want = [commandKinds]string
	const server, laptop = "server", "laptop"
	beside := func(variable, value string, w want) connectionCase {
		return connectionCase{name: variable, variables: imageVariables + variable + "=" + value, want: w,
			stopsWith: "both KBROKER_CLIENT_CONFIG and " + variable + " are set, and they may name different clusters. Unset"}
	}
	empty := func(flag string, w want) connectionCase {
		return connectionCase{name: "empty " + flag, variables: imageVariables, flags: flag + "=", want: w,
			stopsWith: flag + " is empty"}
	}
	const inFile, inherit = "schema.registry.url=http://{third} ", "basic.auth.credentials.source=SASL_INHERIT"
	return []connectionCase{
		{name: "alone", want: want{server, server, server, server, notRun}},
		{name: "in the image", variables: imageVariables + "KBROKER_REGISTRY=:{laptop-http-port}",
			want: want{server, server, server, server, laptop}},
		{name: "off", variables: "KBROKER_HTTP=off KBROKER_REGISTRY=on KBROKER_LISTEN=PLAINTEXT://[::]:{laptop-port}",
			want: want{server, server, server, server, laptop}},
		{name: "inside exec", variables: "KBROKER_EXEC_URL=http://{laptop-http} KBROKER_BROKER={laptop} " +
			"KBROKER_REGISTRY_URL=http://{laptop-http}/registry", want: want{laptop, laptop, laptop, laptop, laptop}},

		beside("KBROKER_BROKER", "{laptop}", want{laptop, laptop, stops, stops, laptop}),
		beside("KBROKER_REGISTRY_URL", "http://{third}", want{stops, stops, "third", stops, laptop}),
		beside("KBROKER_HTTP", "{laptop-http}", want{stops, stops, laptop, laptop, laptop}),
		beside("KBROKER_REGISTRY", "{laptop-http}", want{stops, stops, laptop, stops, laptop}),
		beside("KBROKER_LISTEN", "{laptop}", want{stops, stops, stops, laptop, laptop}),
		beside("KBROKER_CONFIG", "{settings}", want{stops, stops, stops, laptop, laptop}),

		empty("--broker", want{stops, stops}),
		empty("--registry-url", want{recordClient: stops, registryClient: stops}),
		empty("--http", want{notRun, stops, stops, stops}),
		empty("--user", want{stops, stops, stops, stops}),
		empty("--client-config", want{stops, stops, stops, stops, laptop}),
		{name: "empty flag beside an own address", variables: imageVariables + "KBROKER_BROKER={laptop}", flags: "--user=",
			want: want{laptop, laptop}},

		{name: "--http", flags: "--http={laptop-http}", want: want{notRun, stops, laptop, laptop, laptop},
			stopsWith: "Omit --http, or add --broker"},
		{name: "--http and --broker", flags: "--http={laptop-http} --broker={laptop}", want: want{recordClient: laptop}},
		{name: "--broker beside a variable", variables: "KBROKER_HTTP={laptop-http}", flags: "--broker={laptop}",
			want: want{laptop, laptop}},
		{name: "--client-config beside variables", variables: "KBROKER_HTTP={laptop-http} KBROKER_CONFIG={settings}",
			flags: "--client-config={file}", want: want{server, server, server, server, server}},

		{name: "first URL down", properties: "kbroker.http.url=http://{down},http://{server-http},http://{third}",
			want: want{server, server, server, server, notRun}},
		{name: "first URL rejects", properties: "kbroker.http.url=http://{third},http://{server-http}",
			want: want{registryClient: "third+password"}},

		{name: "a registry in the file", properties: inFile, want: want{server, "server third", "third", server, notRun}},
		{name: "its token", properties: inFile + "bearer.auth.token=" + savedToken,
			want: want{recordClient: "server third+token", registryClient: "third+token"}},
		{name: "SASL_INHERIT", properties: inFile + inherit,
			want: want{server, "server third+password", "third+password", server, notRun}},
		{name: "--registry-url", flags: "--registry-url=http://{third} --client-config={file}",
			want: want{recordClient: "server third", registryClient: "third"}},
		{name: "--registry-url with SASL_INHERIT", flags: "--registry-url=http://{third} --client-config={file}",
			properties: inherit, want: want{recordClient: "server third+password", registryClient: "third+password"}},
		{name: "--registry-url that the saved file lacks", flags: "--registry-url=http://{third}", properties: inherit,
			want: want{recordClient: "server third", registryClient: "third"}},
		{name: "--user for a registry", flags: "--registry-url=http://{third} --user=" + savedLogin,
			want: want{recordClient: "server third", registryClient: "third+password"}},
	}
}

func TestCommands_reach_the_cluster_that_is_meant_and_keep_its_secrets(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	proc.SkipWithoutRoom(t)
	server, laptop := proc.Start(t, "--user", savedLogin, "--topic", "orders:1"), proc.Start(t, "--topic", "orders:1")
	schema := testkit.TempFile(t, "order.avsc", `"long"`)
	for b, login := range map[*proc.Broker]string{server: " --user " + savedLogin, laptop: ""} {
		checkCommands(t, []commandCase{
			{"schema add orders-value " + schema + " --http " + b.HTTP + login, true, "Registered"},
			{"produce orders 4711 --schema orders-value -b " + b.Addr + " --http " + b.HTTP + login, true, ""},
		})
	}

	for _, c := range connectionCases() {
		t.Run(c.name, func(t *testing.T) {
			w := &witness{received: map[string][]byte{}}
			expand := placeholders(t, w, server, laptop, schema, c.properties).Replace
			for _, name := range slices.Sorted(maps.Keys(connectingCommands)) {
				command := connectingCommands[name]
				want := c.want[command.kind]
				if want == notRun {
					continue
				}

				line := expand(name + " " + command.args + " " + c.flags)
				cmd := exec.CommandContext(t.Context(), proc.Binary(t), strings.Fields(line)...)
				cmd.Env = append(os.Environ(), strings.Fields(expand("KBROKER_CLIENT_CONFIG={file} "+c.variables))...)
				out, err := cmd.CombinedOutput()

				got := w.take()
				if got == "" && err != nil && strings.Contains(string(out), c.stopsWith) {
					got = stops
				}
				if got != want {
					t.Errorf("%s: reached %q, want %q: %v\n%.400s", line, got, want, err, out)
				}
			}
		})
	}
}

// placeholders puts the witness in front of the brokers, writes the files of a case, and returns what replaces the
// placeholders in its texts.
func placeholders(t *testing.T, w *witness, server, laptop *proc.Broker, schema, properties string) *strings.Replacer {
	kafka, httpPort := w.listen(t, "laptop", laptop.Addr), w.listen(t, "laptop", laptop.HTTP)
	port := func(address string) string { return address[strings.LastIndex(address, ":")+1:] }
	pairs := []string{"{laptop}", kafka, "{laptop-port}", port(kafka), "{laptop-http}", httpPort,
		"{laptop-http-port}", port(httpPort), "{server}", w.listen(t, "server", server.Addr),
		"{server-http}", w.listen(t, "server", server.HTTP), "{third}", w.listen(t, "third", ""),
		"{down}", testkit.FreeAddr(t), "{schema}", schema, "{directory}", t.TempDir(),
		"{password}", testkit.TempFile(t, "password", "of-bob"),
		"{settings}", testkit.TempFile(t, "kbroker.yaml", "http: "+httpPort)}

	// PLAIN lets the witness see the password.
	properties = "bootstrap.servers={server} kbroker.http.url=http://{server-http} security.protocol=SASL_PLAINTEXT " +
		"sasl.mechanism=PLAIN sasl.username=admin sasl.password=" + savedPassword + " " + properties
	lines := strings.ReplaceAll(strings.NewReplacer(pairs...).Replace(properties), " ", "\n")
	return strings.NewReplacer(append(pairs, "{file}", testkit.TempFile(t, "saved.properties", lines))...)
}
