package quorum

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestAPersistentOfflineCauseIsLoggedOnce(t *testing.T) {
	var w offlineWatch
	logged := ""
	for _, cause := range "abbbbcbb" {
		for _, due := range w.update([]metadata.OfflineCause{{Cause: string(cause)}}) {
			logged += due.Cause
		}
	}
	expect.Equal(t, "logged causes of the sequence abbbbcbb", logged, "bb")
}
