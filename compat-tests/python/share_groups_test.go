package python

import (
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

// TestShareGroups runs share_groups.py: librdkafka keeps its share session while its group is rewound.
func TestShareGroups_SHARE_22(t *testing.T) {
	python := proc.Python(t)
	b := proc.Start(t, "--topic", "jobs:1")
	t.Log(proc.Run(t, python, "share_groups.py", b.Addr, "http://"+b.HTTP+"/v1"))
}
