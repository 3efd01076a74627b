package rpk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// produceRun has the flags of rpk topic produce.
type produceRun struct {
	key, format, report, compression string
	headers                          []string
	partition                        int32
	acks                             int
	tombstones, create               bool
}

func (c *call) produceCommand() *cobra.Command {
	var p produceRun
	cmd := &cobra.Command{Use: "produce [TOPIC]", Short: "Produce records from standard input",
		Args: cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return c.produce(append(args, "")[0], p) }}
	f := cmd.Flags()
	f.StringVarP(&p.key, "key", "k", "", "Key for records that have none.")
	f.StringArrayVarP(&p.headers, "header", "H", nil, "Record header as NAME:VALUE. Repeatable.")
	f.Int32VarP(&p.partition, "partition", "p", -1, "Partition to produce to; -1 selects it by key.")
	f.StringVarP(&p.format, "format", "f", linesFormat, "Input format: %k is the key, %v the value, %t the topic.")
	f.StringVarP(&p.report, "output-format", "o", `Produced to partition %p at offset %o with timestamp %d.\n`,
		"Format of the line printed for each produced record.")
	f.StringVarP(&p.compression, "compression", "z", "snappy", "Compression: none, gzip, snappy, lz4 or zstd.")
	f.IntVar(&p.acks, "acks", -1, "Required acknowledgements: -1, 0 or 1.")
	f.BoolVarP(&p.tombstones, "tombstone", "Z", false, "Produce empty values as null.")
	f.BoolVar(&p.create, "allow-auto-topic-creation", false, "Let the broker create a missing topic.")
	return cmd
}

func (p produceRun) options() ([]kgo.Opt, error) {
	opts, err := kafkaclient.ProducerOptions(p.compression, fmt.Sprint(p.acks))
	if p.partition >= 0 {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	if p.create {
		opts = append(opts, kgo.AllowAutoTopicCreation())
	}
	return opts, err
}

// template returns a record with the topic, partition, key and headers from the command line. Each input record starts
// as a copy of it.
func (p produceRun) template(topic string) (kgo.Record, error) {
	r := kgo.Record{Topic: topic, Partition: p.partition}
	if p.key != "" {
		r.Key = []byte(p.key)
	}
	headers, err := pairs(p.headers)
	for _, h := range headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	return r, err
}

func (c *call) produce(topic string, p produceRun) error {
	opts, err := p.options()
	template, err2 := p.template(topic)
	input := kafkaclient.NewRecordInput(c.ctx, c.in)
	readRecord, err3 := recordReader(input, p.format)
	report, err4 := newReport(c.out, p.report)
	if err := cmp.Or(err, err2, err3, err4); err != nil {
		return err
	}
	limit := &lookup.BatchLimit{}
	if err := c.connect(append(opts, limit.Option(), kgo.MaxBufferedBytes(kafkaclient.MaxBufferedBytes))...); err != nil {
		return err
	}
	limit.SetFromTopic(c.ctx, c.admin, topic, math.MaxInt64)
	ctx, cancel := kafkaclient.WithGracePeriod(c.ctx)
	defer cancel()
	sender := kafkaclient.NewSender(ctx, c.client, c.errs)
	defer sender.Close()
	defer report.flush()
	var failed atomic.Pointer[error]
	// The client never calls this callback concurrently.
	done := func(r *kgo.Record, err error) {
		if err != nil {
			failed.CompareAndSwap(nil, &err)
		} else {
			report.add(r)
		}
	}
	var unread error
	for number := 1; failed.Load() == nil; number++ {
		r := template
		r.Key, r.Headers = slices.Clone(r.Key), slices.Clone(r.Headers)
		if unread = readRecord(&r); unread == nil {
			unread = input.EndRecord(len(r.Key) + len(r.Value))
		}
		if errors.Is(unread, kafkaclient.ErrInputRecordTooLarge) {
			unread = fmt.Errorf("record %d: %w", number, unread)
		}
		if unread != nil {
			break
		}
		if r.Value == nil {
			r.Value = []byte{}
		}
		if p.tombstones && len(r.Value) == 0 {
			r.Value = nil
		}
		sender.Produce(&r, done)
	}
	if err := sender.Flush(); err != nil {
		return err
	}
	if err := failed.Load(); err != nil {
		return fmt.Errorf("unable to produce record: %w", *err)
	}
	if errors.Is(unread, io.EOF) || errors.Is(unread, context.Canceled) {
		return nil
	}
	return fmt.Errorf("record read error: %w", unread)
}
