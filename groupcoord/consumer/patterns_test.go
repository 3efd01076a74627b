package consumer

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/groupcoord/modern"
)

type someTopics struct{ modern.Topics }

func (someTopics) TopicNames() []string  { return []string{"a", "b"} }
func (someTopics) TopicsVersion() uint64 { return 1 }

// An invalid expression of other members doesn't fail any heartbeat.
func TestMatch_NGRP_19_fails_only_for_the_requested_expression(t *testing.T) {
	for _, asked := range []*string{nil, new("a.*")} {
		m, err := Match([]string{"(", "a.*"}, asked, someTopics{}, nil, 5)
		if err != nil || !slices.Equal(m["a.*"].Topics, []string{"a"}) || m["("] == nil || len(m["("].Topics) > 0 {
			t.Errorf("%v, %v", m, err)
		}
	}
	if _, err := Match([]string{"(", "a.*"}, new("("), someTopics{}, nil, 5); err == nil {
		t.Error("the client isn't told that its expression can't be read")
	}
}
