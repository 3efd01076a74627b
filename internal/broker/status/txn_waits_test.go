package status

import (
	"regexp"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestDescribeTxnWaits_says_what_ends_the_first_waits_and_counts_the_others(t *testing.T) {
	warnings := describeTxnWaits([]replica.TxnWait{
		{Topic: "t", Partition: 1, FirstOffset: 7, RemainingMillis: 41_700},
		{Topic: "u", AwaitsUpgrade: true},
		{Topic: "v"}, {Topic: "w"}, {Topic: "x"},
	})

	expect.RequireEqual(t, "number of warnings", len(warnings), txnWaitsShown+1)
	for i, want := range []string{"t-1 wait at offset 7 .* aborted in 42s.* --topic t --partition 1 --start-offset 7$",
		"upgrade all brokers", "aborted in 1s", "2 other transactions"} {
		if !regexp.MustCompile(want).MatchString(warnings[i]) {
			t.Errorf("warning %d: got %q, want a match of %q", i, warnings[i], want)
		}
	}
}
