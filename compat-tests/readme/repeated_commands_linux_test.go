package readme

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// These tests run the manual's commands that replace or delete something: twice, and after an earlier step has failed.

var indentedBlock = regexp.MustCompile(`(?m)(^ {4,}\S.*\n)+`)

// blockWith returns the code block of a page that contains the text. The page is relative to docs/running.
func blockWith(t *testing.T, page, text string) string {
	t.Helper()
	for _, block := range indentedBlock.FindAllString(testkit.ReadFile(t, "../../docs/running/"+page), -1) {
		if strings.Contains(block, text) {
			return block
		}
	}
	t.Fatalf("%s has no code block with %q", page, text)
	return ""
}

// lineWith returns the command of a page that contains the text, without its prompt.
func lineWith(t *testing.T, page, text string) string {
	t.Helper()
	for line := range strings.Lines(blockWith(t, page, text)) {
		if strings.Contains(line, text) {
			return strings.TrimPrefix(strings.TrimSpace(line), "$ ")
		}
	}
	return ""
}

// files maps relative paths to contents.
type files map[string]string

// machine is a directory that stands for the root of an operator's machine, and is the shell's working directory.
type machine struct {
	t    *testing.T
	root string
}

func newMachine(t *testing.T, initial files) machine {
	m := machine{t, t.TempDir()}
	m.write(initial)
	return m
}

func (m machine) write(added files) {
	for name, content := range added {
		path := filepath.Join(m.root, name)
		testkit.Check(m.t, os.MkdirAll(filepath.Dir(path), 0o755))
		testkit.Check(m.t, os.WriteFile(path, []byte(content), 0o644))
	}
}

func (m machine) files() files {
	found, root := files{}, os.DirFS(m.root)
	testkit.Check(m.t, fs.WalkDir(root, ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			found[name] = string(testkit.Must(fs.ReadFile(root, name)))
		}
		return err
	}))
	return found
}

// paste runs commands as an interactive shell does, which continues after a failure.
func (m machine) paste(commands string) {
	local := strings.NewReplacer("sudo ", "", " /var/", " "+m.root+"/var/", " /etc/", " "+m.root+"/etc/")
	m.t.Log(run(m.t, m.root, "bash", "-c", local.Replace(commands)+"\ntrue"))
}

func (m machine) want(when string, want files) {
	m.t.Helper()
	if got := m.files(); !maps.Equal(got, want) {
		m.t.Errorf("%s, the files are\n%q, want\n%q", when, got, want)
	}
}

const kafkaDir = "var/lib/kafka/data/"

// kafkaFiles is a machine on which Kafka can start.
func kafkaFiles() files {
	return files{"notes.txt": "unrelated", kafkaDir + ".lock": "", kafkaDir + "meta.properties": "Kafka's",
		kafkaDir + "a-0/0.log": "Kafka's", kafkaDir + "b-0/0.log": "Kafka's"}
}

// adoptedFiles is that machine after --adopt.
func adoptedFiles() files {
	return files{"notes.txt": "unrelated", kafkaDir + ".lock": "", kafkaDir + "meta.properties": "kbroker's",
		kafkaDir + "a-0/0.log": "kbroker's", kafkaDir + "kafka-data/meta.properties": "Kafka's",
		kafkaDir + "kafka-data/a-0/0.log": "Kafka's", kafkaDir + "kafka-data/b-0/0.log": "Kafka's"}
}

func rollback(t *testing.T) string { return blockWith(t, "moving-from-kafka.md", "-exec rm") }

// failingFor defines a command that fails if an argument contains the text. As a program, it also applies within find.
func (m machine) failingFor(command, text string) (prelude string) {
	dir := m.t.TempDir()
	script := "#!/bin/sh\ncase \"$*\" in *" + text + "*) exit 1;; esac\nexec /bin/" + command + " \"$@\"\n"
	testkit.Check(m.t, os.WriteFile(filepath.Join(dir, command), []byte(script), 0o755))
	return "PATH='" + dir + "':$PATH\n"
}

func TestRollbackToKafka_can_be_repeated_after_any_failure(t *testing.T) {
	for _, failure := range [][2]string{{"mv", "never"}, {"rm", "a-0"}, {"mv", "returning"}, {"mv", "b-0"}} {
		t.Run(failure[0]+" "+failure[1], func(t *testing.T) {
			m := newMachine(t, adoptedFiles())
			m.paste(m.failingFor(failure[0], failure[1]) + rollback(t))
			for _, when := range []string{"after the second run", "after the third run"} {
				m.paste(rollback(t))
				m.want(when, kafkaFiles())
			}
		})
	}
}

func TestRollbackToKafka_deletes_nothing_if_its_directory_is_missing(t *testing.T) {
	elsewhere := files{"notes.txt": "unrelated", "kafka-data/meta.properties": "another broker's"}
	m := newMachine(t, elsewhere)
	m.paste(rollback(t) + blockWith(t, "../reference/format-versions.md", "-stray"))
	m.want("after a failed cd", elsewhere)
}

func TestRollbackToKafka_deletes_nothing_while_the_broker_runs(t *testing.T) {
	m := newMachine(t, nil)
	b := proc.New(t)
	b.Dir = filepath.Join(m.root, kafkaDir)
	b.Restart(t)
	m.write(files{kafkaDir + "kafka-data/meta.properties": "Kafka's"})
	m.paste(rollback(t))
	b.Stop()
	if after := m.files(); after[kafkaDir+"kafka-data/meta.properties"] != "Kafka's" {
		t.Errorf("the rollback has run below the broker: %q", after)
	}
}

func TestReturningStraysToKafka_can_be_repeated_after_a_failure(t *testing.T) {
	m := newMachine(t, files{"notes.txt": "unrelated", kafkaDir + ".lock": "", kafkaDir + "meta.properties": "Kafka's",
		kafkaDir + "a-0.1f-stray/0.log": "Kafka's", kafkaDir + "b-0.2e-stray/0.log": "Kafka's",
		kafkaDir + "__cluster_metadata-0/0.log": "kbroker's"})
	commands := blockWith(t, "../reference/format-versions.md", "-stray") + rollback(t)
	m.paste(m.failingFor("mv", "b-0") + commands)
	for _, when := range []string{"after the second run", "after the third run"} {
		m.paste(commands)
		m.want(when, kafkaFiles())
	}
}

func TestMovingAside_again_leaves_both_directories_in_place(t *testing.T) {
	for page, dirs := range map[string]struct{ live, aside string }{
		"backup.md":       {"var/lib/kbroker", "var/lib/kbroker.old"},
		"recovery.md":     {"var/lib/kbroker", "var/lib/kbroker.old"},
		"damaged-logs.md": {"var/lib/kbroker/orders-0", "var/tmp/orders-0.wrong"},
	} {
		m := newMachine(t, files{dirs.live + "/0.log": "old", "var/tmp/other": ""})
		m.paste(lineWith(t, page, "sudo mv"))
		m.write(files{dirs.live + "/0.log": "recovered"})
		m.paste(lineWith(t, page, "sudo mv"))
		m.want("after the second mv of "+page,
			files{dirs.live + "/0.log": "recovered", dirs.aside + "/0.log": "old", "var/tmp/other": ""})
	}
}

func TestRescuingStrays_never_merges_two_directories(t *testing.T) {
	m := newMachine(t, files{"kbroker-data/a-0.1f-stray/0.log": "first", "kbroker-data/a-0.2e-stray/0.log": "second"})
	for range 2 {
		m.paste("kbroker() { :; }\n" + blockWith(t, "storage.md", "rescue/"))
		m.want("after the move", files{"rescue/a-0/0.log": "first", "kbroker-data/a-0.2e-stray/0.log": "second"})
	}
}

func TestClusterKey_is_generated_only_once(t *testing.T) {
	m := newMachine(t, files{"etc/kbroker/other": ""})
	for _, openssl := range []string{"false", "echo first", "echo second"} {
		m.paste("openssl() { " + openssl + "; }\n" + lineWith(t, "cluster-setup.md", "openssl rand"))
	}
	m.want("after a failure and two runs", files{"etc/kbroker/other": "", "etc/kbroker/key": "first\n"})
}

func TestExportedConfigs_survive_a_repetition_after_Kafka_has_stopped(t *testing.T) {
	m := newMachine(t, nil)
	for _, tool := range []string{"echo configs", "false"} {
		m.paste("kafka-configs() { " + tool + "; }\n" + lineWith(t, "moving-from-kafka.md", "kafka-configs"))
	}
	if got := m.files()["topics.txt"]; got != "configs\n" {
		t.Errorf("topics.txt has %q, want the first export", got)
	}
}

func TestInstallingAlerts_again_keeps_the_edited_files(t *testing.T) {
	m := newMachine(t, files{"alerts.yml": "", "prometheus.yml": "", "alertmanager.yml": "",
		"etc/prometheus/prometheus.yml": "edited"})
	for range 2 {
		m.paste(lineWith(t, "monitoring.md", "sudo cp"))
	}
	if got := m.files()["etc/prometheus/prometheus.yml.~1~"]; got != "edited" {
		t.Errorf("the saved prometheus.yml has %q, want the edited file", got)
	}
}

func TestSkippingARecord_twice_skips_only_that_record(t *testing.T) {
	t.Parallel()
	b := proc.Start(t)
	o := newOperator(t, b)
	o.run("kbroker topic create payments --partitions 1")
	o.run(`kbroker produce payments first '{"sum": five}' third`)
	o.run("kbroker consume payments --group ledger --count 1")
	steps := procedure(t, "troubleshooting.md", "Skipping a record")
	o.follow(b, steps...)
	o.follow(b, steps[len(steps)-1])
	o.follow(b, step{"kbroker consume payments --group ledger", "third"})
}
