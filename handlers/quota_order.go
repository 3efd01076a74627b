package handlers

import (
	"cmp"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// quotaOrder has the entity types and the quotas in the order of Kafka's responses. The protocol specifies none, but
// clients' tests depend on it (rule QUOTA-15 in kafka-rules.md).
var quotaOrder = []string{
	metadata.QuotaClientID, metadata.QuotaUser, metadata.QuotaIP,
	metadata.ConsumerByteRate, metadata.ControllerMutationRate, metadata.RequestPercentage, metadata.ProducerByteRate,
}

// compareQuotaNames compares two entity types, or two quotas. Names that quotaOrder doesn't have come first.
func compareQuotaNames(a, b string) int {
	return cmp.Or(cmp.Compare(slices.Index(quotaOrder, a), slices.Index(quotaOrder, b)), cmp.Compare(a, b))
}
