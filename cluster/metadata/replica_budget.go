package metadata

import (
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ReplicaMemoryBytes is about what a partition and its topic take of a broker's heap, apart from the files.
const ReplicaMemoryBytes = 5 << 10

// replicaBudget keeps one operation from giving an in-memory broker more partitions than its memory budget can hold.
// Only the deciding broker's budget is known. The brokers of a test cluster all have the same.
type replicaBudget struct {
	img *Image
	env Env
	// hosted returns how many replicas the broker has in img, and added is how many the operation has admitted.
	hosted func() int
	added  int
}

func newReplicaBudget(img *Image, env Env) *replicaBudget {
	return &replicaBudget{img: img, env: env, hosted: sync.OnceValue(func() int { return img.numReplicasOn(env.NodeID) })}
}

// admit counts a topic's new partitions, or rejects them. Groups and transactions always get their topics.
func (b *replicaBudget) admit(topic string, partitions []PartitionInfo) *APIError {
	budget := b.env.Static.InMemoryBudget()
	if budget == 0 {
		return nil
	}
	added := b.added
	for _, p := range partitions {
		if slices.Contains(p.Replicas, b.env.NodeID) {
			added++
		}
	}

	limit := int(budget / ReplicaMemoryBytes)
	surelyFits := b.img.NumPartitions()+added <= limit // this saves counting the broker's replicas
	if !surelyFits && added > b.added && !IsInternalTopic(topic) && b.hosted()+added > limit {
		return NewAPIError(kerr.PolicyViolation,
			"Broker %d would have %d partitions, but its memory budget of %d MiB has space for %d. Delete topics, or raise "+
				"--memory-budget.", b.env.NodeID, b.hosted()+added, budget>>20, limit)
	}
	b.added = added
	return nil
}
