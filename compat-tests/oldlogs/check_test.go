package oldlogs

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	// smallFetchBytes holds a few empty batches or markers, or one batch and a part of the next.
	smallFetchBytes = 300
	earliest        = -2
	// markerKey is how a marker's key starts in a driver's output.
	markerKey = ` \x00\x00\x00`
)

// position is where a consumer starts.
type position struct {
	name   string
	offset int64
}

// consumer is one client with one set of settings, from one position.
type consumer struct {
	*session
	from       position
	fetchBytes int
	committed  bool
	err        error
}

// String returns the name of the case, such as kafka-go/small/uncommitted/gap.
func (c *consumer) String() string {
	size, isolation := "default", "uncommitted"
	if c.fetchBytes > 0 {
		size = "small"
	}
	if c.committed {
		isolation = "committed"
	}
	return strings.Join([]string{c.client.name, size, isolation, c.from.name}, "/")
}

// check lets all consumers read the log until they idle. Then the producers continue, and the consumers must deliver
// the new records next. That also shows that they had no duplicates left to deliver.
func (l *topicLog) check() { l.checkAt(l.awaitModel()) }

// checkAt is check for a log that has been scanned.
func (l *topicLog) checkAt(s scanned) {
	consumers := l.startConsumers()
	l.awaitAll(consumers, func(c *consumer) error { return cmp.Or(l.caughtUp(c, s), l.idle(c)) })

	if w := l.open; w != nil {
		l.open = nil
		w.end(kgo.TryCommit)
	}
	l.configure(pauseCompaction)
	l.produceWithClients("")
	l.plain.commit(batch("last"))
	s = l.awaitModel()
	l.awaitAll(consumers, func(c *consumer) error { return l.caughtUp(c, s) })

	for _, c := range consumers {
		l.judge(c.String(), c.err)
	}
}

// positions returns the start of the log, and offsets without a committed record: the first one after a record, where
// a group would resume, and the middle of the longest gap. A log without gaps gets an offset within a batch.
func (l *topicLog) positions() []position {
	all := []position{{"start", earliest}}
	middle := position{"middle", l.records[len(l.records)/2].offset}
	next, longest := l.start, int64(0)
	for _, r := range l.records {
		if r.aborted {
			continue
		}
		gap := r.offset - next
		if gap > 1 && next > l.start && len(all) == 1 {
			all = append(all, position{"resume", next})
		}
		if gap > longest {
			longest = gap
			middle = position{"gap", next + gap/2}
		}
		next = r.offset + 1
	}
	return append(all, middle)
}

func (l *topicLog) startConsumers() (consumers []*consumer) {
	for _, cl := range l.clients {
		isolations := []string{"default"}
		if l.history.mode == transactional && !cl.readsCommitted {
			isolations = append(isolations, "read_committed")
		}
		for _, isolation := range isolations {
			for _, fetchBytes := range []int{0, smallFetchBytes} {
				for _, from := range l.positions() {
					s := cl.start(l.t, "consume", l.site.addrs[0], l.topic, from.offset, fetchBytes, isolation)
					consumers = append(consumers, &consumer{session: s, from: from, fetchBytes: fetchBytes,
						committed: cl.readsCommitted || isolation == "read_committed"})
				}
			}
		}
	}
	return consumers
}

// awaitAll waits until each consumer satisfies a condition or has failed.
func (l *topicLog) awaitAll(consumers []*consumer, condition func(*consumer) error) {
	var all sync.WaitGroup
	for _, c := range consumers {
		if c.err != nil {
			continue
		}
		all.Go(func() {
			c.err = testkit.Retry(l.t.Context(), timeout, func() error { return condition(c) })
			if c.err != nil {
				c.stop() // it may spin
			}
		})
	}
	all.Wait()
}

// caughtUp returns an error unless the consumer has delivered exactly its records, and fetches at the end of the log.
func (l *topicLog) caughtUp(c *consumer, s scanned) error {
	end := s.end
	if c.committed {
		end = s.lastStable
	}
	hidesAborted := c.committed && !c.client.ignoresTransactions
	want := texts(slices.DeleteFunc(slices.Clone(l.records), func(r record) bool {
		hidden := r.aborted && hidesAborted
		return hidden || r.offset < c.from.offset || r.offset >= end
	}))

	events, fetches := c.events(), l.site.tap.state(c.id)
	got := events.records
	if c.client.ignoresTransactions {
		got = slices.DeleteFunc(slices.Clone(got), func(r string) bool { return strings.Contains(r, markerKey) })
	}
	if err := cmp.Or(checkPrefix(got, want), events.err, fetches.err); err != nil {
		return testkit.Permanent(err)
	}
	atEnd := fetches.offset == end || fetches.waited // the last offsets may have no batch
	if len(got) < len(want) || !atEnd {
		return fmt.Errorf("has %d of %d records, and fetches at offset %d of %d", len(got), len(want), fetches.offset, end)
	}
	return nil
}

// idle returns an error until a fetch has timed out. Default settings wait for up to ten seconds, so for them it
// is enough that the tap sees no spinning meanwhile.
func (l *topicLog) idle(c *consumer) error {
	if c.fetchBytes > 0 && !l.site.tap.state(c.id).waited {
		return errors.New("no fetch has waited at the end of the log")
	}
	return nil
}

// produceWithClients lets each producer write one record, and adds those to the model. If key is empty, each uses its
// own ID. A producer that fails isn't used again.
func (l *topicLog) produceWithClients(key string) {
	from := l.awaitModel().end
	errs := make([]error, len(l.producers))
	var all sync.WaitGroup
	for i, p := range l.producers {
		all.Go(func() { errs[i] = p.send(l.t, cmp.Or(key, p.id)) })
	}
	all.Wait()

	var working []*session
	var want []string
	for i, p := range l.producers {
		l.judge(p.client.name+"/producer/"+cmp.Or(key, "continues"), errs[i])
		if errs[i] == nil {
			working = append(working, p)
			want = append(want, cmp.Or(key, p.id))
		}
	}
	l.producers = working
	l.adoptRecords(from, want)
}

// adoptRecords waits until the log has exactly these values from an offset on, in any order, and adds their records to
// the model.
func (l *topicLog) adoptRecords(from int64, want []string) {
	slices.Sort(want)
	testkit.Eventually(l.t, timeout, func() error {
		s, err := l.scan(from)
		if err != nil {
			return err
		}
		var got []string
		for _, r := range s.records {
			got = append(got, r.value)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("the producers have written %v, want %v", got, want)
		}
		l.records = append(l.records, s.records...)
		return nil
	})
}
