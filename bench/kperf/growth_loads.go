package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// growthBatches is the number of batches written per measurement.
const growthBatches = 40_000

// manyConnections opens n connections, of which a tenth write batches, one at a time.
func manyConnections(addr string, n int) (growthLoad, error) {
	const partitions = 8
	t, err := ensureTopic([]string{addr}, "kperf-connections", partitions, 1)
	if err != nil {
		return growthLoad{}, err
	}
	conns, end, err := dialMany(addr, n)
	if err != nil {
		return growthLoad{}, err
	}
	busy := conns[:max(1, n/10)]
	batch := recordBatch(10, 100)
	return growthLoad{operations: growthBatches, end: end, run: func() error {
		workers := min(partitions, len(busy))
		return parallel(workers, growthBatches, func(w int, numbers []int) error {
			mine := (len(busy) - w + workers - 1) / workers // connections of this worker
			raw := busy[w].encode(produceRequest(t.name, int32(w), batch))
			for i := range numbers {
				if err := produceOne(busy[w+i%mine*workers], raw); err != nil {
					return err
				}
			}
			return nil
		})
	}}, nil
}

const (
	// mostBusyPartitions is the maximum number of partitions that receive writes.
	mostBusyPartitions = 10_000
	// growthTopicPartitions is the number of partitions per topic in manyPartitions.
	growthTopicPartitions = 1000
)

// manyPartitions writes batches to n partitions in turn.
func manyPartitions(addr string, n int) (growthLoad, error) {
	var names []string
	for i := 0; i*growthTopicPartitions < n; i++ {
		size := min(growthTopicPartitions, n-i*growthTopicPartitions)
		name := fmt.Sprintf("kperf-partitions-%d-%d", size, i)
		if _, err := ensureTopic([]string{addr}, name, size, 1); err != nil {
			return growthLoad{}, err
		}
		names = append(names, name)
	}
	const workers = 8
	conns, end, err := dialMany(addr, workers)
	if err != nil {
		return growthLoad{}, err
	}
	busy, batch := min(n, mostBusyPartitions), recordBatch(10, 100)
	write := func(batches int) error {
		return parallel(workers, batches, func(w int, numbers []int) error {
			for _, i := range numbers {
				p := i % busy
				raw := conns[w].encode(produceRequest(names[p/growthTopicPartitions], int32(p%growthTopicPartitions), batch))
				if err := produceOne(conns[w], raw); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := write(busy); err != nil { // a partition's first batch creates its files
		end()
		return growthLoad{}, err
	}
	return growthLoad{operations: growthBatches, end: end, run: func() error { return write(growthBatches) }}, nil
}

// manyConsumers has n consumers read the same partition, a megabyte at a time.
func manyConsumers(addr string, n int) (growthLoad, error) {
	const megabytes, stored = 4096, 64
	t, err := ensureTopic([]string{addr}, "kperf-consumers", 1, 1)
	if err != nil {
		return growthLoad{}, err
	}
	batch := recordBatch(100, 10_000)
	if err := produceOn(t, t.partitions[0], batch, stored, 1, -1); err != nil {
		return growthLoad{}, err
	}
	conns, end, err := dialMany(addr, n)
	if err != nil {
		return growthLoad{}, err
	}
	return growthLoad{operations: megabytes, end: end, run: func() error {
		return parallel(n, max(n, megabytes), func(w int, numbers []int) error {
			for i := range numbers {
				if err := fetchRecords(conns[w], fetchRequest(t.name, 0, int64(i%stored*100))); err != nil {
					return err
				}
			}
			return nil
		})
	}}, nil
}

// growingGroup forms a KIP-848 consumer group of n members, with two partitions per member.
func growingGroup(addr string, n int) (growthLoad, error) {
	name := fmt.Sprintf("kperf-growing-%d-%d", n, time.Now().UnixNano())
	t, err := ensureTopic([]string{addr}, name, 2*n, 1)
	if err != nil {
		return growthLoad{}, err
	}
	first, err := newOtherGroup(addr, t) // ensures that the coordinator is loaded
	if err != nil {
		return growthLoad{}, err
	}
	g := &manyGroup{name: name, topic: t, partitions: 2 * n}
	for i := range n {
		g.members = append(g.members, &groupMember{id: fmt.Sprintf("%s-%d", name, i)})
	}
	return growthLoad{operations: n, end: func() { first.c.Close() }, run: func() error { return g.settle(addr, 20) }}, nil
}

// manyTopics creates topics sequentially on a broker that already has n topics.
func manyTopics(addr string, n int) (growthLoad, error) { return manyTopicsWith(addr, n, nil) }

// manyConfiguredTopics is manyTopics for topics with a config.
func manyConfiguredTopics(addr string, n int) (growthLoad, error) {
	return manyTopicsWith(addr, n, map[string]*string{"cleanup.policy": new("compact")})
}

func manyTopicsWith(addr string, n int, configs map[string]*string) (growthLoad, error) {
	const made = 200
	cl, err := clientOf([]string{addr})
	if err != nil {
		return growthLoad{}, err
	}
	adm := kadm.NewClient(cl)
	ctx := context.Background()
	there, err := adm.ListTopics(ctx)
	if err != nil {
		cl.Close()
		return growthLoad{}, err
	}
	create := func(names ...string) error {
		responses, err := adm.CreateTopics(ctx, 1, 1, configs, names...)
		if err == nil {
			err = responses.Error()
		}
		return err
	}
	var names []string
	for i := len(there); i < n; i++ {
		if names = append(names, fmt.Sprintf("kperf-topic-%d", i)); len(names) == 500 || i == n-1 {
			if err := create(names...); err != nil {
				cl.Close()
				return growthLoad{}, err
			}
			names = nil
		}
	}
	return growthLoad{operations: made, end: cl.Close, run: func() error {
		for i := range made {
			if err := create(fmt.Sprintf("kperf-topic-%d-%d", max(n, len(there)), i)); err != nil {
				return err
			}
		}
		return nil
	}}, nil
}

// recompressed writes batches of n records to a topic whose compression.type makes the broker compress them.
func recompressed(codec string) func(addr string, n int) (growthLoad, error) {
	return func(addr string, n int) (growthLoad, error) {
		const kilobytes = 100_000
		name := "kperf-" + codec
		cl, err := clientOf([]string{addr})
		if err != nil {
			return growthLoad{}, err
		}
		defer cl.Close()
		if _, err := kadm.NewClient(cl).CreateTopic(context.Background(), 1, 1,
			map[string]*string{"compression.type": &codec},
			name); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return growthLoad{}, err
		}
		t, err := ensureTopic([]string{addr}, name, 0, 0)
		if err != nil {
			return growthLoad{}, err
		}
		batch := recordBatch(n, 100)
		return growthLoad{operations: kilobytes, run: func() error {
			return produceOn(t, t.partitions[0], batch, kilobytes<<10/len(batch), 2, -1)
		}}, nil
	}
}

func produceRequest(topic string, partition int32, batch []byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(9)
	req.Acks = -1
	req.TimeoutMillis = 30_000
	rt := kmsg.NewProduceRequestTopic()
	rt.Topic = topic
	rp := kmsg.NewProduceRequestTopicPartition()
	rp.Partition, rp.Records = partition, batch
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return req
}

// produceOne sends an encoded request and reads the response.
func produceOne(c *conn, raw []byte) error {
	if _, err := c.Write(raw); err != nil {
		return err
	}
	body, err := c.readResponse(true)
	if err != nil {
		return err
	}
	resp := kmsg.NewPtrProduceResponse()
	resp.SetVersion(9)
	if err := resp.ReadFrom(body); err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// fetchRequest returns a request for a megabyte of one partition, without a session.
func fetchRequest(topic string, partition int32, offset int64) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.SetVersion(12)
	req.MinBytes, req.MaxBytes, req.SessionEpoch = 1, 1<<20, -1
	rt := kmsg.NewFetchRequestTopic()
	rt.Topic = topic
	rp := kmsg.NewFetchRequestTopicPartition()
	rp.Partition, rp.FetchOffset, rp.PartitionMaxBytes = partition, offset, 1<<20
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return req
}

// fetchRecords sends a fetch, and fails unless the response's first partition has records.
func fetchRecords(c *conn, req *kmsg.FetchRequest) error {
	resp := kmsg.NewPtrFetchResponse()
	if err := roundTrip(c, req, resp); err != nil {
		return err
	}
	if len(resp.Topics) == 0 {
		return fmt.Errorf("the fetch returned no partitions, and error code %d", resp.ErrorCode)
	}
	p := resp.Topics[0].Partitions[0]
	if len(p.RecordBatches) == 0 && p.ErrorCode == 0 {
		return errors.New("the fetch returned no records")
	}
	return kerr.ErrorForCode(p.ErrorCode)
}
