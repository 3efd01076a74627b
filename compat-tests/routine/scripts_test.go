package routine

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// shell runs a script in the data directory $DATA of each broker. $P is the topic's partition directory.
func (r *run) shell(script string, ids ...int32) {
	r.Helper()
	for _, id := range ids {
		proc.Run(r.T, "env", "DATA="+r.brokers.dataDir(id), "P="+r.topic+"-0", "sh", "-euc", `cd "$DATA"; `+script)
	}
}

const (
	removeSegments = `rm $P/*.log`
	keepLatest     = `ls $P/*.log | sort -r | tail -n +3 | xargs rm`
	removeDir      = `rm -rf $P`
)

// partitionScripts are ways in which people free space or reset a topic.
var partitionScripts = []string{
	removeSegments,
	keepLatest,
	removeDir,
	`rm $P/*`,
	`rm $P/0*`,
	`rm $P/00000000000000000000.*`,
	`touch -t 202001010000 $P/*[012].*; find $P -type f -mtime +7 -delete`,
	`rm $P/*3.log`,
	`rm $P/*4.*`,
	`for f in $P/*.log; do : > $f; done`,
	`: > $P/00000000000000000000.log`,
	`gzip $P/*[01].log`,
	`rm -f $P/*index $P/*.snapshot $P/leader-epoch-checkpoint`,
	`find $P -name '*.tmp' -delete`,
}

// cleanPartitions runs each script for a topic of its own, while these brokers are down.
func cleanPartitions(r *run, end func(...int32), replicas, ids []int32) {
	for i := range partitionScripts {
		r.withTopic(i).fill(replicas...)
	}
	end(ids...)
	for i, script := range partitionScripts {
		r.withTopic(i).shell(script, ids...)
	}
	r.start(ids...)
	r.settle()
	for i, script := range partitionScripts {
		r.note("script", script)
		r.withTopic(i).use()
	}
}

// cleanInternal returns a case that runs a script for the coordinators' topics on all brokers.
func cleanInternal(script string) func(*run) {
	return func(r *run) {
		r.fill(r.all...)
		transactional := r.withTopic("transactional")
		transactional.create(r.all)
		write := func() {
			r.commit(2)
			transactional.beginTransaction("aborted")(kgo.TryAbort)
		}
		write()
		offsets, transactions := *r, *r
		offsets.topic, transactions.topic = "__consumer_offsets", "__transaction_state"
		for _, internal := range []*run{&offsets, &transactions} {
			internal.configure("segment.ms=1", fmt.Sprint("min.compaction.lag.ms=", time.Hour.Milliseconds()))
			testkit.Await(r.T, timeout, "several segments", func() bool { write(); return len(internal.segments(1)) >= 5 })
		}
		r.stop(r.all...)
		offsets.shell(script, r.all...)
		transactions.shell(script, r.all...)
		r.start(r.all...)
		r.settle()
		r.use()
		transactional.beginTransaction("committed")(kgo.TryCommit)
		transactional.awaitKeys("committed")
		r.note("a new group reads", transactional.resume())
		r.note("after its commit", transactional.resume())
	}
}

func TestStandaloneScripts(t *testing.T) {
	suite{brokers: 1}.run(t, []testCase{
		{"after a stop", func(r *run) { cleanPartitions(r, r.stop, r.all, r.all) }},
		{"after a kill", func(r *run) { cleanPartitions(r, r.kill, r.all, r.all) }},
		{"old internal segments", cleanInternal(keepLatest)},
		{"all internal segments", cleanInternal(removeSegments)},
		{"internal directories", cleanInternal(removeDir)},
	})
}

func TestClusterScripts(t *testing.T) {
	suite{brokers: 3}.run(t, []testCase{
		{"on a follower", func(r *run) { cleanPartitions(r, r.stop, r.all, []int32{3}) }},
		{"on the only replica", func(r *run) { cleanPartitions(r, r.stop, []int32{3}, []int32{3}) }},
		{"on all brokers", func(r *run) { cleanPartitions(r, r.stop, r.all, r.all) }},
		{"old internal segments", cleanInternal(keepLatest)},
	})
}

// cleanDataDir returns a case that runs a script for a whole data directory. If that has lost its meta.properties,
// Kafka's is formatted again, as its container image does.
func cleanDataDir(script string) func(*run) {
	return around(func(r *run) {
		r.stop(1)
		r.shell(script, 1)
		r.start(1)
		exists := r.topicExists()
		r.note("the topic exists", exists)
		if !exists {
			r.create(r.all)
		}
	})
}

func TestDataDirScripts(t *testing.T) {
	suite{brokers: 1, wipes: true}.run(t, []testCase{
		{"all files", cleanDataDir(`find . -type f -delete`)},
		{"all segments", cleanDataDir(`find . -name '*.log' -delete`)},
		{"mkdir", cleanDataDir(`rm -rf ./*; mkdir -p $P`)},
		{"checkpoints", cleanDataDir(`rm -f .lock .kafka_cleanshutdown ./*-checkpoint`)},
		{"git checkout", cleanDataDir(`export GIT_DIR=$DATA.git GIT_WORK_TREE=$DATA GIT_INDEX_FILE=$DATA.index
			git init -q; echo '*.log' > .gitignore; git add .; rm -rf ./*; git checkout -q .`)},
	})
}
