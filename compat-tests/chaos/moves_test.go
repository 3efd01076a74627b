package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// deprived is a failure in which a node loses its replicas of all partitions, also of the coordinators' ones, and gets
// them back.
func deprived() trouble {
	return trouble{
		"deprived of its replicas",
		func(c *proc.Cluster, node int, rnd *rand.Rand) error { return moveReplicas(c, node, true, rnd) },
		func(c *proc.Cluster, node int) error {
			return moveReplicas(c, node, false, rand.New(rand.NewPCG(1, uint64(node))))
		},
		4 * time.Second,
	}
}

// moveReplicas gives every partition replicas on all nodes, or on all but one, in a random order: the first one leads.
// It waits until the reassignment is complete.
func moveReplicas(c *proc.Cluster, node int, without bool, rnd *rand.Rand) error {
	ctx, cancel := context.WithTimeout(context.Background(), healLimit)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(c.Addrs(), ",")...))
	if err != nil {
		return err
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	topics, err := admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return err
	}
	var moves kadm.AlterPartitionAssignmentsReq
	topics.EachPartition(func(p kadm.PartitionDetail) {
		replicas := make([]int32, 0, len(c.Nodes))
		for _, i := range rnd.Perm(len(c.Nodes)) {
			if i != node || !without {
				replicas = append(replicas, int32(i+1))
			}
		}
		moves.Assign(p.Topic, p.Partition, replicas)
	})
	answers, err := admin.AlterPartitionAssignments(ctx, moves)
	if err == nil {
		err = answers.Error()
	}
	if err != nil {
		return err
	}
	for {
		moving, err := admin.ListPartitionReassignments(ctx, nil)
		if err == nil && len(moving) == 0 {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%d partitions still move: %w", len(moving.Sorted()), err)
		}
		wake.Sleep(ctx, 20*time.Millisecond)
	}
}
