package readme

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// The pages' topic has four segments, each with one batch.
const (
	batchRecords  = 1000
	topicRecords  = 4 * batchRecords
	secondSegment = "orders-0/00000000000000001000.log"
)

var production = []string{"--profile", "production", "--backups", "on", "--follow-control", "on", "--ui", "read"}

func standalone(t *testing.T) (*operator, *proc.Broker) {
	t.Parallel()
	b := proc.Start(t, production...)
	o := newOperator(t, b)
	o.createOrders()
	return o, b
}

func threeBrokers(t *testing.T) (*operator, []*proc.Broker) {
	t.Parallel()
	o := newOperator(t, proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: production}).Nodes...)
	o.createOrders()
	return o, o.nodes
}

func (o *operator) run(line string) {
	o.t.Helper()
	o.follow(o.nodes[0], step{line: line})
}

func (o *operator) createOrders() { o.createOrdersIn("1MiB") }

func (o *operator) createOrdersIn(segmentBytes string) {
	o.run("kbroker topic create orders --partitions 1 --set segment.bytes=" + segmentBytes)
	for _, valueBytes := range [topicRecords / batchRecords]int{1000, 900, 900, 900} {
		records, now := batch.NewBuilder(), time.Now().UnixMilli()
		for range batchRecords {
			records.Append(now, nil, bytes.Repeat([]byte("x"), valueBytes))
		}
		o.produceBatch(records.Build())
	}
	o.expectRecords(topicRecords)
}

// produceBatch offers a batch to each broker until the leader accepts it. A client library could split the batch.
func (o *operator) produceBatch(records []byte) {
	attempt := 0
	testkit.Eventually(o.t, time.Minute, func() error {
		attempt++
		conn := testkit.Dial(o.t, o.nodes[attempt%len(o.nodes)].Addr)
		defer conn.Close()
		response, err := testkit.Exchange(conn, testkit.ProduceRequest("orders", 0, -1, records))
		testkit.Check(o.t, err)
		return kerr.ErrorForCode(response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
	})
}

func (o *operator) expectRecords(n int) {
	o.t.Helper()
	o.follow(o.nodes[0], step{"kbroker consume orders | wc -l", strconv.Itoa(n)})
}

// backUp takes a backup, and then produces one more record.
func (o *operator) backUp() {
	o.follow(o.nodes[0], procedure(o.t, "backup.md", "Taking a backup")...)
	list := testkit.Must(o.command(o.nodes[0], "kbroker restore /var/lib/kbroker-backup --list").Output())
	o.backupName = string(regexp.MustCompile(`\d\S+Z`).Find(list))
	o.run("kbroker produce orders newer")
}

func corruptSegment(t *testing.T, b *proc.Broker) { corruptAt(t, b, secondSegment, 5000) }

func corruptAt(t *testing.T, b *proc.Broker, segment string, position int64) {
	f := testkit.Must(os.OpenFile(filepath.Join(b.Dir, segment), os.O_WRONLY, 0))
	defer f.Close()
	_, err := f.WriteAt([]byte("corrupt"), position)
	testkit.Check(t, err)
}

func deleteSegment(t *testing.T, b *proc.Broker) {
	b.Stop()
	testkit.Check(t, os.Remove(filepath.Join(b.Dir, secondSegment)))
	b.Restart(t)
}

func loseDisks(t *testing.T, brokers ...*proc.Broker) {
	for _, b := range brokers {
		b.Kill()
		testkit.Check(t, os.RemoveAll(b.Dir))
	}
}

func TestProcedure_broker_is_down(t *testing.T) {
	o, nodes := threeBrokers(t)
	nodes[2].Kill()
	symptom, remedy := cutBefore(t, procedure(t, "recovery.md", "A broker is down"), startService)
	o.follow(nodes[0], symptom...)
	o.expectAgreement(nodes[0], brokerDown)
	o.follow(nodes[0], procedure(t, "failure-detection.md", "A running broker is fenced")...)
	o.follow(nodes[2], remedy...)
	o.expectRecords(topicRecords)
}

func TestProcedure_replacing_a_machine(t *testing.T) {
	o, nodes := threeBrokers(t)
	loseDisks(t, nodes[2])
	nodes[2].Drop("--bootstrap-expect")
	o.follow(nodes[2], procedure(t, "recovery.md", "Replacing a machine")...)
	nodes[1].Stop()
	o.run("kbroker produce orders newer")
	o.expectRecords(topicRecords + 1)
}

func TestProcedure_offline_partition(t *testing.T) {
	o, nodes := threeBrokers(t)
	o.run("kbroker kafka-topics --bootstrap-server localhost:9092 --create --topic clicks --replica-assignment 3")
	o.run("kbroker produce clicks lost")
	loseDisks(t, nodes[2])
	nodes[2].Drop("--bootstrap-expect")
	nodes[2].Restart(t)
	o.expectAgreement(nodes[0], partitionOffline)
	o.follow(nodes[0], procedure(t, "recovery.md", "A partition is offline")...)
	o.run("kbroker produce clicks newer")
}

func TestProcedure_lost_majority(t *testing.T) {
	o, nodes := threeBrokers(t)
	o.run("kbroker consume orders --group billing --count 1500 > /dev/null")
	o.backUp()
	backupTime := o.metric(nodes[0], "kbroker_backup_last_success_timestamp_seconds")
	loseDisks(t, nodes[1:]...)
	o.expectAgreement(nodes[0], majorityLost)
	alone, together := cutBefore(t, procedure(t, "recovery.md", "When a majority is lost"), "3 of 3 brokers up")
	o.follow(nodes[0], alone...)
	for _, b := range nodes[1:] {
		b.Drop("--bootstrap-expect")
		testkit.Check(t, b.Begin())
	}
	o.follow(nodes[0], together...)
	o.follow(nodes[0], step{"kbroker topic list", "orders 1 3 4001 ..."},
		step{"kbroker status", "backup ... ago ..."})
	o.expectRecords(topicRecords + 1)
	if got := o.metric(nodes[0], "kbroker_backup_last_success_timestamp_seconds"); got != backupTime {
		t.Errorf("the time of the latest backup = %s, want %s as before the recovery", got, backupTime)
	}
}

func TestProcedure_repair_from_a_replica(t *testing.T) {
	t.Parallel()
	// Otherwise the scrubber could repair the segment before the command does.
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--scrub-rate", "off"}})
	o := newOperator(t, c.Nodes...)
	o.createOrders()
	corruptSegment(t, c.Nodes[0])
	o.follow(c.Nodes[0], procedure(t, "damaged-logs.md", "Damaged logs")...)
	o.expectRecords(topicRecords)
}

func TestProcedure_discarding_a_replica(t *testing.T) {
	o, nodes := threeBrokers(t)
	o.follow(nodes[0], procedure(t, "damaged-logs.md", "Two replicas have different records")...)
	o.follow(nodes[0], step{"kbroker log dump /var/lib/kbroker/orders-0", "batch ... offsets=3000..3999 ..."})
}

// The restored log ends with an abort marker where the broker's log has newer records.
func TestProcedure_corrupt_segment_with_a_transaction_that_was_open_during_the_backup(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--profile", "production", "--backups", "on", "--scrub-rate", "0") // a consumer finds the damage
	o := newOperator(t, b)
	o.createOrdersIn("1GiB")
	producer := testkit.ClientOf(t, b.Addr, kgo.TransactionalID("open"), kgo.DefaultProduceTopic("orders"))
	testkit.Check(t, producer.BeginTransaction())
	testkit.Check(t, producer.ProduceSync(t.Context(), kgo.StringRecord("committed later")).FirstErr())
	o.backUp()
	testkit.Check(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	corruptAt(t, b, "orders-0/00000000000000000000.log", 1_500_000)
	o.follow(b, step{"! kbroker consume orders >/dev/null", "... corrupt batch: ... 'kbroker cluster scrub' ..."})
	o.follow(b, procedure(t, "damaged-logs.md", "A segment is corrupt")...)
	o.expectRecords(topicRecords + 2)
}

func TestProcedure_deleted_segment_with_a_backup(t *testing.T) {
	o, b := standalone(t)
	o.backUp()
	deleteSegment(t, b)
	o.follow(b, procedure(t, "damaged-logs.md", "Segment files were deleted")...)
	_, repair := cutBefore(t, procedure(t, "damaged-logs.md", "A segment is corrupt"), "--from-backup")
	o.follow(b, repair...)
	o.expectRecords(topicRecords + 1)
}

func TestProcedure_damaged_segment_without_a_backup(t *testing.T) {
	t.Parallel()
	for heading, damage := range map[string]func(*testing.T, *proc.Broker){
		"A segment is corrupt": corruptSegment, "Segment files were deleted": deleteSegment,
	} {
		t.Run(heading, func(t *testing.T) {
			o, b := standalone(t)
			damage(t, b)
			o.follow(b, procedure(t, "damaged-logs.md", heading)[0])
			o.expectAgreement(b, recordsDamaged)
			o.follow(b, procedure(t, "damaged-logs.md", "Accepting a loss")...)
			o.expectRecords(topicRecords - batchRecords)
		})
	}
}

func TestProcedure_deleted_topic(t *testing.T) {
	t.Parallel()
	withLink := procedure(t, "backup.md", "Recovering a topic")
	restore, mirror := cutBefore(t, withLink, "follow start")
	for name, copyBack := range map[string][]step{
		"link": mirror, "client": procedure(t, "backup.md", "Copying records with a client"),
	} {
		t.Run(name, func(t *testing.T) {
			o, nodes := threeBrokers(t)
			o.run("kbroker consume orders --group billing --count 1500 > /dev/null")
			o.backUp()
			o.run("kbroker topic delete orders")
			o.expectAgreement(nodes[0], topicDeleted)
			o.follow(nodes[0], restore...)
			o.follow(nodes[0], copyBack...)
			o.follow(nodes[0], step{"kbroker topic list", "orders 1 3 4000 ..."})
			o.expectRecords(topicRecords)
		})
	}
}

func TestProcedure_restoring_one_broker(t *testing.T) {
	o, b := standalone(t)
	o.backUp()
	o.follow(b, procedure(t, "backup.md", "Restoring one broker")...)
	o.expectRecords(topicRecords)
}

func TestProcedure_restoring_a_cluster(t *testing.T) {
	o, nodes := threeBrokers(t)
	o.backUp()
	loseDisks(t, nodes...)
	restore, rest := cutBefore(t, procedure(t, "backup.md", "Restoring a cluster"), startService)
	start, check := cutBefore(t, rest, "kbroker status")
	for _, steps := range [][]step{restore, start, check} {
		for _, b := range nodes {
			o.follow(b, steps...)
		}
	}
	o.expectRecords(topicRecords)
}
