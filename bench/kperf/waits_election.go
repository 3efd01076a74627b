package main

import (
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

const (
	// The producers send 500 records a second together, so the leader usually has some that its successor lacks.
	electionProducers = 10
	electionInterval  = 20 * time.Millisecond
	// electionLoad is how long the load continues after the election.
	electionLoad = 6 * time.Second
)

// election moves the leadership of partition 0 under load, which makes the old leader truncate its log. It reports the
// longest wait for an acknowledgement, and how much the brokers have read from their disks.
func (r *waitsRun) election() error {
	if err := r.preferNextReplica(); err != nil {
		return err
	}
	if err := r.slowDown(); err != nil {
		return err
	}

	var producers errgroup.Group
	longest := make([]time.Duration, electionProducers)
	for i := range longest {
		producers.Go(func() (err error) {
			longest[i], err = r.longestAcknowledgement()
			return err
		})
	}
	time.Sleep(r.lead)
	before := r.pids.diskReadBytes()
	elected, err := r.admin.ElectLeaders(r.ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{waitsTopic: {0: {}}})
	err = errors.Join(err, elected[waitsTopic][0].Err, producers.Wait())

	r.report("longest", slices.Max(longest))
	r.result["read_mb"] = (r.pids.diskReadBytes() - before) / 1e6
	return err
}

// crashUnderLoad kills the first broker during the load of election. The producers end with this process.
func (r *waitsRun) crashUnderLoad() error {
	if err := r.slowDown(); err != nil {
		return err
	}
	failed := make(chan error, electionProducers)
	for range electionProducers {
		go func() {
			_, err := r.longestAcknowledgement()
			failed <- err
		}()
	}

	select {
	case err := <-failed:
		return err
	case <-time.After(r.lead):
		return sendSignal(r.pids[0], syscall.SIGKILL)
	}
}

// preferNextReplica reorders the replicas of partition 0, so that a follower is the preferred leader.
func (r *waitsRun) preferNextReplica() error {
	topics, err := r.admin.ListTopics(r.ctx, waitsTopic)
	if err != nil {
		return err
	}
	p := topics[waitsTopic].Partitions[0]
	if len(p.ISR) < len(p.Replicas) {
		return kerr.NotEnoughReplicas
	}
	next := slices.Index(p.Replicas, p.Leader) + 1
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(waitsTopic, 0, slices.Concat(p.Replicas[next:], p.Replicas[:next]))
	altered, err := r.admin.AlterPartitionAssignments(r.ctx, req)
	return errors.Join(err, altered.Error())
}

// longestAcknowledgement runs one producer of the load.
func (r *waitsRun) longestAcknowledgement() (time.Duration, error) {
	client, err := r.newClient(kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return 0, err
	}
	defer client.Close()

	var longest time.Duration
	var failed error
	for began := time.Now(); time.Since(began) < r.lead+electionLoad; time.Sleep(electionInterval) {
		sent := time.Now()
		client.Produce(r.ctx, &kgo.Record{Value: make([]byte, r.recordBytes)}, func(_ *kgo.Record, err error) {
			if time.Since(began) > r.lead {
				longest = max(longest, time.Since(sent))
			}
			if err != nil {
				failed = err
			}
		})
	}
	if err := client.Flush(r.ctx); err != nil {
		return 0, err
	}
	return longest, failed
}
