// Package report checks that the failure report names the mistakes of services that use Java's client, librdkafka and
// franz-go, and that the manual's recipes tell a buggy service from its correct twin. Package registry checks the
// report's rejected schemas.
//
// Each client has a program whose arguments are an action and Kafka's client properties, as NAME=VALUE:
//
//	produce                writes a record to the topic of the property "topic"
//	produce-without-flush  the same, but exits after 200 ms without waiting for the record
//	bill                   reads orders in the group billing, writes an invoice, commits and exits
//	bill-after-commit      the same, but commits first
//	bill-slowly            like bill, but prints "received" after the poll, and waits until its input is closed
//	healthy                creates topics, produces, consumes, commits and writes transactions, without a mistake
package report

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// hangTimeout limits each wait, which may include the start of a program.
const hangTimeout = 2 * time.Minute

// The titles of the report's sections.
const (
	errorsTitle   = "errors that clients got"
	closuresTitle = "connections closed by the broker"
	createdTitle  = "auto-created topics"
	membersTitle  = "members that expired or left"
)

const java, librdkafka, franzGo = "Java", "librdkafka", "franz-go"

// fixture is a broker or cluster, and a client's program.
type fixture struct {
	*kbrokertest.Control
	t       *testing.T
	client  string
	command []string
	servers string
}

// eachClient runs a test for each client, with brokers that have the topics orders and invoices.
func eachClient(t *testing.T, brokers int, options []kbrokertest.Option, test func(f fixture)) {
	commands := map[string]func(*testing.T) []string{
		java:       func(t *testing.T) []string { return proc.JavaProgram(t, "../kafka.sh", "Shop.java") },
		librdkafka: func(t *testing.T) []string { return []string{proc.Python(t), "shop.py"} },
		franzGo:    func(*testing.T) []string { return []string{testkit.Must(os.Executable()), shopCommand} },
	}
	options = append(slices.Clip(options), kbrokertest.Topic("orders", 1), kbrokertest.Topic("invoices", 1))
	for client, command := range commands {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			f := fixture{t: t, client: client, command: command(t)}
			if brokers == 1 {
				b := kbrokertest.Start(t, options...)
				f.Control, f.servers = b.Control, b.Addr()
			} else {
				// On a loaded machine, the defaults would move leaders in the middle of a run.
				c := kbrokertest.StartCluster(t, brokers, append(slices.Clip(options),
					kbrokertest.Set("broker.session.timeout.ms", "30000"),
					kbrokertest.Set("controller.quorum.fetch.timeout.ms", "20000"))...)
				f.Control, f.servers = c.Control, strings.Join(c.Addrs(), ",")
			}
			test(f)
		})
	}
}

// service is a running program.
type service struct {
	cmd    *exec.Cmd
	input  io.Closer
	output testkit.Output
}

func (f fixture) start(action string, properties ...string) *service {
	args := slices.Concat(f.command[1:], []string{action, "bootstrap.servers=" + f.servers}, properties)
	s := &service{cmd: exec.CommandContext(testkit.Within(f.t, hangTimeout), f.command[0], args...)}
	s.cmd.Stdout, s.cmd.Stderr = &s.output, &s.output
	s.input = testkit.Must(s.cmd.StdinPipe())
	testkit.Check(f.t, s.cmd.Start())
	f.t.Cleanup(func() {
		s.kill()
		if f.t.Failed() {
			f.t.Logf("%s printed:\n%s", action, s.output.String())
		}
	})
	return s
}

func (s *service) kill() {
	_ = s.cmd.Process.Kill() // it may have exited
	_ = s.cmd.Wait()
}

func (f fixture) run(action string, properties ...string) {
	f.t.Helper()
	expect.RequireNoError(f.t, action, f.start(action, properties...).cmd.Wait())
}

// startSlowHandler returns once the service has received an order.
func (f fixture) startSlowHandler(properties ...string) *service {
	f.ProduceText(f.t, "orders", "order")
	s := f.start("bill-slowly", properties...)
	testkit.Await(f.t, hangTimeout, "the order", func() bool { return strings.Contains(s.output.String(), "received") })
	return s
}

// section returns the lines of a section of the report.
func (f fixture) section(title string) string {
	return regexp.MustCompile(`(?m)^` + title + `:\n(  .*\n)*`).FindString(f.Report())
}

// awaitLine waits until a line of a section matches a regular expression.
func (f fixture) awaitLine(title, pattern string) {
	f.t.Helper()
	line := regexp.MustCompile(`(?m)^  ` + pattern + `$`)
	testkit.Eventually(f.t, hangTimeout, func() error {
		if section := f.section(title); !line.MatchString(section) {
			return fmt.Errorf("%s: want a line %q, got:\n%s", title, pattern, section)
		}
		return nil
	})
}

func TestReport_names_a_missing_ACL(t *testing.T) {
	options := []kbrokertest.Option{kbrokertest.Set("allow.everyone.if.no.acl.found", "true"),
		kbrokertest.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")}
	eachClient(t, 1, options, func(f fixture) {
		onlyRead := kadm.NewACLs().Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).
			Allow("User:ANONYMOUS").AllowHosts().Operations(kadm.OpRead)
		testkit.Must(kadm.NewClient(testkit.ClientOf(f.t, f.servers)).CreateACLs(f.t.Context(), onlyRead))
		f.run("produce", "topic=orders")
		f.awaitLine(errorsTitle, `shop: Produce, topic orders: TOPIC_AUTHORIZATION_FAILED \(1 time\)`)
	})
}

func TestReport_names_a_rejected_commit(t *testing.T) {
	eachClient(t, 3, nil, func(f fixture) {
		s := f.startSlowHandler("heartbeat.interval.ms=40000") // so that the commit is the first to be rejected
		f.Evict(f.t, "billing", "shop")
		testkit.Check(f.t, s.input.Close())
		f.awaitLine(errorsTitle, `shop: OffsetCommit, group billing, topic orders: UNKNOWN_MEMBER_ID \(\d+ times?\)`)
		f.awaitLine(membersTitle, `billing: shop was removed: evicted by the test \(1 time\)`)
	})
}

func TestReport_marks_an_injected_error(t *testing.T) {
	eachClient(t, 1, nil, func(f fixture) {
		f.Fail(f.t, kbrokertest.Fault{API: "Produce", Error: "NOT_ENOUGH_REPLICAS", Times: 2})
		f.run("produce", "topic=orders")
		f.awaitLine(errorsTitle, `shop: Produce, topic orders: NOT_ENOUGH_REPLICAS, injected \(2 times\)`)
	})
}

func TestReport_names_a_wrong_password_and_a_wrong_security_protocol(t *testing.T) {
	eachClient(t, 1, []kbrokertest.Option{kbrokertest.SecurityProtocol("SASL_PLAINTEXT")}, func(f fixture) {
		s := f.start("produce", "topic=orders", "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN",
			"sasl.username="+f.Security().Username, "sasl.password=wrong")
		f.awaitLine(closuresTitle, `\S+ shop: SASL PLAIN authentication failed: .* \(\d+ times?\)`)
		s.kill()

		f.start("produce", "topic=orders")
		f.awaitLine(closuresTitle, `\S+ shop: .*SASL.*\((Metadata|InitProducerID)\) \(\d+ times?\)`)
	})
}

func TestReport_names_a_misspelt_topic(t *testing.T) {
	eachClient(t, 3, nil, func(f fixture) {
		f.run("produce", "topic=ordres")
		f.awaitLine(createdTitle, `ordres: by shop, 1 record`)
	})
}

func TestReport_names_a_slow_handler(t *testing.T) {
	want := map[string]string{
		java:       `left: "consumer poll timeout has expired."`,
		librdkafka: `left`, // it gives no reason
		franzGo:    `was removed: did not rejoin within the rebalance timeout`,
	}
	eachClient(t, 1, nil, func(f fixture) {
		f.startSlowHandler("max.poll.interval.ms=6000", "session.timeout.ms=6000", "heartbeat.interval.ms=500")
		if f.client == franzGo { // it has no limit for the time between polls
			f.Rebalance(f.t, "billing")
		}
		f.awaitLine(membersTitle, `billing: shop `+want[f.client]+` \(1 time\)`)
	})
}

func TestReport_names_an_expired_member(t *testing.T) {
	for _, protocol := range []string{"classic", "consumer"} {
		t.Run(protocol, func(t *testing.T) {
			eachClient(t, 1, nil, func(f fixture) {
				f.startSlowHandler("group.protocol=" + protocol).kill()
				f.Clock().Advance(f.t, time.Minute)
				f.awaitLine(membersTitle, `billing: shop was removed: session timeout expired \(1 time\)`)
			})
		})
	}
}

func TestReport_has_no_errors_in_a_healthy_suite(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint("brokers=", brokers), func(t *testing.T) {
			eachClient(t, brokers, nil, func(f fixture) {
				for _, protocol := range []string{"classic", "consumer", "classic", "consumer"} {
					f.run("healthy", "group.protocol="+protocol)
					expect.Equal(f.t, protocol+": errors", f.section(errorsTitle)+f.section(closuresTitle), "")
					f.Wait(f.t, kbrokertest.Group("billing").Members(0))
					expect.Equal(f.t, protocol+": members", f.section(membersTitle), "")
					f.Reset(f.t)
				}
			})
		})
	}
}

func TestRecipe_finds_a_commit_before_processing(t *testing.T) {
	eachClient(t, 1, nil, func(f fixture) {
		for action, invoices := range map[string]int{"bill-after-commit": 0, "bill": 1} {
			f.Reset(f.t)
			commit := f.Fail(f.t, kbrokertest.Fault{API: "OffsetCommit", Group: "billing", NoAnswer: true})
			s := f.start(action)
			f.ProduceText(f.t, "orders", "order")
			f.Wait(f.t, kbrokertest.Hits(commit.ID(), 1), kbrokertest.Within(hangTimeout))
			s.kill()
			f.Evict(f.t, "billing", "")

			s = f.start(action)
			f.Wait(f.t, kbrokertest.Group("billing").Stable().Assigned(1).CaughtUp(), kbrokertest.Within(hangTimeout))
			expect.Equal(f.t, action+": invoices", len(f.Records(f.t, "invoices", 0)), invoices)
			s.kill()
			f.Evict(f.t, "billing", "")
		}
	})
}

func TestRecipe_finds_a_missing_flush(t *testing.T) {
	eachClient(t, 1, nil, func(f fixture) {
		records := map[string]int{"produce-without-flush": 0, "produce": 1}
		if f.client == java { // its send waits for the metadata, so the recipe doesn't expose the bug
			delete(records, "produce-without-flush")
		}
		for action, want := range records {
			f.Reset(f.t)
			f.Fail(f.t, kbrokertest.Fault{API: "Metadata", ClientID: "shop", Delay: 2 * time.Second,
				Times: kbrokertest.Always})
			f.run(action, "topic=orders")
			expect.Equal(f.t, action+": records", len(f.Records(f.t, "orders", 0)), want)
		}
	})
}

func TestExec_prints_what_went_wrong_on_any_of_its_brokers(t *testing.T) {
	const script = `"$0" shop produce bootstrap.servers="$KAFKA_BOOTSTRAP_SERVERS" topic=ordres; exit 3`
	cmd := exec.CommandContext(testkit.Within(t, hangTimeout), proc.Binary(t), "exec", "--brokers", "3", "--",
		"sh", "-c", script, testkit.Must(os.Executable()))
	out, _ := cmd.CombinedOutput()
	expect.Equal(t, "the exit code", cmd.ProcessState.ExitCode(), 3)
	const want = "The broker's state:\nauto-created topics:\n  ordres: by shop, 1 record\n"
	if !strings.Contains(string(out), want) {
		t.Errorf("the output: want %q, got:\n%s", want, out)
	}
}
