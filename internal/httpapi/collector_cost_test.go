package httpapi

import (
	"fmt"
	"io"
	"testing"

	"github.com/kbroker/kbroker/internal/httpapi/prom"
)

func TestMetrics_a_committed_offset_needs_no_allocation(t *testing.T) {
	all := make([]Group, 100)
	for i := range all {
		all[i].ID = fmt.Sprint("group-", i)
		all[i].AddTopic("t", 50)
	}
	allocations := testing.AllocsPerRun(2, func() {
		page := &prom.Page{}
		newStateCollector(Deps{}).collectGroups(metricWriter{page}, all, nil)
		page.Write(io.Discard)
	})
	if allocations > 1000 {
		t.Errorf("%v allocations for 5000 offsets", allocations)
	}
}
