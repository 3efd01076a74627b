package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has the growth loads that work on the logs of one topic.

// The values of a fetch's isolation level.
const readUncommitted, readCommitted = 0, 1

// rollingConfigs make every batch with a later timestamp start a new segment.
var rollingConfigs = map[string]*string{"segment.ms": new("1")}

// logLoad is a new topic, and connections to its only broker.
type logLoad struct {
	topic
	addr  string
	c     *conn
	admin *kadm.Client
}

func uniqueName(prefix string) string {
	return fmt.Sprintf("kperf-%s-%d", prefix, time.Now().UnixNano())
}

// onNewTopic creates a topic, and calls prepare. The topic is deleted when the load ends.
func onNewTopic(addr string, partitions int, configs map[string]*string,
	prepare func(*logLoad) (growthLoad, error)) (growthLoad, error) {
	cl, err := clientOf([]string{addr})
	if err != nil {
		return growthLoad{}, err
	}
	l := &logLoad{addr: addr, admin: kadm.NewClient(cl)}
	if l.c, err = dial(addr); err != nil {
		return growthLoad{}, err
	}
	if l.topic, err = l.create(uniqueName("log"), partitions, configs); err != nil {
		return growthLoad{}, err
	}
	load, err := prepare(l)
	load.end = func() { _, _ = l.admin.DeleteTopic(context.Background(), l.name) }
	return load, err
}

func (l *logLoad) create(name string, partitions int, configs map[string]*string) (topic, error) {
	if _, err := l.admin.CreateTopic(context.Background(), int32(partitions), 1, configs, name); err != nil {
		return topic{}, err
	}
	return ensureTopic([]string{l.addr}, name, 0, 0)
}

// repeated returns a load that calls operation n times.
func repeated(n int, operation func(i int) error) growthLoad {
	return growthLoad{operations: n, run: func() error {
		for i := range n {
			if err := operation(i); err != nil {
				return err
			}
		}
		return nil
	}}
}

// fill writes a batch to each partition of t.
func (l *logLoad) fill(t topic, records int) error {
	batch := recordBatch(records, 10)
	return repeated(len(t.partitions), func(p int) error {
		return produceOne(l.c, l.c.encode(produceRequest(t.name, int32(p), batch)))
	}).run()
}

// rolls returns a load that writes n segments to a topic with rollingConfigs.
func (l *logLoad) rolls(n int) growthLoad {
	now, record := time.Now().UnixMilli(), appendRecord(nil, kmsg.Record{Value: make([]byte, 100)})
	return repeated(n, func(i int) error {
		batch := encodeBatch(kmsg.RecordBatch{NumRecords: 1, FirstTimestamp: now + 10*int64(i+1), Records: record})
		return produceOne(l.c, l.c.encode(produceRequest(l.name, 0, batch)))
	})
}

// abort writes n aborted transactions. Each takes two offsets.
func (l *logLoad) abort(n int) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(l.addr), kgo.TransactionalID(l.name), kgo.DefaultProduceTopic(l.name),
		kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx := context.Background()
	return repeated(n, func(int) error {
		return errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, kgo.StringRecord("aborted")).FirstErr(),
			cl.EndTransaction(ctx, kgo.TryAbort))
	}).run()
}

// fetches returns a load that fetches the batch at an offset again and again.
func (l *logLoad) fetches(offset int64, isolation int8) growthLoad {
	req := fetchRequest(l.name, 0, offset)
	req.IsolationLevel, req.MaxBytes = isolation, 1
	return repeated(1000, func(int) error { return fetchRecords(l.c, req) })
}

// rollingLog rolls n segments.
func rollingLog(addr string, n int) (growthLoad, error) {
	return onNewTopic(addr, 1, rollingConfigs, func(l *logLoad) (growthLoad, error) { return l.rolls(n), nil })
}

// manySegments fetches near the start of n segments, behind one aborted transaction.
func manySegments(isolation int8) func(addr string, n int) (growthLoad, error) {
	return func(addr string, n int) (growthLoad, error) {
		return onNewTopic(addr, 1, rollingConfigs, func(l *logLoad) (growthLoad, error) {
			return l.fetches(3, isolation), errors.Join(l.abort(1), l.rolls(n).run())
		})
	}
}

// manyAborts fetches the last of n aborted transactions in one segment.
func manyAborts(addr string, n int) (growthLoad, error) {
	return onNewTopic(addr, 1, nil, func(l *logLoad) (growthLoad, error) {
		return l.fetches(2*int64(n-1), readCommitted), l.abort(n)
	})
}

// largeSession writes one record at a time, for a consumer that waits on n partitions in a fetch session.
func largeSession(addr string, n int) (growthLoad, error) {
	return onNewTopic(addr, n, nil, func(l *logLoad) (growthLoad, error) {
		consumer, err := dial(addr)
		if err != nil {
			return growthLoad{}, err
		}
		req, resp := fetchRequest(l.name, 0, 0), kmsg.NewPtrFetchResponse()
		t := &req.Topics[0]
		for p := 1; p < n; p++ {
			t.Partitions = append(t.Partitions, t.Partitions[0])
			t.Partitions[p].Partition = int32(p)
		}
		req.SessionEpoch = 0
		if err := roundTrip(consumer, req, resp); err != nil {
			return growthLoad{}, err
		}
		req.SessionID, req.MaxWaitMillis, t.Partitions = resp.SessionID, 10_000, t.Partitions[:1]
		record := l.c.encode(produceRequest(l.name, 0, recordBatch(1, 100)))
		fetched := make(chan error, 1)
		return repeated(500, func(i int) error {
			req.SessionEpoch, t.Partitions[0].FetchOffset = int32(i+1), int64(i)
			go func() { fetched <- fetchRecords(consumer, req) }()
			time.Sleep(2 * time.Millisecond) // let the broker park the fetch
			return errors.Join(produceOne(l.c, record), <-fetched)
		}), nil
	})
}

// manyDeletions sends DeleteRecords requests for n partitions.
func manyDeletions(addr string, n int) (growthLoad, error) {
	const requests = 3
	return onNewTopic(addr, n, nil, func(l *logLoad) (growthLoad, error) {
		load := repeated(requests, func(i int) error {
			t := kmsg.DeleteRecordsRequestTopic{Topic: l.name}
			for p := range int32(n) {
				t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: p, Offset: int64(i + 1)})
			}
			req := &kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: 60_000, Topics: []kmsg.DeleteRecordsRequestTopic{t}}
			resp := kmsg.NewPtrDeleteRecordsResponse()
			if err := roundTrip(l.c, req, resp); err != nil {
				return err
			}
			for _, p := range resp.Topics[0].Partitions {
				if p.ErrorCode != 0 {
					return kerr.ErrorForCode(p.ErrorCode)
				}
			}
			return nil
		})
		load.operations *= n
		return load, l.fill(l.topic, requests+1)
	})
}

const (
	// createdPartitions is the size of the topic that firstCreation and recreation create.
	createdPartitions = 100
	// checkpointInterval is the log.flush.offset.checkpoint.interval.ms that recreation expects of the broker.
	checkpointInterval = 5 * time.Second
)

// createFilled creates a topic, and writes to each partition, so that all its files exist.
func (l *logLoad) createFilled(name string) error {
	t, err := l.create(name, createdPartitions, nil)
	if err != nil {
		return err
	}
	return l.fill(t, 1)
}

// firstCreation creates a topic beside n partitions.
func firstCreation(addr string, n int) (growthLoad, error) {
	return onNewTopic(addr, n, nil, func(l *logLoad) (growthLoad, error) {
		run := func() error { return l.createFilled(uniqueName("created")) }
		return growthLoad{operations: createdPartitions, run: run}, l.fill(l.topic, 1)
	})
}

// recreation deletes and re-creates a topic beside n partitions, all of which are in the checkpoint files.
func recreation(addr string, n int) (growthLoad, error) {
	return onNewTopic(addr, n, nil, func(l *logLoad) (growthLoad, error) {
		name := uniqueName("recreated")
		err := errors.Join(l.fill(l.topic, 1), l.createFilled(name))
		time.Sleep(3 * checkpointInterval) // the first checkpoint of new partitions takes a while
		return growthLoad{operations: createdPartitions, run: func() error {
			_, err := l.admin.DeleteTopic(context.Background(), name)
			return errors.Join(err, l.createFilled(name))
		}}, err
	})
}
