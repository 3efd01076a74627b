package posted

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The tests of this file use containers as machines, to see what one of them exposes to another.

// startWith starts the program with the image's variables, in memory.
func (e *engine) startWith(t *testing.T, flags string) *container {
	t.Helper()
	c := e.createWith(t)
	c.start(t, strings.Fields("/usr/bin/kbroker --data-dir memory: --memory-budget 64MiB "+flags))
	if last := c.await(t); last != "" {
		t.Fatalf("the broker isn't ready: %s", last)
	}
	return c
}

// guardedPaths has a request for each group of paths that need authentication, as curl's arguments after the host.
var guardedPaths = map[string]string{"control": ":9644/v1/snapshots", "advertised": ":9644/advertised -X PUT -d auto",
	"redpanda": ":9644/v1/cluster_config", "ui": ":9644/ui", "registry": ":9644/registry/subjects",
	"registry-port": ":8081/subjects", "backup": ":9644/backup/none", "tier": ":9644/tier/none -X POST",
	"follow": ":9644/follow", "config": ":9644/config", "scrub": ":9644/scrub -X POST", "pprof": ":9644/debug/pprof"}

// servedPaths returns the names of the guardedPaths at a URL that don't respond with 401 or 403, sorted.
func (c *container) servedPaths(t *testing.T, url, options string) string {
	t.Helper()
	var served []string
	for name, request := range guardedPaths {
		status, err := c.shell(t, fmt.Sprintf("curl -sk -o /dev/null -w '%%{http_code}' %s %s%s", options, url, request))
		if err != nil {
			t.Fatalf("curl %s%s: %v: %s", url, request, err, status)
		}
		if status != "401" && status != "403" {
			served = append(served, name)
		}
	}
	slices.Sort(served)
	return strings.Join(served, " ")
}

func TestHTTP_is_no_more_open_than_the_Kafka_listeners(t *testing.T) {
	e := sharedEngine(t)
	const (
		local, secured = "--listen localhost:9092 ", "--tls --user alice:secret "
		all            = "advertised backup config control follow redpanda registry registry-port scrub tier ui"
	)
	for name, c := range map[string]struct{ flags, scheme, want, remedy string }{
		"Kafka on loopback": {flags: local, remedy: "--registry on"},
		"Kafka on loopback, and the control API": {flags: local + "--control on",
			want: "advertised control redpanda"},
		"Kafka on loopback, and the other flags": {want: "backup follow pprof registry registry-port tier ui",
			flags: local + "--ui read --registry on --backups on --follow-control on --pprof on"},
		"Kafka on loopback, and users": {flags: local + "--user alice:secret", want: all},
		"Kafka on all addresses":       {want: all},

		"TLS":                      {flags: secured, remedy: "--http-tls"},
		"TLS, and the flags":       {flags: secured + "--ui read --registry on --backups on --control on"},
		"TLS, and HTTP in clear":   {flags: secured + "--http-tls=false", want: all},
		"TLS, and HTTP within TLS": {flags: secured + "--http-tls", scheme: "https://", want: all},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker, other := e.startWith(t, c.flags), e.createWith(t)
			const options = "-u alice:secret -H 'X-Forwarded-For: 127.0.0.1'"
			url := c.scheme + broker.ip
			expect.Equal(t, "the paths for another machine", other.servedPaths(t, url, options), c.want)
			onLoopback := strings.Replace(broker.servedPaths(t, c.scheme+"localhost", options), "pprof ", "", 1)
			expect.Equal(t, "the paths on loopback", onLoopback, all)

			other.succeeds(t, "for p in live ready metrics cluster status; do curl -fsk "+url+":9644/$p || exit; done",
				"kbroker_")
			other.succeeds(t, "curl -fsk "+options+" -H 'Accept: text/html' "+url+":9644/", "<html")
			if c.remedy != "" {
				other.succeeds(t, "curl -si "+url+":8081/subjects", c.remedy)
			}
		})
	}

	t.Run("a port on one address serves its own machine", func(t *testing.T) {
		t.Parallel()
		broker, other := e.createWith(t), e.createWith(t)
		flags := secured + "--http " + broker.ip + ":9644"
		broker.start(t, strings.Fields("/usr/bin/kbroker --data-dir memory: "+flags))
		expect.Equal(t, "the last line of a broker that has exited", broker.await(t), "")
		broker.succeeds(t, "/usr/bin/kbroker backup /tmp/backup "+flags, "Backup")
		other.succeeds(t, "curl -s -u alice:secret "+broker.ip+":9644/config", "only to connections from loopback")
	})

	t.Run("a test broker on loopback serves only its registry", func(t *testing.T) {
		t.Parallel()
		broker, other := e.createWith(t), e.createWith(t)
		broker.start(t, strings.Fields("/usr/bin/kbroker exec --log-level info --http :9644 --registry-listen :8081 "+
			"-- sleep 600"))
		expect.Equal(t, "the last line of a broker that has exited", broker.await(t), "")
		expect.Equal(t, "the paths for another machine", other.servedPaths(t, broker.ip, ""), "registry registry-port")
	})

	t.Run("a test broker with TLS serves other machines", func(t *testing.T) {
		t.Parallel()
		broker, other := e.createWith(t), e.createWith(t)
		broker.start(t, strings.Fields("/usr/bin/kbroker exec --log-level info --listen :9092 --http :9644 "+secured+
			"-- sleep 600"))
		expect.Equal(t, "the last line of a broker that has exited", broker.await(t), "")
		other.succeeds(t, "curl -fs -u alice:secret "+broker.ip+":9644/v1/snapshots", "[]")
	})
}

func TestCommands_with_TLS_send_a_password_in_clear_only_to_an_http_URL(t *testing.T) {
	e := sharedEngine(t)
	t.Parallel()
	broker, other := e.startWith(t, "--tls --user alice:secret --http-tls=false"), e.createWith(t)
	for _, command := range []string{"kbroker backup /tmp/backup --http %s:9644", "kbroker follow status --http %s:9644",
		"kbroker config --running --http %s:9644", "kbroker schema list --registry-url %s:8081",
		"KBROKER_HTTP=%s:9644 kbroker schema list"} {
		const flags = " --tls --user alice:secret"
		other.fails(t, fmt.Sprintf(command, broker.ip)+flags, "give the address as http://"+broker.ip)
		other.succeeds(t, fmt.Sprintf(command, "http://"+broker.ip)+flags, "")
		other.succeeds(t, fmt.Sprintf(command, broker.ip)+" --user alice:secret", "")
		broker.succeeds(t, fmt.Sprintf(command, "localhost")+flags, "")
	}
}

func TestBackups_with_an_authorizer_need_an_ACL_from_another_machine(t *testing.T) {
	e := sharedEngine(t)
	t.Parallel()
	const flags = "--listen SASL_PLAINTEXT://:9092 --set sasl.enabled.mechanisms=SCRAM-SHA-256 --backups on " +
		"--set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	denying, allowing := e.startWith(t, flags), e.startWith(t, flags+" --set super.users=User:ANONYMOUS")
	allowing.fails(t, "kbroker backup /tmp/other --http "+denying.ip+":9644", "requires Alter on the cluster")
	denying.succeeds(t, "kbroker backup /tmp/own", "Backup")
	denying.succeeds(t, "kbroker backup /tmp/other --http "+allowing.ip+":9644", "Backup")
}

func TestControllerListener_limits_the_cluster_ports_to_its_network(t *testing.T) {
	e := sharedEngine(t)
	t.Parallel()
	privateIP := func(c *container) string { return strings.Replace(c.ip, "10.77.", "10.78.", 1) }
	nodes, outside := []*container{e.createWith(t), e.createWith(t)}, e.createWith(t)
	voters := fmt.Sprintf("1@%s:9093,2@%s:9093", privateIP(nodes[0]), privateIP(nodes[1]))
	for i, c := range nodes {
		testkit.Check(t, c.within(func() error {
			return run(t, "", "ip", "address", "add", privateIP(c)+"/16", "dev", "eth0")
		}))
		c.env = append(c.env, fmt.Sprint("KAFKA_NODE_ID=", i+1), "KAFKA_CONTROLLER_QUORUM_VOTERS="+voters,
			"KAFKA_PROCESS_ROLES=broker,controller", "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
			"KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://"+privateIP(c)+":9093",
			"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://"+c.ip+":9092")
		c.start(t, slices.Concat(e.entrypoint, e.command))
	}

	for _, c := range nodes {
		expect.Equal(t, "the last line of a broker that has exited", c.await(t), "")
		for _, port := range []string{"9093", "7946"} {
			if conn, err := outside.dial(t.Context(), net.JoinHostPort(c.ip, port)); err == nil {
				conn.Close()
				t.Errorf("port %s accepts connections outside the controllers' network", port)
			}
		}
	}
	outside.succeeds(t, fmt.Sprintf("kbroker topic create orders -r 2 -b %[1]s && "+
		"kbroker produce orders hello -b %[1]s && kbroker consume orders -b %[1]s", nodes[0].ip+":9092"), "hello")
}
