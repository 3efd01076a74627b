package groupcoord

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestRebalanceHistory_evicts_the_groups_that_have_been_quiet_longest(t *testing.T) {
	var all rebalanceHistory
	shard := all.forNewShard()
	for n := range int64(2 * maxHistoryBytes / historyOverhead) {
		shard.add(fmt.Sprint("group-", n), modern.Cause{Member: "m"}, n)
		shard.add("busy", modern.Cause{}, n)
	}
	if all.bytes > maxHistoryBytes || len(all.byGroup) > maxHistoryBytes/historyOverhead {
		t.Errorf("%d groups take %d bytes, want at most %d", len(all.byGroup), all.bytes, maxHistoryBytes)
	}
	expect.Equal(t, "rebalances of the first group", shard.of("group-0"), nil)
	expect.Equal(t, "rebalances of the busy group", len(shard.of("busy")), keptRebalances)
	expect.Equal(t, "rebalances after the shard was loaded again", all.forNewShard().of("busy"), nil)
}

func TestRebalanceHistory_keeps_no_reason_to_join_because_it_can_name_a_topic(t *testing.T) {
	shard := new(rebalanceHistory).forNewShard()
	shard.add("g", modern.Cause{Reason: modern.MemberJoined, Member: "m", ClientReason: "metadata of secret changed"}, 1)
	shard.add("g", modern.Cause{Reason: modern.MembersLeft, Member: "m", ClientReason: "poll timeout"}, 2)
	expect.Equal(t, "rebalances", shard.of("g"), []groups.Rebalance{
		{TimeMillis: 1, Reason: modern.MemberJoined, Member: "m"},
		{TimeMillis: 2, Reason: modern.MembersLeft, Member: "m", LeaveReason: "poll timeout"},
	})
}
