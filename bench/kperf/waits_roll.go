package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// rollSegmentAge is the segment.ms of the case roll. The records' timestamps make the segments reach it.
	rollSegmentAge = time.Hour
	// rollWarmUps is how many records each partition gets first: enough for padding, but too few a second for a build that
	// pads only a busy partition.
	rollWarmUps, rollWarmUpPause = 40, 100 * time.Millisecond
)

// roll measures one producer whose partitions all reach segment.ms together, and a producer of another topic beside it.
func (r *waitsRun) roll() error {
	const otherTopic = "kperf-other"
	if _, err := ensureTopic(r.seeds, otherTopic, len(r.pids), len(r.pids)); err != nil {
		return err
	}
	age := kadm.AlterConfig{Name: "segment.ms", Value: new(fmt.Sprint(rollSegmentAge.Milliseconds()))}
	if _, err := r.admin.AlterTopicConfigs(r.ctx, []kadm.AlterConfig{age}, waitsTopic); err != nil {
		return err
	}
	first := time.Now().Add(-rollSegmentAge)
	produceAt := func(age time.Duration) error {
		var records []*kgo.Record
		for _, p := range r.topic.partitions {
			records = append(records, &kgo.Record{Partition: p.id, Value: []byte("x"), Timestamp: first.Add(age)})
		}
		return r.client.ProduceSync(r.ctx, records...).FirstErr()
	}

	for range rollWarmUps {
		if err := produceAt(0); err != nil {
			return err
		}
		time.Sleep(rollWarmUpPause)
	}
	if err := os.WriteFile(r.switchFile, nil, 0o600); err != nil {
		return err
	}
	if err := r.measure("ordinary", waitsSamples, func() error { return produceAt(0) }); err != nil {
		return err
	}

	return r.besideOtherTopic(otherTopic, func() error {
		return r.measure("roll", 1, func() error { return produceAt(rollSegmentAge + time.Second) })
	})
}

// besideOtherTopic calls f, and reports the longest wait of a producer of a topic with one partition on each broker.
func (r *waitsRun) besideOtherTopic(name string, f func() error) error {
	client, err := r.newClient()
	if err != nil {
		return err
	}
	defer client.Close()
	produce := func() error {
		var records []*kgo.Record
		for p := range int32(len(r.pids)) {
			records = append(records, &kgo.Record{Topic: name, Partition: p, Value: []byte("x")})
		}
		return client.ProduceSync(r.ctx, records...).FirstErr()
	}
	if err := produce(); err != nil {
		return err
	}

	done := make(chan error, 1)
	go func() { done <- f() }()
	var longest time.Duration
	for err == nil && len(done) == 0 {
		began := time.Now()
		err = produce()
		longest = max(longest, time.Since(began))
	}
	err = errors.Join(err, <-done)
	r.report("other_topic", longest)
	return err
}
