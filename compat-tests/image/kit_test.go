// Package image starts the container image kbroker:kafka as tools and people start Kafka's images. `make image-test`
// builds the image and runs these tests.
package image

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// readyLine is in the log as soon as a produce succeeds.
const readyLine = "[KafkaServer id="

// patience is how long a container may take on a busy machine.
const patience = 2 * time.Minute

// image returns the name of the image, or skips the test.
func image(t testing.TB) string {
	t.Helper()
	name := os.Getenv("KBROKER_IMAGE")
	if name == "" {
		t.Skip("KBROKER_IMAGE isn't set; `make image-test` sets it")
	}
	return name
}

// command runs a program and returns its whole output without the last line end.
func command(t testing.TB, name string, args ...string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	return strings.TrimRight(out.String(), "\n"), err
}

// docker runs a command that must succeed. Without an image to test there may be no engine: the test is skipped.
func docker(t testing.TB, args ...string) string {
	t.Helper()
	image(t)
	out, err := command(t, "docker", args...)
	if err != nil {
		t.Fatalf("docker %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// container is a running or ended container.
type container struct {
	t  testing.TB
	id string
}

// start starts a container with flags of docker run. The command may be empty.
func start(t testing.TB, flags []string, cmd ...string) container {
	t.Helper()
	args := append([]string{"create"}, flags...)
	c := container{t, docker(t, append(append(args, image(t)), cmd...)...)}
	t.Cleanup(func() { _, _ = command(t, "docker", "rm", "-fv", c.id) })
	docker(t, "start", c.id)
	return c
}

// env returns the flags for variables.
func env(variables ...string) (flags []string) {
	for _, v := range variables {
		flags = append(flags, "-e", v)
	}
	return flags
}

func (c container) log() string {
	c.t.Helper()
	return docker(c.t, "logs", c.id)
}

func (c container) state(field string) string {
	c.t.Helper()
	return docker(c.t, "inspect", "-f", "{{.State."+field+"}}", c.id)
}

// awaitReady waits for the ready line.
func (c container) awaitReady() container {
	c.t.Helper()
	for deadline := time.Now().Add(patience); !strings.Contains(c.log(), readyLine); time.Sleep(50 * time.Millisecond) {
		if c.state("Running") != "true" || time.Now().After(deadline) {
			c.t.Fatalf("the broker isn't ready:\n%s", c.log())
		}
	}
	return c
}

// awaitEnd waits until the container has ended, and returns its exit code.
func (c container) awaitEnd() string {
	c.t.Helper()
	return docker(c.t, "wait", c.id)
}

// awaitFailure waits until the container has exited with an error.
func (c container) awaitFailure() {
	c.t.Helper()
	for deadline := time.Now().Add(patience); c.state("Running") == "true"; time.Sleep(50 * time.Millisecond) {
		if strings.Contains(c.log(), readyLine) || time.Now().After(deadline) {
			c.t.Fatalf("the container is still running:\n%s", c.log())
		}
	}
	check(c.t, "the exit code", c.state("ExitCode"), "1")
}

// stop ends the container as docker stop does, and returns its exit code.
func (c container) stop() string {
	c.t.Helper()
	docker(c.t, "stop", c.id)
	return c.state("ExitCode")
}

// exec runs a command in the container.
func (c container) exec(args ...string) string {
	c.t.Helper()
	return docker(c.t, append([]string{"exec", c.id}, args...)...)
}

// sh runs a line of shell in the container.
func (c container) sh(line string) string {
	c.t.Helper()
	return c.exec("sh", "-c", line)
}

const (
	write = "echo hello | kafka-console-producer --bootstrap-server localhost:9092 --topic greetings"
	read  = "kafka-console-consumer --bootstrap-server localhost:9092 --topic greetings --from-beginning " +
		"--max-messages 1 --timeout-ms 20000 2>/dev/null"
)

// check compares what was found with what is expected.
func check(t testing.TB, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// contains checks that a text has all parts.
func contains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("there is no %q in\n%s", part, text)
		}
	}
}
