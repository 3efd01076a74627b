package routine

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const unthrottled = 1 << 30

// compacted are the configs of a topic that loses its tombstones at once.
var compacted = []string{"cleanup.policy=compact", "delete.retention.ms=0"}

// fill creates the topic with five segments, of which the group has consumed two.
func (r *run) fill(replicas ...int32) {
	r.create(replicas)
	r.produce("a b c d e")
	r.commit(2)
}

// use notes what clients get after an operation.
func (r *run) use() {
	r.Helper()
	r.produce("new")
	r.note("the topic has", r.read())
	r.note("the group continues with", r.resume())
}

// around returns a case that does something between fill and use.
func around(do func(*run)) func(*run) {
	return func(r *run) {
		r.fill(r.all...)
		do(r)
		r.settle()
		r.use()
	}
}

// loaded returns a case that does something under load.
func loaded(do func(*run)) func(*run) {
	return func(r *run) {
		r.create(r.all, fmt.Sprint("min.insync.replicas=", len(r.all)/2+1))
		r.underLoad(func() { do(r) })
	}
}

func restartAll(r *run) { r.stop(r.all...); r.start(r.all...) }
func killAll(r *run)    { r.kill(r.all...); r.start(r.all...) }

func TestStandalone(t *testing.T) {
	suite{brokers: 1, routine: true}.run(t, []testCase{
		{"restart", around(restartAll)},
		{"kill", around(killAll)},
		{"kill under load", loaded(killAll)},
		{"restart in a transaction", func(r *run) {
			r.create(r.all)
			r.beginTransaction("aborted")(kgo.TryAbort)
			end := r.beginTransaction("open")
			restartAll(r)
			r.settle()
			r.note("before the commit", r.read())
			end(kgo.TryCommit)
			r.awaitKeys("open")
			r.use()
		}},
		{"purge by retention", around(func(r *run) {
			r.configure("retention.ms=1")
			r.awaitKeys("")
			r.configure("retention.ms=-1")
			restartAll(r)
		})},
		{"recreate a topic", around(func(r *run) {
			r.deleteTopic()
			r.create(r.all)
			killAll(r)
		})},
		{"copy the data directory", around(func(r *run) {
			r.stop(1)
			r.shell("cp -r $DATA $DATA.copy && rm -r $DATA && mv $DATA.copy $DATA", 1)
			r.start(1)
		})},
	})
}

func TestCluster(t *testing.T) {
	suite{brokers: 3, routine: true}.run(t, []testCase{
		{"rolling restart under load", loaded(func(r *run) {
			for _, id := range r.all {
				r.stop(id)
				r.start(id)
				r.settle()
			}
			r.electPreferred()
		})},
		{"kill the leader under load", loaded(func(r *run) { r.kill(1); r.start(1) })},
		{"reassign under load", loaded(func(r *run) {
			for _, replicas := range [][]int32{{2, 3}, {3, 1}, {1, 2, 3}} {
				r.reassign(replicas...)
				r.awaitISR(replicas...)
			}
		})},
		{"kill all", around(killAll)},
		{"replace a broker", around(func(r *run) { r.replace(1); r.electPreferred() })},
		{"cancel a reassignment", func(r *run) {
			r.fill(1, 2)
			r.stop(3)
			r.reassign(3, 2)
			r.reassign()
			r.start(3)
			r.use()
		}},
		{"reassign from an absent broker", whileAway(func(r *run) {
			r.reassign(2, 3)
			r.awaitISR(2, 3)
		})},
		{"delete a topic while a broker is away", whileAway(func(r *run) {
			r.deleteTopic()
			r.create([]int32{2, 3})
		})},
		{"delete records while a broker is away", whileAway(func(r *run) {
			r.produce("f g h")
			r.admin(func(ctx context.Context, a *kadm.Client) error {
				_, err := a.DeleteRecords(ctx, kadm.Offsets{r.topic: {0: {Topic: r.topic, At: 7}}})
				return err
			})
		})},
		{"delete a key while a broker is away", deleteKeyWhileAway},
		{"kill the only in-sync replica", killOnlyInSyncReplica},
		{"restart the leader during a copy", restartLeaderDuringCopy},
		{"end compaction that a replica has missed", endMissedCompaction},
		{"restart all", around(restartAll)},
	})
}

// whileAway returns a case that does something while the topic's preferred leader is stopped.
func whileAway(do func(*run)) func(*run) {
	return around(func(r *run) {
		r.stop(1)
		r.awaitISR(2, 3)
		do(r)
		r.start(1)
		r.settle()
		r.electPreferred()
	})
}

func deleteKeyWhileAway(r *run) {
	r.create(r.all, "cleanup.policy=compact")
	r.produce("a b")
	r.stop(1)
	r.produce("-a c d")
	r.awaitKeys("b a c d")
	r.start(1)
	r.settle()
	r.electPreferred()
	r.awaitKeys("b a c d")
	r.note("keys and sizes", r.kcat("-C", "-t", r.topic, "-f", "%k=%S "))
}

func killOnlyInSyncReplica(r *run) {
	r.fill(1, 2)
	r.stop(2)
	r.awaitISR(1)
	r.produce("f")
	r.kill(1)
	r.start(1)
	r.use()
	r.start(2)
}

func restartLeaderDuringCopy(r *run) {
	r.create([]int32{1}, compacted...)
	keys := strings.Join(strings.Split("abcdefghijklmnopqrstuvwxyz0123456789", ""), " ")
	r.produce(keys + " gone -gone last")
	testkit.Await(r.T, timeout, "the tombstone's removal", func() bool {
		r.produce("last") // Kafka compacts a log again only if it has new records
		return !strings.Contains(r.read(), "gone")
	})
	r.awaitKeys(keys + " last last")
	r.throttle(2, len(largeValue))
	r.reassign(1, 2)
	testkit.Await(r.T, timeout, "the first segments", func() bool { return len(r.segments(2)) >= 4 })
	r.stop(1)
	r.note("the copy was interrupted", len(r.segments(2)) < len(r.segments(1))-2)
	copied := len(r.segments(2))
	fewest := copied
	r.start(1)
	testkit.Await(r.T, timeout, "more segments", func() bool {
		n := len(r.segments(2))
		fewest = min(fewest, n)
		return n > copied+1
	})
	r.note("the copy started again", fewest < copied-1) // the cleaner may be replacing one segment
	r.throttle(2, unthrottled)
	r.awaitISR(1, 2)
	r.reassign(2)
	r.awaitISR(2)
	r.note("the new replica has", r.read())
	r.deleteTopic() // another case replaces its only replica
}

func endMissedCompaction(r *run) {
	r.create(r.all)
	r.produce("a b b c b d e")
	r.stop(3)
	r.configure(compacted...)
	r.awaitKeys("a c b d e")
	r.configure("cleanup.policy=delete")
	r.start(3)
	r.settle()
	r.replace(2)
	r.stop(3)
	r.use()
	r.start(3)
}

// A downgrade may remove the files that explain the gaps in a log that is no longer compacted.
func TestUpgrade_after_a_downgrade_takes_no_compaction_for_damage(t *testing.T) {
	released := os.Getenv("KBROKER_RELEASED_BIN")
	if released == "" {
		t.Skip("make upgrade sets KBROKER_RELEASED_BIN")
	}
	k := startKbroker(t, 3)
	r := newRun(t, k, 3, "gaps")
	endMissedCompaction(r)
	for _, bin := range []string{released, proc.Binary(t)} {
		for _, id := range r.all {
			r.settle()
			r.stop(id)
			k.nodes[id-1].Use(bin)
			r.start(id)
		}
	}
	r.settle()
	k.checkNoAlarm(t)
	r.stop(3)
	r.awaitKeys("a c b d e new")
}
