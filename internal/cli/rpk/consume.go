package rpk

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/errno"
	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/cli/machine"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// consumeRun is one run of rpk topic consume.
type consumeRun struct {
	*call
	offset, format, group                    string
	only                                     []int32
	maxRecords                               int
	expressions, committed, pretty, metaOnly bool

	formatter *kgo.RecordFormatter // nil for JSON
	// left holds the partitions whose end offset hasn't been reached. It is nil if --offset has no upper bound.
	left  map[topicPartition]*span
	count int
	// idle watches the consumer. It restarts with each record, and with each probe to which a broker responds.
	idle kafkaclient.IdleTimer
}

func (c *call) consumeCommand() *cobra.Command {
	r := &consumeRun{call: c}
	cmd := &cobra.Command{Use: "consume TOPIC...", Short: "Consume records", Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, topics []string) error { return r.run(topics) }}
	f := cmd.Flags()
	f.StringVarP(&r.offset, "offset", "o", "start", "Offset or range to consume: start, end, 47, +2, -3, :end, 2:5, @-1h.")
	f.IntVarP(&r.maxRecords, "num", "n", 0, "Exit after this many records.")
	f.StringVarP(&r.format, "format", "f", "json", `Output format: json, or a template such as '%k %v\n'.`)
	f.StringVarP(&r.group, "group", "g", "", "Consume as a member of this group, and commit offsets.")
	f.Int32SliceVarP(&r.only, "partitions", "p", nil, "Consume only these partitions.")
	f.BoolVarP(&r.expressions, "regex", "r", false, "Treat the arguments as regular expressions.")
	f.BoolVar(&r.committed, "read-committed", false, "Omit the records of open and aborted transactions.")
	f.BoolVar(&r.pretty, "pretty-print", true, "Indent the JSON output.")
	f.BoolVar(&r.metaOnly, "meta-only", false, "Print each value's size instead of the value.")
	return cmd
}

// options returns the consumer's options.
func (r *consumeRun) options(topics []string) ([]kgo.Opt, error) {
	from, to, err := parseRange(r.offset, time.Now())
	if err != nil {
		return nil, err
	}
	opts := []kgo.Opt{kgo.KeepControlRecords(), kgo.FetchMaxWait(idleTime), kgo.ConsumeResetOffset(from.offset())}
	if r.committed {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if to.kind == never && len(r.only) == 0 {
		opts = append(opts, kgo.ConsumeTopics(topics...))
		if r.expressions {
			opts = append(opts, kgo.ConsumeRegex())
		}
		if r.group != "" {
			opts = append(opts, kgo.ConsumerGroup(r.group), kgo.AutoCommitMarks())
		}
		return opts, nil
	}
	if r.group != "" || r.expressions {
		return nil, errors.New("--group and --regex can't be used with --partitions, or with an --offset range that " +
			"has an end, such as 2:5")
	}
	if err := r.connect(); err != nil {
		return nil, err
	}
	spans, err := r.spans(topics, r.only, from, to, r.committed)
	wanted := map[string]map[int32]kgo.Offset{}
	for at, s := range spans {
		if to.kind != never && s.at >= s.end {
			delete(spans, at)
			continue
		}
		if wanted[at.topic] == nil {
			wanted[at.topic] = map[int32]kgo.Offset{}
		}
		wanted[at.topic][at.partition] = kgo.NewOffset().At(s.at)
	}
	if to.kind != never {
		r.left = spans
	}
	return append(opts, kgo.ConsumePartitions(wanted)), err
}

const (
	// idleTime is how long the command waits for a record before it checks whether any remain below the end offset.
	idleTime = 500 * time.Millisecond
	// probeTimeout limits one such check.
	probeTimeout = 15 * time.Second
	// unresponsiveTimeout is how long a command with an end offset waits for brokers that don't respond.
	unresponsiveTimeout = time.Minute
)

func (r *consumeRun) done() bool {
	reachedCount := r.maxRecords > 0 && r.count == r.maxRecords
	reachedEnds := r.left != nil && len(r.left) == 0
	return reachedCount || reachedEnds
}

// needs reports whether more records of a partition are to be printed.
func (r *consumeRun) needs(at topicPartition) bool {
	partitionDone := r.left != nil && r.left[at] == nil
	return !r.done() && !partitionDone
}

func (r *consumeRun) run(topics []string) (err error) {
	if r.format != "json" {
		if r.formatter, err = kgo.NewRecordFormatter(r.format); err != nil {
			return fmt.Errorf("invalid --format: %w", err)
		}
	}
	opts, err := r.options(topics)
	if err != nil || r.done() {
		return err
	}
	r.wrap = r.idle.Watch
	if err := r.connect(opts...); err != nil {
		return err
	}
	// Ignore SIGPIPE, which would end the process without a LeaveGroup request and so delay the group's next rebalance.
	if machine.IsHost(r.machine) {
		signal.Ignore(syscall.SIGPIPE)
	}
	r.idle.Restart()
	for err == nil && !r.done() && r.ctx.Err() == nil {
		wait, cancel := context.WithTimeout(r.ctx, idleTime)
		fetches := r.client.PollFetches(wait)
		cancel()
		err = cmp.Or(r.write(fetches), r.check(fetches))
		if fetches.NumRecords() > 0 {
			r.idle.Restart()
		} else if err == nil && !r.idle.IsReceiving() { // probes would compete with the response for the network
			err = r.skipGaps(topics)
		}
	}
	if errno.Is(err, syscall.EPIPE) {
		err = nil // standard output was closed, for example by head
	}
	if r.group != "" {
		ctx, cancel := kafkaclient.WithGracePeriod(r.ctx)
		defer cancel()
		err = errors.Join(err, r.client.CommitMarkedOffsets(ctx))
	}
	return err
}

// check returns the first non-retriable error in a poll's results, and prints the retriable ones.
func (r *consumeRun) check(fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		at := topicPartition{e.Topic, e.Partition}
		if corrupt := kafkaclient.CorruptBatch(fmt.Sprintf("%s-%d", e.Topic, e.Partition), e.Err); corrupt != nil {
			if r.needs(at) {
				return corrupt
			}
			continue
		}
		if kafkaErr, ok := errors.AsType[*kerr.Error](e.Err); ok && !kafkaErr.Retriable {
			return fmt.Errorf("%s: %w", cmp.Or(e.Topic, r.group), e.Err)
		}
		if !errors.Is(e.Err, context.DeadlineExceeded) && !errors.Is(e.Err, context.Canceled) {
			fmt.Fprintf(r.errs, "ERR: topic %s partition %d: %v\n", e.Topic, e.Partition, e.Err)
		}
	}
	return nil
}

// advance records that a partition has been consumed up to an offset.
func (r *consumeRun) advance(at topicPartition, offset int64) {
	if s := r.left[at]; s != nil {
		s.at = offset
		if s.at >= s.end {
			delete(r.left, at)
			r.client.PauseFetchPartitions(map[string][]int32{at.topic: {at.partition}})
		}
	}
}

// skipGaps advances each partition's position past offsets that have no record, such as those removed by compaction.
// Failures are retried on the next call, until no broker has responded for unresponsiveTimeout.
func (r *consumeRun) skipGaps(topics []string) error {
	if len(r.left) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.ctx, probeTimeout)
	defer cancel()
	found, err := r.admin.ListTopicsWithInternal(ctx, topics...)
	if err == nil {
		r.idle.Restart()
	} else if r.idle.Idle() >= unresponsiveTimeout {
		return fmt.Errorf("stopped before the end offsets, because no broker has responded for %v: %w",
			unresponsiveTimeout, err)
	}

	for at, s := range r.left {
		if t := found[at.topic]; len(t.Partitions) > 0 {
			next, _ := lookup.NextRecord(ctx, r.client, t, at.partition, s.at, r.committed)
			r.advance(at, next)
		}
	}
	return nil
}

// write prints the records of a poll. They count as consumed once they are printed.
func (r *consumeRun) write(fetches kgo.Fetches) error {
	var out []byte
	var read []*kgo.Record
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		at := topicPartition{p.Topic, p.Partition}
		for _, record := range p.Records {
			s := r.left[at]
			if !r.needs(at) {
				return
			}
			if !record.Attrs.IsControl() && (s == nil || record.Offset < s.end) {
				out = r.appendRecord(out, &p.FetchPartition, record)
				r.count++
			}
			read = append(read, record)
			r.advance(at, record.Offset+1)
		}
	})
	if _, err := r.out.Write(out); err != nil {
		return err
	}
	r.client.MarkCommitRecords(read...)
	return nil
}

// jsonRecord is a record as JSON.
type jsonRecord struct {
	Topic     string       `json:"topic"`
	Key       string       `json:"key,omitempty"`
	Value     string       `json:"value,omitempty"`
	ValueSize *int         `json:"value_size,omitempty"`
	Headers   []jsonHeader `json:"headers,omitempty"`
	Timestamp int64        `json:"timestamp"`
	Partition int32        `json:"partition"`
	Offset    int64        `json:"offset"`
}

type jsonHeader struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

func (r *consumeRun) appendRecord(out []byte, p *kgo.FetchPartition, record *kgo.Record) []byte {
	if r.formatter != nil {
		return r.formatter.AppendPartitionRecord(out, p, record)
	}
	s := jsonRecord{Topic: record.Topic, Key: string(record.Key), Timestamp: record.Timestamp.UnixMilli(),
		Partition: record.Partition, Offset: record.Offset}
	if r.metaOnly {
		s.ValueSize = new(len(record.Value))
	} else {
		s.Value = string(record.Value)
	}
	for _, h := range record.Headers {
		s.Headers = append(s.Headers, jsonHeader{h.Key, string(h.Value)})
	}
	b := bytes.NewBuffer(out)
	encoder := json.NewEncoder(b)
	if r.pretty {
		encoder.SetIndent("", "  ")
	}
	_ = encoder.Encode(s) // encoding strings and numbers can't fail
	return b.Bytes()
}
