package coord

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestIsFatal_unless_a_code_is_known_to_be_harmless(t *testing.T) {
	const unassigned = 30_000
	for code, want := range map[int16]bool{
		0: false, kerr.NotCoordinator.Code: false, kerr.ConcurrentTransactions.Code: false,
		kerr.UnknownServerError.Code: true, kerr.ProducerFenced.Code: true, unassigned: true,
	} {
		expect.Equal(t, fmt.Sprint("whether code ", code, " is fatal"), isFatal(code), want)
	}
}
