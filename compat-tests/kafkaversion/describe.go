// Package kafkaversion compares kbroker under --kafka-version with the releases of Apache Kafka. testdata has what each
// release reports about itself, as recorded by record.sh.
package kafkaversion

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describedTopic is the topic that Describe creates to read the defaults of topic settings.
const describedTopic = "described"

// Describe returns the request versions, feature levels and defaults of a single broker, one fact per line, in the
// format that the command record documents.
func Describe(ctx context.Context, client *kgo.Client) ([]string, error) {
	if err := createTopic(ctx, client); err != nil {
		return nil, err
	}
	facts, err := describeVersions(ctx, client)
	if err != nil {
		return nil, err
	}
	cluster, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	if len(cluster.Brokers) == 0 {
		return nil, errors.New("the cluster has no broker yet")
	}
	broker, err := describeDefaults(ctx, client, kmsg.ConfigResourceTypeBroker,
		strconv.Itoa(int(cluster.Brokers[0].NodeID)))
	if err != nil {
		return nil, err
	}
	topic, err := describeDefaults(ctx, client, kmsg.ConfigResourceTypeTopic, describedTopic)
	return slices.Concat(facts, broker, topic), err
}

func createTopic(ctx context.Context, client *kgo.Client) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: describedTopic, NumPartitions: 1, ReplicationFactor: 1}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil || resp.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func describeVersions(ctx context.Context, client *kgo.Client) (facts []string, err error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "kafkaversion", "1"
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(resp.ApiKeys, func(a, b kmsg.ApiVersionsResponseApiKey) int { return cmp.Compare(a.ApiKey, b.ApiKey) })
	for _, k := range resp.ApiKeys {
		facts = append(facts, fmt.Sprintf("api %d %d %d %s", k.ApiKey, k.MinVersion, k.MaxVersion, kmsg.NameForKey(k.ApiKey)))
	}
	finalized := map[string]int16{}
	for _, f := range resp.FinalizedFeatures {
		finalized[f.Name] = f.MaxVersionLevel
	}
	var features []string
	for _, f := range resp.SupportedFeatures {
		features = append(features, fmt.Sprintf("feature %s %d %d %d", f.Name, f.MinVersion, f.MaxVersion, finalized[f.Name]))
	}
	slices.Sort(features)
	return append(facts, features...), kerr.ErrorForCode(resp.ErrorCode)
}

// describeDefaults lists the settings of a resource. Those that the broker was started with have no value, since it
// isn't the default.
func describeDefaults(ctx context.Context, client *kgo.Client, kind kmsg.ConfigResourceType, name string) (
	facts []string, err error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	for _, c := range resp.Resources[0].Configs {
		fact := strings.ToLower(kind.String()) + " " + c.Name
		if c.Source == kmsg.ConfigSourceDefaultConfig && c.Value != nil {
			fact += " " + strconv.Quote(*c.Value)
		}
		facts = append(facts, fact)
	}
	slices.Sort(facts)
	return facts, kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}
