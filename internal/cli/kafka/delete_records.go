package kafka

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

func deleteRecordsTool() tool {
	return tool{"This tool helps to delete records of the given partitions down to the specified offset.",
		slices.Concat(connection, []option{{"offset-json-file", "<FILE>",
			`JSON file with the offsets, such as {"partitions": [{"topic": "orders", "partition": 0, "offset": 5}]}. -1 means ` +
				"the high watermark."}}),
		(*call).deleteRecords}
}

// deletions is the content of --offset-json-file. Records before the given offsets are deleted.
type deletions struct {
	Version    int `json:"version"`
	Partitions []struct {
		Topic     *string `json:"topic"`
		Partition *int32  `json:"partition"`
		Offset    *int64  `json:"offset"`
	} `json:"partitions"`
}

func (c *call) deleteRecords() error {
	if err := c.need("offset-json-file"); err != nil {
		return err
	}
	name := c.text("offset-json-file")
	given := deletions{Version: 1}
	if err := c.readPlan("offset-json-file", &given); err != nil {
		return err
	}
	if given.Version != 1 {
		return fmt.Errorf("%s: Not supported version field value %d", name, given.Version)
	}
	if given.Partitions == nil {
		return fmt.Errorf("%s: Missing partitions field", name)
	}

	offsets := kadm.Offsets{}
	for _, p := range given.Partitions {
		if p.Topic == nil || p.Partition == nil || p.Offset == nil {
			return fmt.Errorf("%s: each entry of \"partitions\" needs the fields topic, partition and offset", name)
		}
		if _, repeated := offsets.Lookup(*p.Topic, *p.Partition); repeated {
			return fmt.Errorf("Offset json file contains duplicate topic partitions: %s-%d", *p.Topic, *p.Partition)
		}
		offsets.AddOffset(*p.Topic, *p.Partition, *p.Offset, -1)
	}
	if err := c.connectAdmin(); err != nil {
		return err
	}
	c.printf("Executing records delete operation\n")
	results, err := c.admin.DeleteRecords(c.ctx, offsets)
	if err != nil {
		return err
	}
	c.printf("Records delete operation completed:\n")
	for _, a := range results.Sorted() {
		if a.Err != nil {
			c.printf("partition: %s-%d\terror: %s\n", a.Topic, a.Partition, formatException(a.Err))
		} else {
			c.printf("partition: %s-%d\tlow_watermark: %d\n", a.Topic, a.Partition, a.LowWatermark)
		}
	}
	return nil
}
