package franzgo

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

// kgoSkipped are kgo's own tests that need what this broker doesn't serve yet: SASL. And TestPooling: it wants its ten
// records in one fetch, but where its process waits for a processor they are produced as two batches, whatever the
// broker. Test848RegexBrokerResolves also reads __consumer_offsets, and stops when it has records of two topics.
const kgoSkipped = `^(TestSCRAM.*|TestPooling|Test848RegexBrokerResolves)$`

// kgoWithBroker are tests that need a broker. They must have run, otherwise the suite proves nothing.
const kgoWithBroker = "TestGroupETL TestTxnEtl TestGroupSimple TestConsumeRegex TestClient_Produce TestIssue865 " +
	"TestShareGroupETL TestShareGroupOffsetsAdmin"

// kgoDeliveryLimit is the setting that franz-go runs its tests with against Kafka. TestShareGroupETL expects every
// record to be accepted, but may release one five times, and the default limit would then archive it.
const kgoDeliveryLimit = "group.share.delivery.count.limit=10"

// kgoSuite is franz-go's own test program, built from its module.
type kgoSuite struct{ bin, dir string }

func buildKgoSuite(t *testing.T) kgoSuite {
	t.Helper()
	if testing.Short() {
		t.Skip("with -short, it takes too long; make nightly-clients runs it")
	}
	const pkg = "github.com/twmb/franz-go/pkg/kgo"
	bin := t.TempDir() + "/kgo.test"
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-ldflags=-s -w", "-o", bin, pkg)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building kgo's tests: %v\n%s", err, out)
	}
	dir, err := exec.CommandContext(t.Context(), "go", "list", "-f", "{{.Dir}}", pkg).Output()
	if err != nil {
		t.Fatal(err)
	}
	return kgoSuite{bin: bin, dir: strings.TrimSpace(string(dir))}
}

var (
	// testLine matches the lines of verbose output that say which test the following messages belong to.
	testLine = regexp.MustCompile(`^=== (?:RUN|CONT|NAME) +(\S+)`)
	// failLine matches the result of a failed test.
	failLine = regexp.MustCompile(`^ *--- FAIL: (\S+)`)
)

// failures returns the result and the messages of each failed test. Parallel tests print their messages long before
// their result, between those of other tests.
func failures(output string) string {
	var report strings.Builder
	messages, current := map[string]string{}, ""
	for line := range strings.Lines(output) {
		if m := testLine.FindStringSubmatch(line); m != nil {
			current = m[1]
		} else if m := failLine.FindStringSubmatch(line); m != nil {
			report.WriteString(line + messages[m[1]])
		} else if strings.Contains(line, "_test.go:") && !strings.Contains(line, ": deleting ") {
			messages[current] += line
		}
	}
	return report.String()
}

// run runs the suite, or only some of its tests, against brokers. The error names the failed tests and has the end of
// the output. $KGO_TEST_OUTPUT can name a file for the whole output.
func (s kgoSuite) run(ctx context.Context, seeds string, replicas, records int, want ...string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.bin, "-test.count=1", "-test.timeout=9m", "-test.v", "-test.skip="+kgoSkipped)
	if len(want) == 0 {
		want = strings.Fields(kgoWithBroker)
	} else {
		cmd.Args = append(cmd.Args, "-test.run=^("+strings.Join(want, "|")+")$")
	}
	level := cmp.Or(os.Getenv("KGO_LOG_LEVEL"), "none")
	cmd.Env = append(os.Environ(), "KGO_SEEDS="+seeds, fmt.Sprint("KGO_TEST_RF=", replicas),
		fmt.Sprint("KGO_TEST_RECORDS=", records), "KGO_LOG_LEVEL="+level)
	cmd.Dir = s.dir // some of its tests read its source
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	if file := os.Getenv("KGO_TEST_OUTPUT"); file != "" {
		_ = os.WriteFile(file, out.Bytes(), 0o600) // only for looking at
	}
	if err != nil {
		return fmt.Errorf("%w\n%s\n%s", err, failures(out.String()), last(out.String(), 40))
	}
	for _, name := range want {
		if !strings.Contains(out.String(), "\n--- PASS: "+name+" ") {
			return fmt.Errorf("%s didn't run\n%s", name, last(out.String(), 40))
		}
	}
	return nil
}

// TestKgoSuite_ACC_01 runs franz-go's own tests, from its module, against the built broker, those of transactions too
// (TestTxnEtl).
func TestKgoSuite_ACC_01(t *testing.T) {
	t.Parallel()
	suite := buildKgoSuite(t)
	b := proc.Start(t, "--set", kgoDeliveryLimit)
	if err := suite.run(t.Context(), b.Addr, 1, 50000); err != nil {
		t.Fatal(err)
	}
}

func last(text string, lines int) string {
	all := strings.Split(text, "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
