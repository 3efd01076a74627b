package main

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// burstHeadStart is how long a burst gets to reach the followers before something is measured beside it.
const burstHeadStart = 150 * time.Millisecond

// burst writes a record to each partition, and counts the broker's threads. Go never ends an idle thread.
func (r *waitsRun) burst() error {
	if err := r.slowDown(); err != nil {
		return err
	}
	err := r.measure("burst", 1, r.produceToAll)
	r.result["threads"] = procCounter(r.pids[0], "status", "Threads:")
	return err
}

// besideBurst measures f while a record is written to each of the partitions.
func (r *waitsRun) besideBurst(name string, partitions []partition, f func() error) error {
	burst := make(chan error)
	go func() { burst <- r.produce(r.client, partitions) }()
	time.Sleep(burstHeadStart)
	err := r.measure(name, 1, f)
	return errors.Join(err, <-burst)
}

// commit commits an offset. The client has another connection for that than for its records.
func (r *waitsRun) commit() error {
	var offsets kadm.Offsets
	offsets.AddOffset(waitsTopic, 0, 0, -1)
	return r.admin.CommitAllOffsets(r.ctx, waitsTopic, offsets)
}

// prepareCommits is slowDown, once the group has a coordinator.
func (r *waitsRun) prepareCommits() error {
	for err := r.commit(); err != nil; err = r.commit() {
		if !kerr.IsRetriable(err) {
			return err
		}
		time.Sleep(waitsBackoff)
	}
	return r.slowDown()
}

func (r *waitsRun) commitBesideBurst() error {
	if err := r.prepareCommits(); err != nil {
		return err
	}
	return r.besideBurst("commit", r.topic.partitions, r.commit)
}

func (r *waitsRun) commitBesideLoad() error {
	if err := r.prepareCommits(); err != nil {
		return err
	}
	return r.besideLoad(func() error { return r.measure("commit", waitsSamples, r.commit) })
}

// offsetsBesideLoad measures the requests that must see all acknowledged records, on a single broker.
func (r *waitsRun) offsetsBesideLoad() error {
	if err := r.slowDown(); err != nil {
		return err
	}
	latest := func() error {
		found, err := r.admin.ListEndOffsets(r.ctx, waitsTopic)
		return errors.Join(err, found.Error())
	}
	byTime := func() error {
		found, err := r.admin.ListOffsetsAfterMilli(r.ctx, 1, waitsTopic)
		return errors.Join(err, found.Error())
	}
	return r.besideLoad(func() error {
		return errors.Join(r.measure("latest", waitsSamples, latest), r.measure("by_time", waitsSamples, byTime),
			r.measure("fetch", waitsSamples, r.fetchWithoutWait))
	})
}

func (r *waitsRun) fetchWithoutWait() error {
	t := kmsg.FetchRequestTopic{Topic: waitsTopic, TopicID: r.topic.id}
	for _, p := range r.topic.partitions {
		row := kmsg.NewFetchRequestTopicPartition()
		row.Partition = p.id
		row.PartitionMaxBytes = 100
		t.Partitions = append(t.Partitions, row)
	}
	req := kmsg.NewPtrFetchRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(r.ctx, r.client.SeedBrokers()[0])
	if err != nil {
		return err
	}

	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return err
}

// recovery reports when a restarted broker first had the offsets of all partitions, which ensureTopic has waited for.
func (r *waitsRun) recovery() error {
	r.report("recovery", time.Since(r.since))
	r.result["read_mb"] = r.pids.diskReadBytes() / 1e6
	return nil
}

// failover kills the last broker, and waits until each partition has acknowledged another record.
func (r *waitsRun) failover() error {
	if err := r.slowDown(); err != nil {
		return err
	}
	if err := sendSignal(r.pids[len(r.pids)-1], syscall.SIGKILL); err != nil {
		return err
	}
	return r.measure("failover", 1, r.produceToAll)
}

// directories writes to the followers in a broker's slow directory, and measures a write to one in its other directory.
func (r *waitsRun) directories() error {
	other, err := r.newClient()
	if err != nil {
		return err
	}
	defer other.Close()
	if err := r.produce(other, r.topic.partitions); err != nil {
		return err
	}
	slow, healthy, err := r.followersByDirectory()
	if err != nil {
		return err
	}
	if err := r.slowDown(); err != nil {
		return err
	}
	r.result["slow_partitions"] = len(slow)
	return r.besideBurst("healthy", slow, func() error { return r.produce(other, healthy[:1]) })
}

// followersByDirectory returns the partitions that the broker with the slow directory follows.
func (r *waitsRun) followersByDirectory() (slow, healthy []partition, err error) {
	dirs, err := r.admin.DescribeAllLogDirs(r.ctx, nil)
	if err != nil {
		return nil, nil, err
	}
	brokers, err := r.admin.ListBrokers(r.ctx)
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(brokers, func(b kadm.BrokerDetail) bool { return dirs[b.NodeID][r.slowDir].Dir != "" })
	if i < 0 {
		return nil, nil, fmt.Errorf("no broker has the directory %q", r.slowDir)
	}

	b := brokers[i]
	for _, p := range r.topic.partitions {
		_, isSlow := dirs[b.NodeID][r.slowDir].Topics[waitsTopic][p.id]
		switch {
		case p.leader == net.JoinHostPort(b.Host, fmt.Sprint(b.Port)):
		case isSlow:
			slow = append(slow, p)
		default:
			healthy = append(healthy, p)
		}
	}
	if len(slow) == 0 || len(healthy) == 0 {
		return nil, nil, fmt.Errorf("broker %d has all its followers in one directory", b.NodeID)
	}
	return slow, healthy, nil
}
