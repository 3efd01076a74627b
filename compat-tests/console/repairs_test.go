package console

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// rig is a broker with the command of orders.py or Orders.java. Each group reads the topic of its own name.
type rig struct {
	caller
	broker  *proc.Broker
	command []string
}

// withEachClient runs a test with Java's consumer and with librdkafka, for each way of committing.
func withEachClient(t *testing.T, ways []string, test func(s rig, commits string)) {
	if testing.Short() {
		t.Skip("it needs Kafka's Java client, and waits for groups to stall")
	}
	for name, command := range map[string]func(*testing.T) []string{
		"java":       func(t *testing.T) []string { return proc.JavaProgram(t, "../kafka.sh", "Orders.java") },
		"librdkafka": func(t *testing.T) []string { return []string{proc.Python(t), "orders.py"} },
	} {
		for _, commits := range ways {
			t.Run(name+"/"+commits, func(t *testing.T) {
				t.Parallel()
				program, b := command(t), proc.Start(t, "--data-dir", "memory:")
				s := rig{callerOf(t, b), b, program}
				s.must("GET about", nil) // starts the sampling
				test(s, commits)
			})
		}
	}
}

var autoAndBatch = []string{"auto", "batch"}

func values(topic string, n int) (records []*kgo.Record) {
	for i := range n {
		records = append(records, &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, `{"order":%d}`, i)})
	}
	return records
}

// addGroup creates a topic with records, and its group at offset 0.
func (s rig) addGroup(name string, records []*kgo.Record) {
	s.must("POST topics", object{"name": name, "partitions": 1})
	produce(s.t, client(s.t, s.broker.Addr), records...)
	s.must("POST /v1/groups/"+name+"/offsets", object{"topic": name, "offset": "start"})
}

// application is a running client.
type application struct {
	t    *testing.T
	kill func()

	mu    sync.Mutex
	lines []string
}

func (s rig) start(group, commits string) *application {
	cmd := exec.CommandContext(s.t.Context(), s.command[0],
		slices.Concat(s.command[1:], []string{s.broker.Addr, group, commits})...)
	cmd.Stderr = s.t.Output()
	out := bufio.NewScanner(testkit.Must(cmd.StdoutPipe()))
	check(s.t, cmd.Start())
	var reading sync.WaitGroup
	a := &application{t: s.t, kill: sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		reading.Wait()
		_ = cmd.Wait()
	})}
	s.t.Cleanup(a.kill)
	reading.Go(func() {
		for out.Scan() {
			a.mu.Lock()
			a.lines = append(a.lines, out.Text())
			a.mu.Unlock()
		}
	})
	return a
}

// await returns the lines that the client has printed, once they include this one so many times.
func (a *application) await(line string, times int) (printed []string) {
	a.t.Helper()
	testkit.Await(a.t, patience, "the client's line "+line, func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		printed = slices.Clone(a.lines)
		return len(slices.DeleteFunc(slices.Clone(printed), func(l string) bool { return l != line })) >= times
	})
	return printed
}

func offsetRange(from, to int) (offsets []string) {
	for n := from; n <= to; n++ {
		offsets = append(offsets, strconv.Itoa(n))
	}
	return offsets
}

// holdOffset acts as the application "exited", which sends an offset in a transaction. abort ends the transaction.
func (s rig) holdOffset(group string) (abort func()) {
	ctx, cl, id := s.t.Context(), client(s.t, s.broker.Addr, kgo.MaxVersions(kversion.V3_5_0())), "exited"
	initialize := &kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 900_000, ProducerID: -1,
		ProducerEpoch: -1}
	p := testkit.Must(initialize.RequestWith(ctx, cl))
	testkit.Must((&kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: p.ProducerID,
		ProducerEpoch: p.ProducerEpoch, Group: group}).RequestWith(ctx, cl))
	sent := testkit.Must((&kmsg.TxnOffsetCommitRequest{TransactionalID: id, Group: group, Generation: -1,
		ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Topics: []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: group, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1}}}}}).RequestWith(ctx, cl))
	check(s.t, kerr.ErrorForCode(sent.Topics[0].Partitions[0].ErrorCode))
	return func() { testkit.Must(initialize.RequestWith(ctx, cl)) }
}

// reset returns the request with which the page applies a preview.
func (s rig) reset(preview string) object {
	return object{"moves": decode[struct{ Moves json.RawMessage }](s.t, s.must("GET "+preview, nil)).Moves, "evict": true}
}

func TestRepair_evicts_no_consumer_that_waits_for_held_offsets(t *testing.T) {
	withEachClient(t, autoAndBatch, func(s rig, commits string) {
		s.addGroup("held", values("held", 8))
		abort := s.holdOffset("held")
		consumer := s.start("held", commits)
		s.await("GET group?group=held", nil, `"held":[0]`)

		resume := s.reset("group/plan/resume?group=held&topic=held&partition=0&offset=0")
		s.refused("POST group/offsets?group=held", resume, 409, "nothing was changed: an open transaction")
		abort()
		expect.Equal(s.t, "processed offsets", consumer.await("7", 1), offsetRange(0, 7))
	})
}

func TestRepair_skips_only_one_record_if_the_transaction_ends_during_the_wait(t *testing.T) {
	withEachClient(t, autoAndBatch, func(s rig, commits string) {
		s.addGroup("held", values("held", 8))
		abort := s.holdOffset("held")
		consumer := s.start("held", commits)
		s.await("GET group?group=held", nil, `"held":[0]`, `"heldOffsets"`)

		resume := s.reset("group/plan/resume?group=held&topic=held&partition=0&offset=0")
		var aborting sync.WaitGroup
		aborting.Go(abort)
		s.must("POST group/offsets?group=held", resume)
		aborting.Wait()
		s.await("GET group?group=held", nil, `"held":[0]`, `"committed":8`)
		printed := consumer.await("7", 1)
		expect.Equal(s.t, "last processed offsets", printed[max(0, len(printed)-7):], offsetRange(1, 7))
	})
}

func TestRepair_resets_a_healthy_exactly_once_application(t *testing.T) {
	withEachClient(t, []string{"exactly-once"}, func(s rig, commits string) {
		s.addGroup("copier", values("copier", 2000))
		app := s.start("copier", commits)
		app.await("3", 1)
		s.must("POST group/offsets?group=copier", s.reset("group/plan?group=copier&to=start"))
		app.await("0", 2)
		if page := s.must("GET group?group=copier", nil); strings.Contains(string(page), "heldOffsets") {
			s.t.Errorf("the page of a healthy application blames a transaction: %s", page)
		}
	})
}

func TestDiagnosis_looks_past_an_aborted_transaction_and_notices_a_missing_consumer(t *testing.T) {
	withEachClient(t, autoAndBatch, func(s rig, commits string) {
		s.addGroup("reader", values("reader", 3))
		shop := client(s.t, s.broker.Addr, kgo.TransactionalID("shop"), kgo.TransactionTimeout(15*time.Minute))
		consumer := s.start("reader", commits)
		consumer.await("2", 1)
		testkit.Transact(s.t, shop, kgo.TryAbort, values("reader", 20)...)
		s.await("GET group?group=reader", nil, `"end":24,"lag":0`)

		check(s.t, shop.BeginTransaction())
		produce(s.t, shop, values("reader", 1)...)
		s.await("GET group?group=reader", nil, `"blockedBy":{"offset":24,"id":"shop"`)
		out, err := s.broker.Command(s.t, "group", "describe", "reader", "-b", s.broker.Addr)
		if err != nil || !strings.Contains(out, "offset 24 of reader-0") || !strings.Contains(out, `"shop"`) {
			s.t.Errorf("group describe: got %q and the error %v, want the transaction that the console names", out, err)
		}

		consumer.kill()
		members := decode[struct{ Members []struct{ ID string } }](s.t, s.must("GET group?group=reader", nil)).Members
		s.must("POST group/evict?group=reader", object{"member": members[0].ID})
		s.await("GET group?group=reader", nil, `"unattended":true`)
	})
}

func TestBrowser_repairs(t *testing.T) {
	withEachClient(t, autoAndBatch, func(s rig, commits string) {
		s.addGroup("held", values("held", 8))
		s.holdOffset("held")
		s.start("held", commits)

		batch := values("poisoned", 500)
		batch[465].Value = []byte("bad")
		s.addGroup("poisoned", batch)
		stuck := s.start("poisoned", commits)
		stuck.await("stuck", 1)
		if commits == "auto" {
			s.await("GET group?group=poisoned", nil, `"committed":500`)
		}
		produce(s.t, client(s.t, s.broker.Addr), values("poisoned", 5)...)

		walk(s.t, chromium(s.t), "repairs", nil, "EVENTS=http://"+s.broker.HTTP, "COMMITS="+commits)
		if s.command[0] != "java" { // it doesn't poll while it is stuck
			stuck.kill()
			stuck = s.start("poisoned", commits)
		}
		printed := stuck.await("504", 1)
		expect.Equal(s.t, "offsets processed after the repair", printed[slices.Index(printed, "stuck")+1:],
			offsetRange(466, 504))
	})
}
