package clusterlink

import (
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// A mirror has the topic ID of its original. So if a source's topic has the ID of a local topic that isn't a mirror,
// the source has got that topic from this cluster, or this cluster has taken it over. Either way, writes belong here.

// reasonSameTopic is the reason why such a topic is not mirrored. rejectShadowingTopic compares stored reasons with it.
const reasonSameTopic = "the source's topic has the same ID as the local one, so one is a copy of the other. Exclude " +
	"the topic from the link"

// isOwnTopic reports whether a source's topic is a copy of a writable local topic, or the original of one.
func isOwnTopic(img *metadata.Image, link, name string, t sourceTopic) bool {
	local := img.Topic(name)
	state, owner := img.MirrorState(name)
	return local != nil && local.ID == t.id && owner != link && !state.IsMirror()
}

// checkCycle returns an error if a link would forward writes back to where they came from, or would select nothing but
// this cluster's own topics.
func checkCycle(img *metadata.Image, l metadata.Link, m sourceMetadata) error {
	selected, _ := newSelection(l) // the patterns have been validated
	var own []string
	others := false
	for _, name := range mapkeys.Sorted(m.topics) {
		switch t := m.topics[name]; {
		case t.internal || !selected.has(name):
		case isOwnTopic(img, l.Name, name, t):
			own = append(own, name)
		default:
			others = true
		}
	}
	if len(own) == 0 {
		return nil
	}
	if l.Forward || !others {
		return &cycleError{topics: own}
	}
	return nil
}

type cycleError struct{ topics []string }

func (e *cycleError) Error() string {
	return fmt.Sprintf("the link would form a cycle, because the source's topics have the same IDs as local ones (%s). "+
		"Exclude these topics. To reverse the direction, promote them at the source first, and then delete them here",
		summary(e.topics, ", "))
}
