package txncoord

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// play runs commands of the scenarios, separated by semicolons, and returns their events.
func (d *driver) play(commands string) []string {
	for command := range strings.SplitSeq(commands, ";") {
		d.run(strings.Fields(command))
	}
	return d.Take()
}

func (d *driver) wantEvents(commands string, want ...string) {
	d.t.Helper()
	if got := d.play(commands); !slices.Equal(got, want) {
		d.t.Errorf("%s: got %q, want %q", commands, got, want)
	}
}

func TestRecord_HasANullTopicListOnlyWhenEmpty(t *testing.T) {
	for _, state := range []State{Empty, CompleteCommit} {
		var v kmsg.TxnMetadataValue
		encoded := (&txnMetadata{state: state}).record("x").Value
		testkit.Check(t, v.ReadFrom(encoded))
		v.Topics = nil
		if slices.Equal(v.AppendTo(nil), encoded) != (state == Empty) {
			t.Errorf("%v is encoded as %x", state, encoded)
		}
	}
}

func TestShard_CountsAbortsAndExpiredIDsAndThenHasNoTimer(t *testing.T) {
	d := newDriver(t)
	d.play("restart")
	if _, pending := d.Machine.Deadline(); pending {
		t.Error("an empty shard has a timer")
	}
	d.play("init a tx; add b tx 1000/0 t:0; init c ty")
	after := func(millis int64) (aborted, expired int) {
		var last *coord.Output
		d.Now += millis
		d.Do(func(s *Shard, out *coord.Output) { last = out; s.Tick(out) })
		return last.Due.TransactionsAborted, last.Due.IDsExpired
	}
	if aborted, expired := after(60_000); aborted != 1 || expired != 0 {
		t.Errorf("at the timeout, %d are aborted and %d expired", aborted, expired)
	}
	d.play("marked 1")
	if aborted, expired := after(d.cfg.IDExpirationMillis); aborted != 0 || expired != 2 {
		t.Errorf("at the expiration, %d are aborted and %d expired", aborted, expired)
	}
	if _, pending := d.Machine.Deadline(); pending {
		t.Error("a shard whose IDs have expired has a timer")
	}
}

func TestFullShard_LooksForIdleIDsOncePerSecond(t *testing.T) {
	d := newDriver(t)
	d.play("limit ids 1; init a tx; tick 3599500")
	d.wantEvents("init b ty; tick 999; init c ty", "b: POLICY_VIOLATION", "c: POLICY_VIOLATION")
	d.wantEvents("tick 1; init d ty", "d: 1001/0")
}

func TestShard_WritesOnlyCompletionsLazily(t *testing.T) {
	d := newDriver(t)
	d.play("init a tx")
	for state, want := range map[State]bool{Ongoing: false, PrepareCommit: false, PrepareAbort: false,
		CompleteCommit: true, CompleteAbort: true} {
		var out coord.Output
		d.Machine.write(&out, d.Machine.transactions["tx"], txnMetadata{state: state}, nil, nil)
		if lazy := out.Writes()[0].Lazy; lazy != want {
			t.Errorf("%v is lazy: %t", state, lazy)
		}
	}
}

func TestShard_RetriesAWriteThatWasOmittedAndThenFailed(t *testing.T) {
	d := newDriver(t)
	d.play("alone; init a tx; write b tx 1000/0 t:0; commit c tx 1000/0; marked 1; log")
	d.wantEvents("fail timeout; tick 1099; log")
	d.wantEvents("tick 1; log", "tx 1000/1 CompleteCommit previous=-1 next=-1 v2")
}

func TestShard_RespondsOnceToARequestDeferredBehindAWrite(t *testing.T) {
	for _, err := range []error{nil, coord.ErrNotCoordinator} {
		d := newDriver(t)
		d.play("init a tx")
		var out coord.Output
		var codes []int16
		for _, tp := range []TopicPartition{t0, t1} {
			d.Machine.addPartitions(&out, &AddPartitions{ID: "tx", Producer: Producer{1000, 0},
				Partitions: []TopicPartition{tp}, Reply: func(code int16) { codes = append(codes, code) }})
		}
		for writes := out.Writes(); len(writes) > 0; writes = out.Writes() {
			for _, w := range writes {
				if err == nil {
					w.Appended(&out)
				}
				w.Done(&out, err)
			}
		}
		out.Deliver()
		want := coord.ResponseCode(err)
		if described, _ := d.Machine.describe("tx"); !slices.Equal(codes, []int16{want, want}) ||
			len(described.Partitions) == 2 != (err == nil) {
			t.Errorf("with the error %v, the responses are %v and the transaction is %+v", err, codes, described)
		}
	}
}

func TestMarkers_AreNotRetriedOnceTheShardIsUnloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &fakeDeps{}
		s, _ := newService(x)
		defer s.Close()
		p := begin(t, s, t0)
		x.set(t0, errors.New("no leader"))
		s.EndTxn(EndTxn{ID: "x", Producer: p, Reply: func(Producer, int16) {}})
		s.Runtime().Unload(0)
		time.Sleep(time.Minute)
		if x.written() != 1 {
			t.Errorf("the marker was sent %d times", x.written())
		}
	})
}

func TestPartitionFor_UsesTheSettingUntilTheTopicExists(t *testing.T) {
	for existing, want := range map[int32]int32{0: 50, 7: 7} {
		s := &Service{cfg: DefaultConfig(), deps: Deps{Partitions: func() int32 { return existing }}}
		if got := s.PartitionFor("orders"); got != coord.PartitionFor("orders", want) {
			t.Errorf("with %d partitions, the ID belongs to partition %d", existing, got)
		}
	}
}

func TestAdmission_AddsPartitionsWithoutARecordOnAStandaloneBroker(t *testing.T) {
	withStandalone(t, func(t *testing.T, s *standalone) {
		p := begin(t, s.Service, t0)
		s.commit(p).want(Producer{0, 1}, nil)
		admission := NewAdmission(1, s.Service, func(int32) (int32, bool) { return 1, true }, nil, coord.Host{})
		defer admission.Close()
		added, records := &answer{t: t}, s.log.Batches()
		admission.AddPartitions(&AddPartitions{ID: "x", Producer: Producer{0, 1}, Partitions: []TopicPartition{t0},
			Reply: added.code1})
		added.want(noProducer, nil)
		if s.log.Batches() != records {
			t.Error("a partition that had the last marker is added with a record")
		}
	})
}

func TestAdmissionCodes_AnIncompleteResponseIsNoSuccess(t *testing.T) {
	row := func(id string) []kmsg.AddPartitionsToTxnResponseTransaction {
		topic := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: "t",
			Partitions: []kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{{Partition: 0}}}
		return []kmsg.AddPartitionsToTxnResponseTransaction{{TransactionalID: id,
			Topics: []kmsg.AddPartitionsToTxnResponseTransactionTopic{topic}}}
	}
	unknown, moved := kerr.UnknownServerError.Code, kerr.NotCoordinator.Code
	for _, c := range []struct {
		resp kmsg.AddPartitionsToTxnResponse
		want []int16
	}{
		{kmsg.AddPartitionsToTxnResponse{}, []int16{unknown, unknown}},
		{kmsg.AddPartitionsToTxnResponse{Transactions: row("other")}, []int16{unknown, unknown}},
		{kmsg.AddPartitionsToTxnResponse{Transactions: row("x")}, []int16{0, unknown}},
		{kmsg.AddPartitionsToTxnResponse{Transactions: row("x"), ErrorCode: moved}, []int16{moved, moved}},
	} {
		got := admissionCodes(&c.resp, 0, &coordinatorQuery{id: "x", partitions: []TopicPartition{t0, t1}})
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: the codes are %v, want %v", c.resp, got, c.want)
		}
	}
}
