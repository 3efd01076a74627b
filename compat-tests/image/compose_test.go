package image

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// project is a compose file with its containers.
type project struct {
	t    testing.TB
	name string
	args []string // the program, with the options for this file
}

// compose prepares a file. What it starts is removed with the test, and its volumes.
func compose(t testing.TB, file string) project {
	t.Helper()
	image(t)
	p := project{t, "kbroker-image-" + strings.TrimSuffix(filepath.Base(file), ".yml"), []string{"docker", "compose"}}
	if _, err := command(t, "docker", "compose", "version"); err != nil {
		p.args = []string{"docker-compose"}
		if _, err := command(t, "docker-compose", "version"); err != nil {
			testkit.MissingSoftware(t, "there is neither docker compose nor docker-compose")
		}
	}
	p.args = append(p.args, "-f", file, "-p", p.name)
	t.Cleanup(func() { p.run("down", "--volumes", "--timeout", "1") })
	return p
}

func (p project) run(args ...string) string {
	p.t.Helper()
	out, err := command(p.t, p.args[0], append(p.args[1:len(p.args):len(p.args)], args...)...)
	if err != nil {
		p.t.Fatalf("running %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// container returns a service's container.
func (p project) container(service string) container {
	p.t.Helper()
	return container{p.t, docker(p.t, "ps", "-aq", "--filter", "label=com.docker.compose.project="+p.name,
		"--filter", "label=com.docker.compose.service="+service)}
}

// await repeats a line of shell in a service's container until its output has a text.
func (p project) await(service, line, text string) {
	p.t.Helper()
	c := p.container(service)
	deadline := time.Now().Add(patience)
	for {
		out, err := command(p.t, "docker", "exec", c.id, "sh", "-c", line)
		if err == nil && strings.Contains(out, text) {
			return
		}
		if time.Now().After(deadline) {
			p.t.Fatalf("%s: %v\n%s\nhas no %q; the log:\n%s", line, err, out, text, c.log())
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// TestComposeOne starts each original's compose file, and again after it was taken down: the records are still there.
func TestComposeOne(t *testing.T) {
	for _, style := range []string{"apache", "confluent", "bitnami"} {
		t.Run(style, func(t *testing.T) {
			p := compose(t, "testdata/"+style+".yml")
			for n := range 2 {
				p.run("up", "-d")
				check(t, "the exit code of topics", p.container("topics").awaitEnd(), 0)
				if n == 0 {
					contains(t, p.container("topics").log(), "Created topic greetings.")
					p.container("kafka").sh(write)
				}
				check(t, "the record", p.container("kafka").sh(read), "hello")
				if code := p.container("kafka").stop(); code == "137" {
					t.Error("the broker was killed")
				}
				p.run("rm", "-fsv") // with volumes that have no name, which down leaves
				p.run("down")
			}
		})
	}
}

// TestComposeThree forms clusters from files that name several controllers.
func TestComposeThree(t *testing.T) {
	for _, file := range []string{"three", "controllers"} {
		t.Run(file, func(t *testing.T) {
			p := compose(t, "testdata/"+file+".yml")
			for n := range 2 {
				p.run("up", "-d")
				for _, service := range []string{"kafka-1", "kafka-2", "kafka-3"} {
					p.container(service).awaitReady()
				}
				if n == 0 {
					p.container("kafka-1").sh("kafka-topics --bootstrap-server kafka-1:19092 --create --topic greetings " +
						"--replication-factor 3")
					p.container("kafka-2").sh(strings.ReplaceAll(write, "localhost:9092", "kafka-2:19092"))
				}
				p.await("kafka-3", strings.ReplaceAll(read, "localhost:9092", "kafka-3:19092"), "hello")
				p.await("kafka-1", "kafka-topics --bootstrap-server kafka-1:19092 --describe --topic greetings",
					"ReplicationFactor: 3")
				p.run("rm", "-fsv") // with volumes that have no name, which down leaves
				p.run("down")
			}
		})
	}
}
