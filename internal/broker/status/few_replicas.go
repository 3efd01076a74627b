package status

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// addSpreadWarning names kbroker cluster spread if that would add replicas. s.Nodes must have their cordons.
func (m statusBuilder) addSpreadWarning(s *httpapi.ClusterStatus) {
	var open []int32
	for _, n := range s.Nodes {
		if !n.ControllerOnly && n.State == httpapi.NodeActive && !n.Cordoned {
			open = append(open, n.ID)
		}
	}
	wanted := metadata.DefaultReplicas(m.img, m.static)
	canGrow := func(p *metadata.PartitionInfo) bool {
		lacksReplica := func(id int32) bool { return !slices.Contains(p.Replicas, id) }
		return len(p.Replicas) < wanted && slices.ContainsFunc(open, lacksReplica)
	}

	var topics []string
	for _, name := range m.img.TopicNames() {
		// The controller adds the replicas of internal topics itself.
		if !metadata.IsInternalTopic(name) && slices.ContainsFunc(m.img.Topic(name).Partitions, canGrow) {
			topics = append(topics, name)
		}
	}
	if len(topics) == 0 {
		return
	}
	subject := "topic " + topics[0] + " has"
	if len(topics) > 1 {
		subject = fmt.Sprintf("%d topics, such as %s, have", len(topics), topics[0])
	}
	s.Warnings = append(s.Warnings, fmt.Sprintf("%s fewer than the %s of a new topic; to add them, run kbroker "+
		"cluster spread", subject, text.Counted(wanted, "replica")))
}
