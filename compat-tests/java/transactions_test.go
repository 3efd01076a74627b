package java

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/compat-tests/rawbatch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// transactionSettings make timeouts short. They also allow a first write that the coordinator doesn't know about, so
// that a test can create a hanging transaction.
var transactionSettings = []string{
	"transaction.abort.timed.out.transaction.cleanup.interval.ms=500", "transaction.partition.verification.enable=false",
	"group.initial.rebalance.delay.ms=0",
	"transaction.state.log.num.partitions=5", "offsets.topic.num.partitions=5", "auto.create.topics.enable=false",
}

// TestTransactions_Java_ACC_03 runs Transactions.java, and compares its output with testdata/transactions.txt, the
// output with Apache Kafka. KBROKER_ORACLE=1 runs it against Apache Kafka instead, to check that file.
func TestTransactions_Java_ACC_03_TXN_02_TXN_06_TXN_10_TXN_19_TXN_28_FETCH_16_LOFF_02_ACC_10(t *testing.T) {
	t.Parallel()
	needKafka(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	var addr string
	var restart func()
	if os.Getenv("KBROKER_ORACLE") != "" {
		k := newKafka(t, transactionSettings...)
		k.start(t)
		addr, restart = k.addr, func() { k.stop(t, true); k.start(t) }
	} else {
		var args []string
		for _, s := range transactionSettings {
			args = append(args, "--set", s)
		}
		b := proc.Start(t, args...)
		addr, restart = b.Addr, func() { b.Kill(); b.Restart(t) }
	}
	want, err := os.ReadFile("testdata/transactions.txt")
	if err != nil {
		t.Fatal(err)
	}
	p := startProgram(ctx, t, "Transactions.java", addr)
	var got []string
	for p.lines.Scan() {
		line := p.lines.Text()
		topic, hang := strings.CutPrefix(line, "!hang ")
		switch {
		case hang:
			hangTransaction(t, addr, topic)
			p.answer(t)
		case line == "!restart":
			restart()
			p.answer(t)
		default:
			got = append(got, line)
		}
	}
	if err := p.wait(); err != nil {
		t.Errorf("the Java program has failed: %v\n%s", err, p.errs.String())
	}
	if d := difference(strings.Split(strings.TrimSpace(string(want)), "\n"), got); len(d) > 0 {
		t.Errorf("Kafka's lines behind -, ours behind +\n%s", strings.Join(d, "\n"))
	}
	if t.Failed() {
		t.Logf("all it said:\n%s", strings.Join(got, "\n"))
	}
}

// program is a running Java program of one file that uses Kafka's libraries.
type program struct {
	cmd   *exec.Cmd
	stdin io.WriteCloser
	lines *bufio.Scanner
	errs  strings.Builder
}

func startProgram(ctx context.Context, t *testing.T, args ...string) *program {
	t.Helper()
	p := &program{cmd: exec.CommandContext(ctx, "java",
		slices.Concat(javaFlags(t, "OFF"), []string{"-cp", strings.TrimSpace(kafkaSh(t, "classpath"))}, args)...)}
	var err error
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	p.lines = bufio.NewScanner(out)
	p.cmd.Stderr = &p.errs
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *program) answer(t *testing.T) {
	t.Helper()
	if _, err := fmt.Fprintln(p.stdin, "done"); err != nil {
		t.Fatal(err)
	}
}

func (p *program) wait() error {
	p.stdin.Close()
	return p.cmd.Wait()
}

// hangTransaction writes a record in a transaction that no coordinator knows.
func hangTransaction(t *testing.T, addr, topic string) {
	t.Helper()
	versions := rawbatch.Versions()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 11) // from 12 on the broker would tell the coordinator
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.MaxVersions(versions))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	id, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), cl)
	if err != nil || id.ErrorCode != 0 {
		t.Fatalf("InitProducerId: got %+v, %v, want no error", id, err)
	}
	// kafka-transactions only finds old transactions.
	b := rawbatch.Batch{Topic: topic, ProducerID: id.ProducerID, ProducerEpoch: 1, TransactionalID: "hanging",
		Value: "hangs", TimestampMillis: time.Now().Add(-time.Hour).UnixMilli()}
	resp, err := b.Request().RequestWith(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != nil {
		t.Fatalf("a transaction that hangs can't be made: %v", err)
	}
}
