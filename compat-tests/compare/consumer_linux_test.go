package compare

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/comparison"
)

const (
	// largeFetchRecords lets a share consumer's large fetch be limited by its bytes.
	largeFetchRecords = comparison.LargeFetchBytes / comparison.RecordBytes
	// longShareWait is a long timeout for ShareFetch, which franz-go abandons 5 s after its maximum wait.
	longShareWait = 50 * time.Second
)

// consumer is a franz-go client that reads one topic from its start to its end.
type consumer struct {
	*run
	number int
	pause  func() // nil for a steady consumer

	seen    [][]bool // by partition and record number
	missing int
}

// consume returns when all records have arrived, or when ctx ends. Its error is a record that shouldn't have arrived.
func (c *consumer) consume(ctx context.Context) error {
	for range c.Partitions {
		c.seen = append(c.seen, make([]bool, c.PartitionRecords()))
	}
	c.missing = c.Partitions * c.PartitionRecords()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cl, err := kgo.NewClient(append(c.options(), kgo.WithContext(ctx), kgo.WithHooks(errorCounter{ctx, &c.counts}))...)
	if err != nil {
		return err
	}
	defer func() {
		cancel() // so that Close waits for no fetch, and the errors that it causes don't count
		cl.Close()
	}()

	for c.missing > 0 {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		fetches.EachError(func(_ string, _ int32, err error) { c.counts.addError(err) })
		for r := range fetches.RecordsAll() {
			if err := c.receive(r); err != nil {
				return fmt.Errorf("consumer %d, partition %d, offset %d: %w", c.number, r.Partition, r.Offset, err)
			}
		}
	}
	return nil
}

func (c *consumer) options() []kgo.Opt {
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(c.brokers.Addrs(), ",")...), kgo.Dialer(c.dial),
		kgo.ConsumeTopics(topicOf(c.Workload, c.number)), kgo.KeepRetryableFetchErrors()}

	// These responses may outlast the default timeouts, which would then count how busy the machine is.
	takesLong := c.Pace == comparison.SlowLink || c.Pace == comparison.Paused
	if takesLong {
		options = append(options, kgo.RequestTimeoutOverhead(runLimit))
	}

	switch c.Consumer {
	case comparison.Plain:
	case comparison.ReadCommitted:
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	case comparison.Share:
		options = append(options, kgo.ShareGroup(groupOf(c.number)))
		if c.LargeFetches {
			options = append(options, kgo.ShareMaxRecords(largeFetchRecords))
		}
		if takesLong {
			options = append(options, kgo.FetchMaxWait(longShareWait))
		}
	}

	if c.LargeFetches {
		options = append(options, kgo.FetchMaxBytes(comparison.LargeFetchBytes),
			kgo.FetchMaxPartitionBytes(comparison.LargeFetchBytes))
	}
	return options
}

func (c *consumer) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	dialer := new(net.Dialer)
	if c.pause != nil || c.LinkBytesPerSecond > 0 {
		dialer = smallBuffers
	}
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	conn = &countingConn{Conn: c.network.Throttle(conn, brokersPlace, consumersPlace), counts: &c.counts}
	if c.pause != nil {
		conn = &pausingConn{Conn: conn, pause: c.pause}
	}
	return c.brokers.secure(conn), nil
}

// receive counts a record. Only a share consumer may get records twice or out of order.
func (c *consumer) receive(r *kgo.Record) error {
	seen := c.seen[r.Partition]
	number, err := strconv.Atoi(string(r.Key))
	if err != nil || number < 0 || number >= len(seen) {
		return fmt.Errorf("no committed record has the key %q", r.Key)
	}

	followsGap := number > 0 && !seen[number-1]
	if c.Consumer != comparison.Share && (seen[number] || followsGap) {
		return fmt.Errorf("record %d is repeated or follows a gap", number)
	}

	if !seen[number] {
		seen[number] = true
		c.missing--
		c.counts.records.Add(1)
	}
	return nil
}

// errorCounter is a hook that counts the errors of connections, which franz-go retries without reporting them.
type errorCounter struct {
	counting context.Context
	counts   *counts
}

func (e errorCounter) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	e.count(err)
}

func (e errorCounter) OnBrokerWrite(_ kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	e.count(err)
}

func (e errorCounter) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, bytesRead int, _, _ time.Duration, err error) {
	if bytesRead > 0 && closedByBroker(err) {
		e.counts.cutOff.Add(1)
	}
	e.count(err)
}

func (e errorCounter) count(err error) {
	// franz-go cancels its own fetches when its assignment changes.
	if err != nil && e.counting.Err() == nil && !errors.Is(err, context.Canceled) {
		e.counts.addError(err)
	}
}
