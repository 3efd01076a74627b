package kafka_test

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestProperties_a_blank_one_sets_nothing(t *testing.T) {
	b := startWithOrders(t)
	const produce = "kafka-console-producer --topic orders"
	runClient(t, b, "four\n", produce, "--command-property", "", "--reader-property", " ").succeeds(t)
	runClient(t, b, "five\n", produce, "--command-property", "acks").failsWith(t, "Invalid command line properties")
	expect.Equal(t, "end offset", b.Topics(t)[0].Partitions[0].EndOffset, 4)
}
