package status

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// brokersShown is how many brokers a warning names.
const brokersShown = 10

// addSlowDisks warns of the brokers whose disks can't keep up with their syncs.
func (m statusBuilder) addSlowDisks(s *httpapi.ClusterStatus) {
	if len(m.slowDisks) == 0 {
		return
	}
	s.Warnings = append(s.Warnings, fmt.Sprintf("a disk is too slow on %s: syncs have waited more than %s for their "+
		"turn throughout %s, which delays producers; use a disk with more IOPS, write to fewer partitions, or raise the "+
		"producers' linger.ms", nameBrokers(m.slowDisks), replica.LateSyncWait, replica.LastingSyncBacklog))
}

// nameBrokers returns "broker 1" or "brokers 1, 3".
func nameBrokers(ids []int32) string {
	var names []string
	for _, id := range slices.Sorted(slices.Values(ids)) {
		names = append(names, strconv.Itoa(int(id)))
	}
	if len(names) == 1 {
		return "broker " + names[0]
	}
	return "brokers " + text.Some(names, brokersShown)
}
