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

	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// consuming is one run of rpk topic consume.
type consuming struct {
	*call
	offset, format, group                    string
	only                                     []int32
	most                                     int
	expressions, committed, pretty, metaOnly bool

	formatter *kgo.RecordFormatter // nil for JSON
	// left has the partitions whose end isn't reached; it is nil if there is no end.
	left  map[place]*span
	count int
}

func (c *call) consumeCommand() *cobra.Command {
	r := &consuming{call: c}
	cmd := &cobra.Command{Use: "consume TOPIC...", Short: "Read records", Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, topics []string) error { return r.run(topics) }}
	f := cmd.Flags()
	f.StringVarP(&r.offset, "offset", "o", "start", "Where to begin, and to end: start, end, 47, +2, -3, :end, 2:5, @-1h.")
	f.IntVarP(&r.most, "num", "n", 0, "End after so many records.")
	f.StringVarP(&r.format, "format", "f", "json", `json, or text such as '%k %v\n'.`)
	f.StringVarP(&r.group, "group", "g", "", "Read as a member of this group, and commit.")
	f.Int32SliceVarP(&r.only, "partitions", "p", nil, "Only these partitions.")
	f.BoolVarP(&r.expressions, "regex", "r", false, "The arguments are regular expressions.")
	f.BoolVar(&r.committed, "read-committed", false, "Leave out the records of open and aborted transactions.")
	f.BoolVar(&r.pretty, "pretty-print", true, "JSON has a line for each field.")
	f.BoolVar(&r.metaOnly, "meta-only", false, "JSON has the size of the value in its place.")
	return cmd
}

// options returns those of the consumer.
func (r *consuming) options(topics []string) ([]kgo.Opt, error) {
	from, to, err := parseRange(r.offset, time.Now())
	if err != nil {
		return nil, err
	}
	opts := []kgo.Opt{kgo.KeepControlRecords(), kgo.FetchMaxWait(quietTime), kgo.ConsumeResetOffset(from.offset())}
	if r.committed {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if to.kind == never && len(r.only) == 0 {
		if opts = append(opts, kgo.ConsumeTopics(topics...)); r.expressions {
			opts = append(opts, kgo.ConsumeRegex())
		}
		if r.group != "" {
			opts = append(opts, kgo.ConsumerGroup(r.group), kgo.AutoCommitMarks())
		}
		return opts, nil
	}
	if r.group != "" || r.expressions {
		return nil, errors.New("--group and --regex can't be used with --partitions, or with an --offset that has an end")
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

// quietTime is how long no record comes until the command looks whether there are any left before the end.
const quietTime = 500 * time.Millisecond

func (r *consuming) done() bool {
	return r.most > 0 && r.count == r.most || r.left != nil && len(r.left) == 0
}

func (r *consuming) run(topics []string) (err error) {
	if r.format != "json" {
		if r.formatter, err = kgo.NewRecordFormatter(r.format); err != nil {
			return fmt.Errorf("invalid --format: %w", err)
		}
	}
	opts, err := r.options(topics)
	if err != nil || r.done() {
		return err
	}
	if err := r.connect(opts...); err != nil {
		return err
	}
	signal.Ignore(syscall.SIGPIPE) // a member that dies keeps its group waiting
	for err == nil && !r.done() && r.ctx.Err() == nil {
		wait, cancel := context.WithTimeout(r.ctx, quietTime)
		fetches := r.client.PollFetches(wait)
		cancel()
		if err = cmp.Or(r.write(fetches), r.check(fetches)); fetches.NumRecords() == 0 {
			r.passGaps(topics)
		}
	}
	if errors.Is(err, syscall.EPIPE) {
		err = nil // nobody reads any more, as with head
	}
	if r.group != "" {
		ctx, cancel := kafkaclient.Finishing(r.ctx)
		defer cancel()
		err = errors.Join(err, r.client.CommitMarkedOffsets(ctx))
	}
	return err
}

// check returns an error of a poll that won't pass by itself, and prints the others.
func (r *consuming) check(fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		if refusal, ok := errors.AsType[*kerr.Error](e.Err); ok && !refusal.Retriable {
			return fmt.Errorf("%s: %w", cmp.Or(e.Topic, r.group), e.Err)
		}
		if !errors.Is(e.Err, context.DeadlineExceeded) && !errors.Is(e.Err, context.Canceled) {
			fmt.Fprintf(r.errs, "ERR: topic %s partition %d: %v\n", e.Topic, e.Partition, e.Err)
		}
	}
	return nil
}

// reach notes that a partition has no more records before an offset.
func (r *consuming) reach(at place, offset int64) {
	if s := r.left[at]; s != nil {
		if s.at = offset; s.at >= s.end {
			delete(r.left, at)
			r.client.PauseFetchPartitions(map[string][]int32{at.topic: {at.partition}})
		}
	}
}

// passGaps moves on in partitions whose next offsets have no records. What fails is tried again the next time.
func (r *consuming) passGaps(topics []string) {
	if len(r.left) == 0 {
		return
	}
	found, _ := r.admin.ListTopicsWithInternal(r.ctx, topics...)
	for at, s := range r.left {
		if t := found[at.topic]; len(t.Partitions) > 0 {
			next, _ := kafkaclient.NextRecord(r.ctx, r.client, t, at.partition, s.at, r.committed)
			r.reach(at, next)
		}
	}
}

// write prints the records of a poll. They count as read once they are written.
func (r *consuming) write(fetches kgo.Fetches) error {
	var out []byte
	var read []*kgo.Record
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		at := place{p.Topic, p.Partition}
		for _, record := range p.Records {
			s := r.left[at]
			if r.done() || r.left != nil && s == nil {
				return
			}
			if !record.Attrs.IsControl() && (s == nil || record.Offset < s.end) {
				out = r.appendRecord(out, &p.FetchPartition, record)
				r.count++
			}
			read = append(read, record)
			r.reach(at, record.Offset+1)
		}
	})
	if _, err := r.out.Write(out); err != nil {
		return err
	}
	r.client.MarkCommitRecords(read...)
	return nil
}

// shown is a record as JSON.
type shown struct {
	Topic     string        `json:"topic"`
	Key       string        `json:"key,omitempty"`
	Value     string        `json:"value,omitempty"`
	ValueSize *int          `json:"value_size,omitempty"`
	Headers   []shownHeader `json:"headers,omitempty"`
	Timestamp int64         `json:"timestamp"`
	Partition int32         `json:"partition"`
	Offset    int64         `json:"offset"`
}

type shownHeader struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

func (r *consuming) appendRecord(out []byte, p *kgo.FetchPartition, record *kgo.Record) []byte {
	if r.formatter != nil {
		return r.formatter.AppendPartitionRecord(out, p, record)
	}
	s := shown{Topic: record.Topic, Key: string(record.Key), Timestamp: record.Timestamp.UnixMilli(),
		Partition: record.Partition, Offset: record.Offset}
	if r.metaOnly {
		s.ValueSize = new(len(record.Value))
	} else {
		s.Value = string(record.Value)
	}
	for _, h := range record.Headers {
		s.Headers = append(s.Headers, shownHeader{h.Key, string(h.Value)})
	}
	b := bytes.NewBuffer(out)
	encoder := json.NewEncoder(b)
	if r.pretty {
		encoder.SetIndent("", "  ")
	}
	_ = encoder.Encode(s) // texts and numbers can't fail
	return b.Bytes()
}
