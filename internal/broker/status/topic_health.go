package status

import (
	"context"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/storage"
)

// DamagedTopics returns the sorted names of the topics that have a damaged replica or an unacknowledged loss.
func (v *View) DamagedTopics(ctx context.Context) []string {
	n, ok := v.Known()
	if !ok {
		return nil
	}
	img, names := n.Image(), map[string]bool{}
	for _, b := range damagedReplicas(ctx, n) {
		for _, d := range b.Result {
			if !d.Skipped { // otherwise it is a loss
				names[topicOf(d)] = true
			}
		}
	}
	for t := range img.Topics() {
		if len(topicLossProblems(img, t)) > 0 {
			names[t.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// TopicProblems describes what keeps clients from reading or writing a topic, in the words of the cluster status: its
// offline partitions, full disks of its leaders, damaged replicas and unacknowledged losses.
func (v *View) TopicProblems(ctx context.Context, t *metadata.TopicInfo) (problems []httpapi.Problem) {
	n, ok := v.Known()
	if !ok {
		return nil
	}
	s := v.builder(n, n.Quorum())
	s.full = n.DiskStats().Full
	s.memoryExhausted = v.source.MemoryExhausted()
	a := s.availability()

	leaders := map[int32]bool{}
	for _, p := range t.Partitions {
		leaders[a.leader(p)] = true
	}
	switch isOffline := leaders[-1]; {
	case isOffline && a.noController:
		problems = append(problems, httpapi.Problemf(httpapi.ProblemNoController, noController))
	case isOffline:
		problems = v.offlineProblems(ctx, n, t.Name)
	}
	for _, b := range s.img.Brokers() {
		if leaders[b.ID] && s.isFull(b) {
			problems = append(problems, s.fullProblem(b.ID))
		}
	}

	results := damagedReplicas(ctx, n)
	for i, b := range results {
		results[i].Result = slices.DeleteFunc(b.Result, func(d scrub.Damage) bool { return topicOf(d) != t.Name })
	}
	return slices.Concat(problems, damageProblems(a, results), topicLossProblems(s.img, t))
}

func topicLossProblems(img *metadata.Image, t *metadata.TopicInfo) []httpapi.Problem {
	return lossProblems(img, slices.Values([]*metadata.TopicInfo{t}))
}

func damagedReplicas(ctx context.Context, n *cluster.Node) []cluster.BrokerResult[[]scrub.Damage] {
	ctx, cancel := context.WithTimeout(ctx, damageQueryTimeout)
	defer cancel()
	return n.DamagedReplicas(ctx)
}

func topicOf(d scrub.Damage) string {
	tp, _ := storage.ParsePartitionDir(d.Partition)
	return tp.Topic
}
