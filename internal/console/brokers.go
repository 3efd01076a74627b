package console

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type diskRow struct {
	Broker int32  `json:"broker"`
	Path   string `json:"path"`
	// Bytes is the size of the logs. Total and Free are the disk's capacity and free space in bytes, or -1 if they are
	// unknown.
	Bytes      int64  `json:"bytes"`
	Total      int64  `json:"total"`
	Free       int64  `json:"free"`
	Partitions int    `json:"partitions"`
	Problem    string `json:"problem,omitempty"`
}

// listDisks lists the data directories of all brokers.
func (c *call) listDisks() (any, error) {
	if err := c.authorizeCluster(kmsg.ACLOperationDescribe); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(c.ctx, statsTimeout)
	defer cancel()
	var mu sync.Mutex
	rows := []diskRow{}
	problems := onEach(c.activeBrokers(), func(node int32, _ struct{}) error {
		resp, err := sendRequest[*kmsg.DescribeLogDirsResponse](ctx, c.kafka, node, 4, kmsg.NewPtrDescribeLogDirsRequest())
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, dir := range resp.Dirs {
			row := diskRow{Broker: node, Path: dir.Dir, Total: dir.TotalBytes, Free: dir.UsableBytes}
			if dir.ErrorCode != 0 {
				row.Problem = errorMeaning(dir.ErrorCode)
			}
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					row.Bytes, row.Partitions = row.Bytes+p.Size, row.Partitions+1
				}
			}
			rows = append(rows, row)
		}
		return nil
	})
	slices.SortStableFunc(rows, func(a, b diskRow) int { return cmp.Compare(a.Broker, b.Broker) })
	return list[diskRow]{Rows: rows, Total: len(rows), Problems: problems}, nil
}
