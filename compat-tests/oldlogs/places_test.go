package oldlogs

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// movedHistories are those of the logs that are copied to another place.
var movedHistories = histories("compacted-plain-none", "compacted-transactional-lz4", "many-producers",
	"formerly-compacted", "compacted-and-trimmed", "aborted-records", "delete-records-idempotent")

func nightly(t *testing.T) {
	if testing.Short() {
		t.Skip("not in the sample")
	}
	t.Parallel()
}

func TestInPlace(t *testing.T) {
	t.Parallel()
	selected := allHistories()
	if testing.Short() {
		selected = histories("twenty-keys", "many-producers", "formerly-compacted", "compacted-transactional-zstd",
			"delete-records-idempotent")
	}
	clients, s := startClients(t), startSite(t, 1)
	forEach(t, selected, func(t *testing.T, h history) { newLog(t, s, clients, h).check() })
}

func TestNewReplica(t *testing.T) {
	nightly(t)
	clients, s := startClients(t), startSite(t, 3)
	forEach(t, movedHistories, func(t *testing.T, h history) {
		l := newLog(t, s, clients, h)
		l.moveTo(1)
		l.check()
	})
}

// Each client has its own topic, which nothing has read from the object store before.
func TestTiered(t *testing.T) {
	nightly(t)
	clients, s := startClients(t), startTieredSite(t)
	selected := histories("formerly-compacted", "aborted-records", "delete-records-idempotent")
	forEach(t, selected, func(t *testing.T, h history) {
		for _, c := range clients {
			t.Run(c.name, func(t *testing.T) {
				l := newLog(t, s, []*client{c}, h)
				local := l.awaitModel()
				active := slices.Max(l.segments())
				l.configure("remote.storage.enable=true", "local.retention.bytes=1")
				testkit.Await(t, timeout, "the deletion of local segments", func() bool { return l.segments()[0] >= active })
				l.checkAt(local)
			})
		}
	})
}

func TestRestored(t *testing.T) {
	skipOnKafka(t)
	nightly(t)
	clients, s := startClients(t), startSite(t, 1)
	b := s.brokers[0]
	forEach(t, movedHistories, func(t *testing.T, h history) {
		l := newLog(t, s, clients, h)
		backup := t.TempDir()
		proc.Run(t, proc.Binary(t), "backup", backup, "--http", b.HTTP)
		b.Stop()
		testkit.Check(t, os.RemoveAll(b.Dir))
		proc.Run(t, proc.Binary(t), "restore", backup, "--data-dir", b.Dir)
		b.Restart(t)
		if h.mode == transactional {
			l.startProducers() // a restore fences the running ones on purpose; see docs/running/backup.md
		}
		l.check()
	})
}

// The consumers read the mirror, while the producers continue at its source.
func TestMirrored(t *testing.T) {
	skipOnKafka(t)
	nightly(t)
	clients, source := startClients(t), startSite(t, 1)
	forEach(t, movedHistories, func(t *testing.T, h history) {
		l := newLog(t, source, clients, h)
		l.site = newSite()
		l.site.add(t, proc.New(t, "--follow", source.addrs[0], "--follow-topic", l.topic)).Restart(t)
		l.check()
	})
}

func TestRecordedLoss(t *testing.T) {
	skipOnKafka(t)
	nightly(t)
	clients, s := startClients(t), startSite(t, 1)
	b := s.brokers[0]
	selected := histories("formerly-compacted", "aborted-records", "delete-records-idempotent")
	forEach(t, selected, func(t *testing.T, h history) {
		l := newLog(t, s, clients, h)
		b.Stop()
		l.removeSegmentOf(l.records[len(l.records)/2].offset)
		b.Restart(t)

		testkit.Await(t, timeout, "the report of the loss", func() bool {
			status, _ := b.Command(t, "cluster", "status", "--http", b.HTTP)
			return strings.Contains(status, "lost records in "+l.topic)
		})
		testkit.Await(t, timeout, "the acceptance of the loss", func() bool {
			_, err := b.Command(t, "cluster", "scrub", "--accept-loss", l.topic+"-0", "--rate", "1GiB", "--http", b.HTTP)
			return err == nil
		})
		l.check()
	})
}

// removeSegmentOf deletes the files of the closed segment that has an offset.
func (l *topicLog) removeSegmentOf(offset int64) {
	bases := l.segments()
	next, _ := slices.BinarySearch(bases, offset+1)
	from, to := bases[next-1], bases[next]
	for _, file := range l.files(fmt.Sprintf("%020d.*", from)) {
		testkit.Check(l.t, os.Remove(file))
	}
	l.records = slices.DeleteFunc(l.records, func(r record) bool { return from <= r.offset && r.offset < to })
}

func TestUpgrade_with_logs_that_a_released_version_compacted(t *testing.T) {
	released := os.Getenv("KBROKER_RELEASED_BIN")
	if released == "" {
		t.Skip("no $KBROKER_RELEASED_BIN")
	}
	skipOnKafka(t)
	nightly(t)
	clients := startClients(t)
	selected := histories("twenty-keys", "compacted-plain-none", "compacted-idempotent-gzip",
		"compacted-transactional-lz4", "partial-batches", "many-producers", "expired-markers", "formerly-compacted")
	forEach(t, selected, func(t *testing.T, h history) {
		s := newSite()
		b := s.add(t, proc.New(t))
		b.Use(released)
		b.Restart(t)
		l := newLog(t, s, clients, h)
		l.configure(pauseCompaction) // the segments stay as that version wrote them

		b.Stop()
		b.Use(proc.Binary(t))
		b.Restart(t)
		l.check()
	})
}
