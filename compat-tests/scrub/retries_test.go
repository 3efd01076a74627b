package scrub

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/netproxy"
	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// producer runs one of the commands "begin", "commit", "abort" and "send KEY". It returns "ok", or "failed: " and why.
type producer func(command string) (result string)

// startProducer starts an idempotent producer. transactionalID may be empty.
type startProducer func(t *testing.T, addrs, topic, transactionalID string) producer

var producers = map[string]startProducer{"franz-go": startFranzGo, "Java": startJava, "librdkafka": startLibrdkafka}

func startFranzGo(t *testing.T, addrs, topic, transactionalID string) producer {
	var opts []kgo.Opt
	if transactionalID != "" {
		opts = append(opts, kgo.TransactionalID(transactionalID), kgo.TransactionTimeout(10*time.Minute))
	}
	cl := client(t, addrs, opts...)

	return func(command string) string {
		var err error
		switch verb, key, _ := strings.Cut(command, " "); verb {
		case "begin":
			err = cl.BeginTransaction()
		case "commit", "abort":
			err = cl.EndTransaction(t.Context(), verb == "commit")
		default:
			err = cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte(key)}).FirstErr()
		}
		if err != nil {
			return "failed: " + err.Error()
		}
		return "ok"
	}
}

func startJava(t *testing.T, addrs, topic, transactionalID string) producer {
	return startProgram(t, "java", "-XX:TieredStopAtLevel=1", "-cp", proc.Classpath(t, "../kafka.sh"), "LostRetry.java",
		addrs, topic, transactionalID)
}

func startLibrdkafka(t *testing.T, addrs, topic, transactionalID string) producer {
	return startProgram(t, proc.Python(t), "lost_retry.py", addrs, topic, transactionalID)
}

func startProgram(t *testing.T, command ...string) producer {
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	commands, results := testkit.Must(cmd.StdinPipe()), bufio.NewScanner(testkit.Must(cmd.StdoutPipe()))
	testkit.Check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the test has killed it
		if t.Failed() {
			t.Logf("the producer has printed:\n%s", &stderr)
		}
	})

	return func(command string) string {
		if _, err := fmt.Fprintln(commands, command); err != nil || !results.Scan() {
			return "the producer has exited"
		}
		return results.Text()
	}
}

// start runs a command in the background. The returned function checks how its result begins.
func (p producer) start(t *testing.T, command string) (want func(prefix string)) {
	result := make(chan string, 1)
	go func() { result <- p(command) }()
	return func(prefix string) {
		t.Helper()
		select {
		case got := <-result:
			t.Logf("%s: %s", command, got)
			if !strings.HasPrefix(got, prefix) {
				t.Fatalf("%s: got %q, want %q", command, got, prefix)
			}
		case <-testkit.Within(t, timeout).Done():
			t.Fatalf("%s: got no result, want %q", command, prefix)
		}
	}
}

func (p producer) run(t *testing.T, commands ...string) {
	t.Helper()
	for _, command := range commands {
		p.start(t, command)("ok")
	}
}

// unresponsive is a set of brokers that can be kept from responding to a batch that they have appended.
type unresponsive struct {
	addrs string
	// brokers has the leader first.
	brokers []*proc.Broker
	// hold makes the responses wait. stop stops the brokers without sending them, and start starts the brokers again.
	hold, stop, start func()
}

// behindProxy is a standalone broker whose responses get lost.
func behindProxy(t *testing.T) unresponsive { return behindProxyWith(t) }

func behindProxyWith(t *testing.T, args ...string) unresponsive {
	network := netproxy.New()
	t.Cleanup(func() { testkit.Check(t, network.Close()) })
	b := proc.New(t, args...)
	front := testkit.Must(network.Front("127.0.0.1:0", "broker", b.Addr, proc.Clients))
	b.With("--advertise", front.Addr())
	b.Restart(t)

	return unresponsive{addrs: front.Addr(), brokers: []*proc.Broker{b},
		hold: func() { network.Set("broker", proc.Clients, netproxy.Rule{Mode: netproxy.Silent}) },
		stop: func() {
			b.Stop()
			network.SetBoth("broker", proc.Clients, netproxy.Rule{Mode: netproxy.Reset})
		},
		start: func() {
			network.Heal()
			b.Restart(t)
		}}
}

// withPausedFollower is a cluster in which batches wait for a follower.
func withPausedFollower(t *testing.T) unresponsive {
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--set", "broker.session.timeout.ms=15000",
		"--set", "transaction.state.log.num.partitions=1"}})
	return unresponsive{addrs: c.Addrs(), brokers: c.Nodes,
		hold: func() { testkit.Check(t, c.Nodes[2].Pause()) },
		stop: func() {
			c.Nodes[2].Kill()
			c.Nodes[1].Stop()
			c.Nodes[0].Stop()
		},
		start: func() { proc.StartTogether(t, c.Nodes...) }}
}

// createTopic creates a topic that needs all brokers for a commit.
func (u unresponsive) createTopic(t *testing.T, name string) {
	replicas := []int32{1, 2, 3}[:len(u.brokers)]
	testkit.CreateAssignedTopic(t, client(t, u.addrs), name, [][]int32{replicas},
		fmt.Sprint("min.insync.replicas=", len(replicas)))
}

func firstSegment(b *proc.Broker, topic string) string {
	return filepath.Join(b.Dir, topic+"-0", "00000000000000000000.log")
}

// loseUnanswered waits until the leader has the record with the key "unanswered" in each topic. It then restarts all
// brokers without the topics' segments, and returns what the leader had in them.
func (u unresponsive) loseUnanswered(t *testing.T, topics ...string) (saved map[string][]byte) {
	saved = map[string][]byte{}
	for _, topic := range topics {
		testkit.Await(t, timeout, "the record in "+topic, func() bool {
			saved[topic] = testkit.Must(os.ReadFile(firstSegment(u.brokers[0], topic)))
			return bytes.Contains(saved[topic], []byte("unanswered"))
		})
	}

	u.stop()
	for _, b := range u.brokers {
		for _, topic := range topics {
			removeFiles(t, firstSegment(b, topic))
		}
	}
	u.start()
	return saved
}

func skipOtherClientsIfShort(t *testing.T, clientName string) {
	if testing.Short() && clientName != "franz-go" {
		t.Skip("the other clients run without -short")
	}
}

func TestRetry_of_a_batch_that_all_replicas_have_lost_fails(t *testing.T) {
	t.Parallel()
	setups := map[string]func(*testing.T) unresponsive{"standalone": behindProxy, "cluster": withPausedFollower}
	for clientName, start := range producers {
		for setupName, setUp := range setups {
			t.Run(clientName+"/"+setupName, func(t *testing.T) {
				skipOtherClientsIfShort(t, clientName)
				t.Parallel()
				testRetryOfLostBatch(t, setUp(t), start)
			})
		}
	}
}

func testRetryOfLostBatch(t *testing.T, u unresponsive, start startProducer) {
	topics := []string{"plain", "transactional"}
	for _, topic := range topics {
		u.createTopic(t, topic)
	}
	plain, transactional := start(t, u.addrs, "plain", ""), start(t, u.addrs, "transactional", "tx")
	plain.run(t, "send first")
	transactional.run(t, "begin", "send first")

	u.hold()
	wantPlain, wantTransactional := plain.start(t, "send unanswered"), transactional.start(t, "send unanswered")
	saved := u.loseUnanswered(t, topics...)

	wantPlain("failed")
	wantTransactional("failed")
	transactional.start(t, "commit")("failed")
	plain.run(t, "send later")
	transactional.run(t, "abort", "begin", "send later", "commit")
	for _, topic := range topics {
		wantRecords(t, u.addrs, topic, []string{"later"})
	}

	// When the lost records return, none is there twice, and those of the transaction are aborted.
	if len(u.brokers) > 1 {
		return
	}
	u.stop()
	for _, topic := range topics {
		testkit.Check(t, os.WriteFile(firstSegment(u.brokers[0], topic), saved[topic], 0o600))
	}
	u.start()
	wantRecords(t, u.addrs, "plain", []string{"first", "unanswered", "later"})
	wantRecords(t, u.addrs, "transactional", []string{"later"})
}

func TestRetry_of_a_lost_batch_fails_on_a_leader_that_never_had_it(t *testing.T) {
	t.Parallel()
	for clientName, start := range producers {
		t.Run(clientName, func(t *testing.T) {
			skipOtherClientsIfShort(t, clientName)
			t.Parallel()
			u := withPausedFollower(t)
			u.createTopic(t, "t")
			p := start(t, u.addrs, "t", "")
			p.run(t, "send first")
			answered := len(testkit.Must(os.ReadFile(firstSegment(u.brokers[0], "t"))))

			u.hold()
			wantResult := p.start(t, "send unanswered")
			lost := u.loseUnanswered(t, "t")["t"][answered:]
			batch.SetBaseOffset(lost, 0)
			retry := testkit.ProduceRequest("t", 0, -1, lost)
			wantResult("failed")

			testkit.Eventually(t, timeout, func() error {
				return run(t, u.brokers[2], false, "cluster status", "lost records in t-0")
			})
			assign(t, &proc.Cluster{Nodes: u.brokers}, 3, 1, 2)
			conn := testkit.Dial(t, u.brokers[2].Addr)
			var result error
			testkit.Await(t, timeout, "a final result of the retry", func() bool {
				response := testkit.Must(testkit.Exchange(conn, retry)).(*kmsg.ProduceResponse)
				result = kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
				return !kerr.IsRetriable(result)
			})
			expect.ErrorIs(t, "the retry on the new leader", result, kerr.UnknownServerError)
			p.run(t, "send later")
			wantRecords(t, u.addrs, "t", []string{"later"})
		})
	}
}

// librdkafka can't send such a batch without a response from the coordinator.
func TestRetry_of_a_lost_batch_that_opens_a_transaction_fails(t *testing.T) {
	t.Parallel()
	for clientName, start := range map[string]startProducer{"franz-go": startFranzGo, "Java": startJava} {
		t.Run(clientName, func(t *testing.T) {
			skipOtherClientsIfShort(t, clientName)
			t.Parallel()
			u := behindProxy(t)
			u.createTopic(t, "t")
			p := start(t, u.addrs, "t", "tx")
			p.run(t, "begin", "send first", "commit", "begin")

			u.hold()
			wantResult := p.start(t, "send unanswered")
			u.loseUnanswered(t, "t")

			wantResult("failed")
			p.run(t, "abort", "begin", "send later", "commit")
			wantRecords(t, u.addrs, "t", []string{"later"})
		})
	}
}

func TestRetry_fails_while_the_broker_waits_for_an_operator(t *testing.T) {
	t.Parallel()
	u := behindProxyWith(t, "--set", "kbroker.stop.on.data.loss=true")
	u.createTopic(t, "t")
	p := startFranzGo(t, u.addrs, "t", "")
	p.run(t, "send first")

	u.hold()
	wantResult := p.start(t, "send unanswered")
	u.loseUnanswered(t, "t")

	wantResult("failed")
	p.run(t, "send later")
}
