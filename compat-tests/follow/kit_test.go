// Package follow tests links: the built program follows Apache Kafka and another kbroker, and takes over from them.
//
// KBROKER_FOLLOW_FROM=HOST:PORT runs the tests that need no more than a client against any other source.
package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// patience is how long anything may take on a busy machine.
const patience = 90 * time.Second

// side is a cluster as its clients see it.
type side struct {
	t    *testing.T
	addr string
	*kadm.Client
	raw  *kgo.Client
	opts []kgo.Opt
}

func at(t *testing.T, addr string, opts ...kgo.Opt) side {
	s := side{t: t, addr: addr, opts: opts}
	s.raw = s.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	s.Client = kadm.NewClient(s.raw)
	return s
}

func (s side) client(opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(s.t, slices.Concat([]kgo.Opt{kgo.SeedBrokers(strings.Split(s.addr, ",")...),
		kgo.MetadataMinAge(50 * time.Millisecond), kgo.ProducerLinger(0)}, s.opts, opts)...)
}

// create makes a topic, and waits until it is led. settings are key=value.
func (s side) create(topic string, partitions int32, settings ...string) {
	s.t.Helper()
	configs := map[string]*string{}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		configs[key] = &value
	}
	testkit.Eventually(s.t, patience, func() error {
		_, err := s.CreateTopic(s.t.Context(), partitions, -1, configs, topic)
		if errors.Is(err, kerr.InvalidReplicationFactor) { // Kafka before 2.4 has no default
			_, err = s.CreateTopic(s.t.Context(), partitions, 1, configs, topic)
		}
		return err
	})
	s.ends(topic)
}

// write writes n records to a partition, as one batch.
func (s side) write(topic string, partition int32, n int, opts ...kgo.Opt) {
	s.t.Helper()
	cl := s.client(append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())...)
	defer cl.Close()
	first := kgo.AbortingFirstErrPromise(cl)
	for i := range n {
		cl.Produce(s.t.Context(), &kgo.Record{Topic: topic, Partition: partition, Key: fmt.Append(nil, i%3),
			Value: bytes.Repeat(fmt.Append(nil, i), 50)}, first.Promise())
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	if err := cl.Flush(ctx); err != nil || first.Err() != nil {
		s.t.Fatalf("writing to %s at %s: %v, %v", topic, s.addr, err, first.Err())
	}
}

// writeOnce sends a batch of one record to partition 0, and doesn't try again.
func (s side) writeOnce(topic string, b *batch.Builder) kmsg.ProduceResponseTopicPartition {
	ctx, r := s.t.Context(), kmsg.NewPtrProduceRequest()
	r.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: testkit.Must(s.ListTopics(ctx, topic))[topic].ID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.Append(time.Now().UnixMilli(), nil, nil).Build()}}}}
	return testkit.Must(r.RequestWith(ctx, s.raw.SeedBrokers()[0])).Topics[0].Partitions[0]
}

func (s side) list(topic string, list func(context.Context, ...string) (kadm.ListedOffsets, error)) (all []int64) {
	s.t.Helper()
	testkit.Eventually(s.t, patience, func() error {
		listed, err := list(s.t.Context(), topic)
		if err == nil && len(listed[topic]) == 0 {
			err = fmt.Errorf("%s has no topic %s", s.addr, topic)
		}
		if err != nil || listed.Error() != nil {
			return fmt.Errorf("%s at %s: %w", topic, s.addr, cmp.Or(err, listed.Error()))
		}
		all = make([]int64, len(listed[topic]))
		listed.Each(func(o kadm.ListedOffset) { all[o.Partition] = o.Offset })
		return nil
	})
	return all
}

func (s side) ends(topic string) []int64   { return s.list(topic, s.ListEndOffsets) }
func (s side) starts(topic string) []int64 { return s.list(topic, s.ListStartOffsets) }

// bytes returns a partition's batches from an offset to its end, as a fetch brings them.
func (s side) bytes(topic string, partition int32, from int64) (all []byte, err error) {
	ctx := s.t.Context()
	meta := kmsg.NewPtrMetadataRequest()
	meta.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	described, err := meta.RequestWith(ctx, s.raw)
	if err != nil {
		return nil, err
	}
	t := described.Topics[0]
	i := slices.IndexFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
		return p.Partition == partition
	})
	if i < 0 {
		return nil, fmt.Errorf("%s has no %s-%d", s.addr, topic, partition)
	}
	for {
		r, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, from, 4<<20
		r.MaxBytes, r.SessionEpoch = 4<<20, -1
		r.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: t.TopicID,
			Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		resp, err := r.RequestWith(ctx, s.raw.Broker(int(t.Partitions[i].Leader)))
		if err != nil {
			return nil, err
		}
		row := resp.Topics[0].Partitions[0]
		if row.ErrorCode != 0 || from >= row.HighWatermark {
			return all, kerr.ErrorForCode(row.ErrorCode)
		}
		size := 0
		for h := range batch.EachHeader(row.RecordBatches) {
			size, from = size+h.Size(), h.NextOffset()
		}
		all = append(all, row.RecordBatches[:size]...)
	}
}

// allBytes returns all batches of a partition. It retries, because leaders move for some seconds after a restart.
func (s side) allBytes(topic string, partition int32) (all []byte) {
	s.t.Helper()
	testkit.Eventually(s.t, patience, func() (err error) {
		all, err = s.bytes(topic, partition, 0)
		return err
	})
	return all
}

// awaitSame waits until a copy has the source's partitions, starts and bytes.
func awaitSame(source, copied side, topics ...string) {
	source.t.Helper()
	for _, topic := range topics {
		testkit.Eventually(source.t, patience, func() error {
			starts, own := source.starts(topic), copied.starts(topic)
			if !slices.Equal(starts, own) {
				return fmt.Errorf("%s starts at %v, its copy at %v", topic, starts, own)
			}
			for n, start := range starts {
				want, err := source.bytes(topic, int32(n), start)
				got, ownErr := copied.bytes(topic, int32(n), start)
				if err != nil || ownErr != nil || !bytes.Equal(want, got) {
					return fmt.Errorf("%s-%d has %d bytes, its copy %d others: %w", topic, n, len(want), len(got),
						cmp.Or(err, ownErr, errors.New("they differ")))
				}
			}
			return nil
		})
	}
}

// read returns the records that are committed, up to the topic's present end. It writes none.
func (s side) read(topic string) (all []*kgo.Record) {
	s.t.Helper()
	starts, ends := s.starts(topic), s.ends(topic)
	cl := s.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	for !slices.Equal(starts, ends) {
		if ctx.Err() != nil {
			s.t.Fatalf("%s is read up to %v of %v", topic, starts, ends)
		}
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if r.Offset < ends[r.Partition] {
				if starts[r.Partition] = r.Offset + 1; !r.Attrs.IsControl() {
					all = append(all, r)
				}
			}
		})
	}
	return all
}

// steered is a kbroker whose links a test steers, by the program's commands.
type steered struct {
	t *testing.T
	*proc.Broker
}

func (b steered) try(args ...string) (string, error) {
	return b.Command(b.t, append(append([]string{"follow"}, args...), "--http", b.HTTP)...)
}

func (b steered) follow(args ...string) string {
	b.t.Helper()
	out, err := b.try(args...)
	if err != nil {
		b.t.Fatalf("kbroker follow %v: %v\n%s", args, err, out)
	}
	return out
}

// rejects runs a command that must fail, and checks that it prints all of the texts.
func (b steered) rejects(command string, texts ...string) {
	b.t.Helper()
	out, err := b.try(strings.Fields(command)...)
	if err == nil {
		b.t.Fatalf("kbroker follow %s has succeeded:\n%s", command, out)
	}
	wantTexts(b.t, out, texts...)
}

// awaitStatus waits until the status that people read has all of these texts.
func (b steered) awaitStatus(link string, texts ...string) {
	b.t.Helper()
	testkit.Eventually(b.t, patience, func() error {
		out, _ := b.try("status", link)
		for _, text := range texts {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
				return fmt.Errorf("the status doesn't say %q:\n%s", text, out)
			}
		}
		return nil
	})
}

// linked starts a broker with a link prod for some topics.
func linked(t *testing.T, from, topics string, flags ...string) (steered, side) {
	return steered{t, proc.Start(t)}.link(from, topics, flags...)
}

// linked is for a source that may have an authorizer. A link then needs one too, to forward and to promote.
func (s source) linked(t *testing.T, topics string, flags ...string) (steered, side) {
	return steered{t, startWithAuthorizer(t)}.link(s.addr, topics, flags...)
}

func (b steered) link(from, topics string, flags ...string) (steered, side) {
	b.follow(append([]string{"start", "prod", "--from", from, "--topic", topics, "--interval", "200ms"}, flags...)...)
	return b, at(b.t, b.Addr)
}

// ledger knows what producers were told. Each record has its producer's name, a number and a checksum.
type ledger struct {
	mu    sync.Mutex
	acked map[[2]int64]string
	// pause is the longest time that a producer has waited for an answer.
	pause time.Duration
}

// produce writes numbered records until the returned function is called, which waits for the last answers.
func (l *ledger) produce(t *testing.T, cl *kgo.Client, topic, name string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			value, sent := fmt.Sprintf("%s %d", name, n), time.Now()
			value += fmt.Sprintf(" %d", crc32.ChecksumIEEE([]byte(value)))
			running.Add(1)
			cl.Produce(t.Context(), &kgo.Record{Topic: topic, Key: fmt.Append(nil, n%16), Value: []byte(value)},
				func(r *kgo.Record, err error) {
					defer running.Done()
					if err != nil {
						t.Errorf("producing %s: %v", value, err)
						return
					}
					l.mu.Lock()
					defer l.mu.Unlock()
					if l.acked == nil {
						l.acked = map[[2]int64]string{}
					}
					l.acked[[2]int64{int64(r.Partition), r.Offset}], l.pause = value, max(l.pause, time.Since(sent))
				})
			time.Sleep(2 * time.Millisecond)
		}
	})
	stop = sync.OnceFunc(func() { cancel(); running.Wait() })
	t.Cleanup(cancel)
	return stop
}

// awaitMore waits until n more records are acknowledged.
func (l *ledger) awaitMore(t *testing.T, n int) {
	t.Helper()
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.acked)
	}
	want := count() + n
	testkit.Eventually(t, patience, func() error {
		if got := count(); got < want {
			return fmt.Errorf("%d records are acknowledged, not %d", got, want)
		}
		return nil
	})
}

// awaitProducer waits until a record of the named producer is acknowledged.
func (l *ledger) awaitProducer(t *testing.T, name string) {
	t.Helper()
	testkit.Await(t, patience, "a record of the producer "+name, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, value := range l.acked {
			if strings.HasPrefix(value, name+" ") {
				return true
			}
		}
		return false
	})
}

// check fails unless the topic has just the acknowledged records, each at its offset, once and in order.
func (l *ledger) check(s side, topic string) {
	s.t.Helper()
	records, last := s.read(topic), map[string]int{}
	for _, r := range records {
		var name string
		var n int
		fmt.Sscan(string(r.Value), &name, &n)
		key := fmt.Sprint(name, r.Partition)
		if before, ok := last[key]; ok && n <= before {
			s.t.Fatalf("%d@%d: %s comes after number %d", r.Partition, r.Offset, r.Value, before)
		}
		last[key] = n
		if told := l.acked[[2]int64{int64(r.Partition), r.Offset}]; told != string(r.Value) {
			s.t.Fatalf("%d@%d is %q, and its producer was told %q", r.Partition, r.Offset, r.Value, told)
		}
	}
	if len(records) != len(l.acked) {
		s.t.Errorf("%d records are there, %d were acknowledged", len(records), len(l.acked))
	}
}
