package kafka_test

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestDeleteRecords_rejects_a_file_of_another_format(t *testing.T) {
	b := startWithOrders(t)
	withFile := func(content string) clientRun {
		return runClient(t, b, "", "kafka-delete-records --offset-json-file", testkit.TempFile(t, "offsets.json", content))
	}
	const entries = `[{"topic": "orders", "partition": 0, "offset": 2}]`
	withFile(`{"topics": `+entries+`}`).failsWith(t, "Missing partitions field")
	withFile(`{"version": 2, "partitions": `+entries+`}`).failsWith(t, "Not supported version")
	withFile(`{"partitions": []}`).succeeds(t)
	expect.Equal(t, "log start offset", b.Topics(t)[0].Partitions[0].StartOffset, 0)

	withFile(`{"partitions": ` + entries + `}`).succeeds(t)
	expect.Equal(t, "log start offset after a valid file", b.Topics(t)[0].Partitions[0].StartOffset, 2)
}
