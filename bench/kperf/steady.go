package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// steadyTimeout limits each wait for clients or records.
const steadyTimeout = 2 * time.Minute

// steadyLoad offers records at a fixed rate. A record's key is the time at which it was due, and its latencies count
// from there, so a broker that slows the producers down doesn't improve its figures.
type steadyLoad struct {
	seeds     []string
	topic     string
	rate      int
	value     []byte
	producers []*kgo.Client
	// readers is how often each record is consumed.
	readers int
	fail    context.CancelCauseFunc
	disk    diskCounters

	acknowledged, consumed latencies
}

// latencies collects the times since records were due.
type latencies struct {
	mu      sync.Mutex
	samples []time.Duration
}

func (l *latencies) add(key []byte) {
	dueNanos, _ := strconv.ParseInt(string(key), 10, 64)
	elapsed := time.Since(time.Unix(0, dueNanos))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.samples = append(l.samples, elapsed)
}

// take waits for n samples, and removes them.
func (l *latencies) take(ctx context.Context, n int) (samples []time.Duration, err error) {
	err = pollUntil(ctx, "all records have arrived", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		samples = append(samples, l.samples...)
		l.samples = nil
		return len(samples) >= n
	})
	if err == nil && len(samples) > n {
		err = fmt.Errorf("%d records have arrived instead of %d", len(samples), n)
	}
	return samples, err
}

func pollUntil(ctx context.Context, what string, holds func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	for !holds() {
		if ctx.Err() != nil {
			return fmt.Errorf("waiting until %s: %w", what, context.Cause(ctx))
		}
		time.Sleep(20 * time.Millisecond)
	}
	return nil
}

func steady(args []string) (any, error) {
	fs, brokers, pid := measurementFlags("steady")
	name := fs.String("topic", "kperf-steady", "topic")
	partitions := fs.Int("partitions", 300, "number of partitions, if the topic is created")
	replicas := fs.Int("replicas", 1, "replication factor, if the topic is created")
	producers := fs.Int("producers", 50, "number of producers")
	members := fs.Int("members", 10, "members of the group that reads the topic")
	kcats := fs.Int("kcats", 0, "number of kcat processes, each of which reads the whole topic")
	rate := fs.Int("rate", 2000, "records per second, of all producers together")
	size := fs.Int("size", 1000, "record value size in bytes")
	acks := fs.Int("acks", -1, "acks: 1 or -1")
	seconds := fs.Int("seconds", 10, "duration in seconds, after two that aren't measured")
	expire := fs.Bool("expire", false, "let the topic's closed segments expire during the measurement")
	var disk diskCounters
	fs.StringVar(&disk.metricsURL, "metrics", "", "URL of a kbroker's metrics, to report its syncs per second")
	fs.StringVar(&disk.statFile, "disk-stat", "", "a block device's stat file in /sys, to report its writes per second")
	fs.Parse(args)

	ctx, fail := context.WithCancelCause(context.Background())
	var consumers sync.WaitGroup
	defer consumers.Wait()
	defer fail(nil)
	s := &steadyLoad{seeds: strings.Split(*brokers, ","), topic: *name, rate: *rate, value: make([]byte, *size),
		readers: min(*members, 1) + *kcats, fail: fail, disk: disk}
	if _, err := ensureTopic(s.seeds, s.topic, *partitions, *replicas); err != nil {
		return nil, err
	}
	if err := s.startProducers(*producers, *acks); err != nil {
		return nil, err
	}
	if err := s.startGroup(ctx, &consumers, *members); err != nil {
		return nil, err
	}
	if err := s.startKcats(ctx, &consumers, *kcats, *partitions); err != nil {
		return nil, err
	}

	if _, err := s.offer(ctx, 2, *pid); err != nil {
		return nil, err
	}
	if *expire {
		return s.offerDuringExpiry(ctx, *seconds, *pid)
	}
	return s.offer(ctx, *seconds, *pid)
}

func (s *steadyLoad) startProducers(n, acks int) error {
	options := []kgo.Opt{kgo.SeedBrokers(s.seeds...), kgo.DefaultProduceTopic(s.topic), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression())}
	if acks == 1 {
		options = append(options, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	}
	for range n {
		producer, err := kgo.NewClient(options...)
		if err != nil {
			return err
		}
		s.producers = append(s.producers, producer)
	}
	return nil
}

// offer sends the records of some seconds, and returns the figures once all have arrived. The brokers' CPU time
// excludes a JVM's JIT compiler, which a broker that has run for days hardly needs.
func (s *steadyLoad) offer(ctx context.Context, seconds int, brokers pids) (map[string]any, error) {
	onResponse := func(r *kgo.Record, err error) {
		if err != nil {
			s.fail(err)
			return
		}
		s.acknowledged.add(r.Key)
	}
	total := s.rate * seconds
	diskBefore, err := s.disk.read(ctx)
	if err != nil {
		return nil, err
	}
	before, compilerBefore, start := brokers.usage(), brokers.compilerSeconds(), time.Now()
	for i := range total {
		due := start.Add(time.Duration(i) * time.Second / time.Duration(s.rate))
		time.Sleep(time.Until(due))
		record := kgo.KeySliceRecord(strconv.AppendInt(nil, due.UnixNano(), 10), s.value)
		s.producers[i%len(s.producers)].Produce(ctx, record, onResponse)
	}

	acknowledged, ackErr := s.acknowledged.take(ctx, total)
	consumed, consumeErr := s.consumed.take(ctx, total*s.readers)
	if err := errors.Join(ackErr, consumeErr); err != nil {
		return nil, err
	}
	elapsed := time.Since(start)
	cpuSeconds := brokers.usage().cpuSeconds - before.cpuSeconds
	compilerSeconds := brokers.compilerSeconds() - compilerBefore
	diskAfter, err := s.disk.read(ctx)
	if err != nil {
		return nil, err
	}

	result := map[string]any{
		"cmd": "steady", "rate": s.rate, "broker_peak_mb": brokers.peakMB(),
		"broker_cpu_us_per_record":   (cpuSeconds - compilerSeconds) / float64(total) * 1e6,
		"compiler_cpu_us_per_record": compilerSeconds / float64(total) * 1e6,
	}
	for name, count := range diskAfter {
		result[name+"_per_s"] = (count - diskBefore[name]) / elapsed.Seconds()
	}
	if writes, syncs := diskAfter["disk_writes"], diskAfter["syncs"]; writes > 0 && syncs > 0 {
		result["disk_writes_per_sync"] = (writes - diskBefore["disk_writes"]) / (syncs - diskBefore["syncs"])
	}
	quantiles(result, "ack", acknowledged)
	if s.readers > 0 {
		quantiles(result, "e2e", consumed)
	}
	return result, nil
}

// offerDuringExpiry is offer, while retention deletes the closed segments of partition 0 and unlinks their files.
func (s *steadyLoad) offerDuringExpiry(ctx context.Context, seconds int, brokers pids) (map[string]any, error) {
	admin := kadm.NewClient(s.producers[0])
	configs := []kadm.AlterConfig{
		{Name: "retention.bytes", Value: new("1000000")},
		{Name: "file.delete.delay.ms", Value: new("1000")},
	}
	if _, err := admin.AlterTopicConfigs(ctx, configs, s.topic); err != nil {
		return nil, err
	}
	result, err := s.offer(ctx, seconds, brokers)
	if err != nil {
		return nil, err
	}

	starts, err := admin.ListStartOffsets(ctx, s.topic)
	if err == nil && starts[s.topic][0].Offset <= 0 {
		err = errors.New("no segment has expired; fill one first, and lower log.retention.check.interval.ms")
	}
	return result, err
}
