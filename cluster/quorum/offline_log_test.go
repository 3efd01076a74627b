package quorum

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
)

func TestALastingOfflineCauseIsLoggedOnce(t *testing.T) {
	var w offlineWatch
	logged := ""
	for _, cause := range "abbbbcbb" {
		for _, due := range w.update([]metadata.OfflineCause{{Cause: string(cause)}}) {
			logged += due.Cause
		}
	}
	if logged != "bb" {
		t.Errorf("logged %q", logged)
	}
}
