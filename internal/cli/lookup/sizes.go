package lookup

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// sizesTimeout limits LeaderSizes.
const sizesTimeout = 3 * time.Second

// Sizes has the sizes of partitions in bytes, by topic.
type Sizes map[string]map[int32]int64

// Of returns a partition's size, or -1 if it is unknown.
func (s Sizes) Of(topic string, partition int32) int64 {
	if size, known := s[topic][partition]; known {
		return size
	}
	return -1
}

// LeaderSizes returns the sizes of the topics' logs on their leaders. It omits those that the client may not see or
// that don't arrive within sizesTimeout, and never fails.
func LeaderSizes(ctx context.Context, client *kgo.Client, topics ...kadm.TopicDetail) Sizes {
	ctx, cancel := context.WithTimeout(ctx, sizesTimeout)
	defer cancel()
	sizes, byLeader := Sizes{}, map[int32]kadm.TopicsSet{}
	for _, t := range topics {
		sizes[t.Topic] = map[int32]int64{}
		for _, p := range t.Partitions {
			if p.Leader >= 0 {
				led := byLeader[p.Leader]
				led.Add(t.Topic, p.Partition)
				byLeader[p.Leader] = led
			}
		}
	}
	if len(byLeader) == 0 || isDeniedOnCluster(ctx, client, kadm.OpDescribe) {
		return sizes
	}

	var mu sync.Mutex
	var asking sync.WaitGroup
	for leader, led := range byLeader {
		asking.Go(func() {
			dirs, _ := kadm.NewClient(client).DescribeBrokerLogDirs(ctx, leader, led)
			mu.Lock()
			defer mu.Unlock()
			dirs.EachPartition(func(p kadm.DescribedLogDirPartition) {
				if !p.IsFuture && led.Lookup(p.Topic, p.Partition) {
					sizes[p.Topic][p.Partition] = p.Size
				}
			})
		})
	}
	asking.Wait()
	return sizes
}

// isDeniedOnCluster is like isDenied, for the cluster. Brokers before Kafka 2.8 don't tell.
func isDeniedOnCluster(ctx context.Context, client *kgo.Client, operation kadm.ACLOperation) bool {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeClusterAuthorizedOperations = true
	response, err := request.RequestWith(ctx, client)
	reported := err == nil && response.ErrorCode == 0 && response.ClusterAuthorizedOperations >= 0
	return reported && !slices.Contains(kadm.DecodeACLOperations(response.ClusterAuthorizedOperations), operation)
}
