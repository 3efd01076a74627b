package cluster

import (
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestSetup_three_brokers_with_one_file_write_each_record_once(t *testing.T) {
	t.Parallel()
	file := testkit.TempFile(t, "kafka.yaml", `
schemas: [{subject: n, schema: {type: int}}]
topics: [{name: numbers, partitions: 3, valueSchema: n, records: [{value: 1}, {value: 2}, {value: 3}]}]`)
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--setup", file, "--registry=on"}})
	admin := kadm.NewClient(testkit.ClientOf(t, c.Addrs()))
	check := func() error {
		ends, err := admin.ListEndOffsets(t.Context(), "numbers")
		if got := testkit.ByPartition(ends); !maps.Equal(got, map[int32]int64{0: 1, 1: 1, 2: 1}) {
			return errors.Join(err, fmt.Errorf("end offsets %v", got))
		}
		return nil
	}
	testkit.Check(t, check())
	for _, b := range c.Nodes {
		b.Kill()
	}
	proc.StartTogether(t, c.Nodes...)
	testkit.Eventually(t, time.Minute, check)
}
