package consumer

import (
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

type someTopics struct{ modern.Topics }

func (someTopics) TopicNames() []string  { return []string{"a", "b"} }
func (someTopics) TopicsVersion() uint64 { return 1 }

// An invalid expression of other members doesn't fail any heartbeat.
func TestMatch_NGRP_19_fails_only_for_the_requested_expression(t *testing.T) {
	for name, requested := range map[string]*string{"no requested expression": nil, "a valid one": new("a.*")} {
		m, err := Match([]string{"(", "a.*"}, requested, someTopics{}, nil, 5)
		expect.RequireNoError(t, "Match with "+name, err)
		if m["a.*"] == nil || m["("] == nil {
			t.Fatalf("matches with %s: got %v, want an entry for each expression", name, m)
		}
		expect.Equal(t, "topics of the valid expression with "+name, m["a.*"].Topics, []string{"a"})
		expect.Equal(t, "topics of the invalid expression with "+name, m["("].Topics, nil, cmpopts.EquateEmpty())
	}

	if _, err := Match([]string{"(", "a.*"}, new("("), someTopics{}, nil, 5); err == nil {
		t.Error("Match with an invalid requested expression: got no error, want one")
	}
}
