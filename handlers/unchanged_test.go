package handlers

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A request that changes nothing gets a response, but writes neither a metadata record nor a log message, because some
// clients send such a request every second.
func TestAdmin_a_request_that_changes_nothing_writes_no_record_and_no_log_message(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	var log bytes.Buffer
	b.h.Log = slog.New(slog.NewTextHandler(&log, nil))
	alter := func(resourceType int8, name, key string, op kmsg.IncrementalAlterConfigOp, value string) kmsg.Request {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Op, c.Value = key, op, &value
		if op == kmsg.IncrementalAlterConfigOpDelete {
			c.Value = nil
		}
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceType(resourceType),
			ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{c}}}
		return req
	}
	replace := kmsg.NewPtrAlterConfigsRequest()
	replace.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: text("5000")}}}}
	reassign := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	reassign.TimeoutMillis = 5000
	reassign.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "t",
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1}}}}}
	features := kmsg.NewPtrUpdateFeaturesRequest()
	features.TimeoutMillis = 5000
	features.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "group.version", MaxVersionLevel: 1,
		UpgradeType: 1}}
	for _, c := range []struct {
		what    string
		version int16
		req     kmsg.Request
	}{
		{"a topic's setting", 1, alter(metadata.ResourceTopic, "t", "max.message.bytes", kmsg.IncrementalAlterConfigOpSet,
			"5000")},
		{"a setting that is its default", 1,
			alter(metadata.ResourceTopic, "t", "segment.ms", kmsg.IncrementalAlterConfigOpDelete, "")},
		{"a part of a list", 1, alter(metadata.ResourceTopic, "t", "cleanup.policy", kmsg.IncrementalAlterConfigOpAppend,
			"compact")},
		{"the brokers' setting", 1, alter(metadata.ResourceBroker, "", "log.retention.ms", kmsg.IncrementalAlterConfigOpSet,
			"5000")},
		{"min.insync.replicas of the brokers", 1,
			alter(metadata.ResourceBroker, "", "min.insync.replicas", kmsg.IncrementalAlterConfigOpSet, "1")},
		{"a group's setting", 1, alter(metadata.ResourceGroup, "g", "consumer.session.timeout.ms",
			kmsg.IncrementalAlterConfigOpSet, "50000")},
		{"a log level", 1, alter(metadata.ResourceBrokerLogger, "1", "storage", kmsg.IncrementalAlterConfigOpSet, "DEBUG")},
		{"all settings of a topic", 1, replace},
		{"where a partition is", 0, reassign},
		{"a feature", 1, features},
	} {
		response := func() []byte { return ask[kmsg.Response](b, c.version, c.req).AppendTo(nil) }
		first := response()
		index := b.node.Image().Index
		log.Reset()

		expect.Equal(t, c.what+": response to the repeated request", response(), first)
		expect.Equal(t, c.what+": metadata index after the repeated request", b.node.Image().Index, index)
		expect.Equal(t, c.what+": log of the repeated request", log.String(), "")
	}
}
