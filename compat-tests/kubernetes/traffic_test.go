package kubernetes

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	// deliveryGoal is how long a record may take from the producer to the consumer while the cluster is available.
	deliveryGoal = 8 * time.Second
	// recordsAfterwards is how many records must be delivered after a procedure. They take ten seconds, which includes the
	// return of the leaderships to the last restarted broker.
	recordsAfterwards = 500
)

// startClientPod starts the pod in which Traffic.java runs, and copies it there with Kafka's client.
func (n namespace) startClientPod() {
	libs := quote(filepath.Dir(proc.Classpath(n.t, "../kafka.sh")))
	dir := quote(n.t.TempDir())
	n.run(fmt.Sprintf(`cp %[2]s/kafka-clients-*.jar %[2]s/slf4j-api-*.jar %[1]s
		javac --release 17 -Xlint:all -Werror -cp %[1]s'/*' -d %[1]s compat-tests/kubernetes/Traffic.java
		kubectl run client --image %[3]s --image-pull-policy IfNotPresent \
			--overrides '{"spec": {"terminationGracePeriodSeconds": 0}}' --command -- sleep 86400
		kubectl wait pod client --for=condition=Ready --timeout=5m`, dir, libs, quote(*javaImage)))

	// kubectl exec sometimes loses input that ends quickly.
	n.retry("tar -C " + dir + ` -cf - . | kubectl exec --stdin client -- \
		sh -c 'mkdir -p /tmp/java && cd /tmp/java && tar -xf - && test -f Traffic.class'`)
}

// writeClientFile writes a small file in the clients' pod.
func (n namespace) writeClientFile(path, content string) {
	n.t.Helper()
	n.run(`kubectl exec client -- sh -c 'printf %s "$1" >"$0"' ` + path + " " + quote(content))
}

// traffic is a running Traffic.java.
type traffic struct {
	n      namespace
	cmd    *exec.Cmd
	stdin  io.Closer
	stderr strings.Builder

	delivered atomic.Int64
	// ended is closed at the end of the program's output. The fields below may be read only after that.
	ended                  chan struct{}
	acknowledged, consumed map[int64]bool
	failures               []string
	longest                time.Duration
}

// startTraffic creates a topic and starts plaintext clients on it.
func (n namespace) startTraffic(topic string) *traffic {
	n.t.Helper()
	n.run("kubectl exec kbroker-0 -- /kbroker topic create " + topic + " -p 6")
	return n.startClients(topic, "bootstrap.servers=kbroker:9092")
}

// startClients starts the clients on an empty topic, and returns when the first record is delivered.
func (n namespace) startClients(topic, properties string) *traffic {
	n.t.Helper()
	n.writeClientFile("/tmp/properties", properties)

	c := &traffic{n: n, ended: make(chan struct{}), acknowledged: map[int64]bool{}, consumed: map[int64]bool{}}
	c.cmd = n.command(n.t.Context(), "kubectl exec --stdin client -- java -Xmx256m -XX:TieredStopAtLevel=1 "+
		"-XX:+UseSerialGC -cp '/tmp/java:/tmp/java/*' Traffic /tmp/properties "+topic)
	c.cmd.Stderr = &c.stderr
	c.stdin = testkit.Must(c.cmd.StdinPipe())
	stdout := testkit.Must(c.cmd.StdoutPipe())
	testkit.Check(n.t, c.cmd.Start())
	go c.read(stdout)

	c.awaitRecords(1)
	return c
}

func (c *traffic) read(stdout io.Reader) {
	defer close(c.ended)
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		var number, millis int64
		if _, err := fmt.Sscanf(lines.Text(), "acknowledged %d", &number); err == nil {
			c.acknowledged[number] = true
			continue
		}
		if _, err := fmt.Sscanf(lines.Text(), "consumed %d %d", &number, &millis); err != nil {
			c.failures = append(c.failures, lines.Text())
			continue
		}
		if !c.consumed[number] { // after a rebalance, a consumer may get a record again
			c.consumed[number] = true
			c.longest = max(c.longest, time.Duration(millis)*time.Millisecond)
			c.delivered.Add(1)
		}
	}
}

// awaitRecords waits until this many more records are delivered.
func (c *traffic) awaitRecords(count int64) {
	c.n.t.Helper()
	want := c.delivered.Load() + count
	testkit.Await(c.n.t, patience, "the delivery of records", func() bool {
		select {
		case <-c.ended:
			c.n.t.Fatalf("the clients have exited: %v\n%s", c.cmd.Wait(), &c.stderr)
		default:
		}
		return c.delivered.Load() >= want
	})
}

// checkComplete stops the clients, and checks that every record was acknowledged and consumed.
func (c *traffic) checkComplete() {
	t := c.n.t
	t.Helper()
	c.awaitRecords(recordsAfterwards)
	testkit.Check(t, c.stdin.Close())
	select {
	case <-c.ended:
	case <-time.After(patience):
		t.Fatalf("the clients have not stopped after %v", patience)
	}
	if err := c.cmd.Wait(); err != nil {
		t.Fatalf("the clients have failed: %v\n%s", err, &c.stderr)
	}

	lost := 0
	for number := range c.acknowledged {
		if !c.consumed[number] {
			lost++
		}
	}
	t.Logf("%d records were acknowledged; the longest delivery took %v", len(c.acknowledged), c.longest)
	expect.Equal(t, "acknowledged records that were not consumed", lost, 0)
	if len(c.failures) > 0 {
		t.Errorf("records that failed: got %d, want none; the first: %s", len(c.failures), c.failures[0])
	}
}

// checkTimely is checkComplete for a procedure during which the cluster stays available.
func (c *traffic) checkTimely() {
	c.n.t.Helper()
	c.checkComplete()
	if c.longest > deliveryGoal {
		c.n.t.Errorf("longest delivery: got %v, want at most %v", c.longest, deliveryGoal)
	}
}
