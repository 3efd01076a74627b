package streams

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// A static member that rejoins reports the state that it had before. The group's size limit counts that only once.
func TestHeartbeat_counts_a_replaced_member_once(t *testing.T) {
	d := newDriver(t)
	var offsets []string
	for p := range 1000 {
		offsets = append(offsets, fmt.Sprintf("0_%d:1", p))
	}
	state := " offsets=" + strings.Join(offsets, ",")
	for _, command := range []string{"topic t 2", "topology 0", "sub 0 reads=t",
		"setting streams.initial.rebalance.delay.ms=0", "beat a instance=i process=p", "beat a epoch=2 instance=i" + state,
		"beat a epoch=-2 instance=i"} {
		d.run(command)
	}
	d.Take()

	d.run("beat b instance=i process=p" + state)
	expect.Equal(t, "response to the member that rejoins", d.Take(), []string{"b: epoch=2 active 0[0 1] standby"})
}
