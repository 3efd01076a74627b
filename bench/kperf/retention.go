package main

import (
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// retentionPause lets retention delete one segment from each of many partitions, and measures the longest wait of a
// producer of another topic meanwhile. The brokers need a short log.retention.check.interval.ms.
func retentionPause(args []string) (any, error) {
	fs, brokers, _ := measurementFlags("retention")
	partitions := fs.Int("partitions", 500, "partitions that lose a segment")
	replicas := fs.Int("replicas", 3, "replication factor")
	fs.Parse(args)

	seeds, expiring, other := strings.Split(*brokers, ","), uniqueName("expiring"), uniqueName("other")
	cl, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	admin := kadm.NewClient(cl)
	if _, err := admin.CreateTopic(ctx, int32(*partitions), int16(*replicas), rollingConfigs, expiring); err != nil {
		return nil, err
	}
	if _, err := ensureTopic(seeds, other, *replicas, *replicas); err != nil {
		return nil, err
	}
	defer func() { _, _ = admin.DeleteTopics(ctx, expiring, other) }()
	write := func(topic string, partitions int, age time.Duration) error {
		var records []*kgo.Record
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Timestamp: time.Now().Add(-age)})
		}
		return cl.ProduceSync(ctx, records...).FirstErr()
	}
	for _, age := range []time.Duration{2 * time.Hour, 0} {
		if err := write(expiring, *partitions, age); err != nil {
			return nil, err
		}
		if err := write(other, *replicas, 0); err != nil {
			return nil, err
		}
	}

	var work, longest time.Duration
	expired := make(chan error, 1)
	go func() { expired <- expireOldest(ctx, seeds, expiring, &work) }()
	for ; len(expired) == 0; time.Sleep(time.Millisecond) {
		began := time.Now()
		if err := write(other, *replicas, 0); err != nil {
			return nil, err
		}
		longest = max(longest, time.Since(began))
	}
	return map[string]any{"cmd": "retention", "partitions": *partitions, "work_ms": milliseconds(work),
		"longest_wait_ms": milliseconds(longest)}, <-expired
}

// expireOldest sets a topic's retention to one hour, and waits until all replicas have shrunk. It stores the time
// since the last poll at which none had.
func expireOldest(ctx context.Context, seeds []string, topic string, took *time.Duration) error {
	cl, err := clientOf(seeds)
	if err != nil {
		return err
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	var fullSize int64
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		dirs, err := admin.DescribeAllLogDirs(ctx, nil)
		if err != nil {
			return err
		}
		smallest, largest := int64(1<<62), int64(0)
		dirs.Each(func(d kadm.DescribedLogDir) {
			for _, p := range d.Topics[topic] {
				smallest, largest = min(smallest, p.Size), max(largest, p.Size)
			}
		})
		switch {
		case fullSize == 0:
			fullSize = largest
			change := []kadm.AlterConfig{{Name: "retention.ms", Value: new("3600000")}}
			if _, err := admin.AlterTopicConfigs(ctx, change, topic); err != nil {
				return err
			}
		case smallest == fullSize:
			began = time.Now()
		case largest < fullSize:
			*took = time.Since(began)
			return nil
		}
	}
}
