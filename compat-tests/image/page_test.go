package image

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// block returns the first block of code of a language after a heading of docs/running/containers.md.
func block(t *testing.T, heading, language string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/running/containers.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	_, text, found := strings.Cut(text, "```"+language+"\n")
	if !found {
		t.Fatalf("%s has no %s", heading, language)
	}
	text, _, _ = strings.Cut(text, "```")
	return strings.ReplaceAll(text, "kbroker:kafka", image(t))
}

// TestPage runs what docs/running/containers.md says, without its names and ports, which others may use.
func TestPage(t *testing.T) {
	const name = "kbroker-image-page"
	lines := strings.NewReplacer("-p 9092:9092", "-p 127.0.0.1::9092", "--name kafka", "--name "+name,
		"exec kafka", "exec "+name, "exec -it kafka", "exec "+name, "--from-beginning", "--from-beginning --timeout-ms 2000").
		Replace(block(t, "docker run", "sh"))
	t.Cleanup(func() { _, _ = command(t, "docker", "rm", "-fv", name) })
	out, err := command(t, "sh", "-ec", lines)
	contains(t, out, "Created topic orders.", "Processed a total of 0 messages")
	check(t, "the error", err, nil)

	file := filepath.Join(t.TempDir(), "compose.yml")
	text := strings.ReplaceAll(block(t, "Compose", "yaml"), "9092:9092", "9092")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	p := compose(t, file)
	p.run("up", "-d")
	c := p.container("kafka")
	for deadline := time.Now().Add(patience); c.state("Health.Status") != "healthy"; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("not healthy:\n%s", c.log())
		}
	}
	check(t, "the topics", c.sh("kafka-topics --bootstrap-server localhost:9092 --list"), "orders\nusers")
}
