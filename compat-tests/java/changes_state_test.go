package java

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// facts describes a cluster, one line for each thing that a tool can change.
type facts []string

func (all *facts) add(format string, args ...any) { *all = append(*all, fmt.Sprintf(format, args...)) }

// state returns the sorted facts. They are equal for clusters that have had the same changes.
func (f *fixture) state(ctx context.Context) ([]string, error) {
	if err := f.awaitMetadata(ctx); err != nil {
		return nil, err
	}
	var all facts
	for _, add := range []func(context.Context, *facts) error{f.topicFacts, f.groupFacts, f.configFacts, f.aclFacts,
		f.quotaFacts, f.userFacts, f.tokenFacts, f.transactionFacts, f.clusterFacts} {
		if err := add(ctx, &all); err != nil {
			return nil, err
		}
	}
	slices.Sort(all)
	return all, nil
}

// awaitMetadata waits until no partition is moving to a running broker, all running brokers have the same metadata, and
// the voters have followed it.
func (f *fixture) awaitMetadata(ctx context.Context) error {
	if f.brokers.Len() == 1 {
		return nil
	}
	return testkit.Retry(ctx, time.Minute, func() error {
		moves, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, f.client)
		if err != nil {
			return err
		}
		for _, t := range moves.Topics {
			for _, p := range t.Partitions {
				if !slices.Contains(p.AddingReplicas, 3) {
					return fmt.Errorf("%s-%d is moving", t.Topic, p.Partition)
				}
			}
		}
		var indexes []uint64
		for id := 1; id <= f.brokers.Len(); id++ {
			if b := f.brokers.Broker(id); b != nil {
				indexes = append(indexes, b.ControlledBrokers()[0].Node().Image().Index)
			}
		}
		if len(slices.Compact(indexes)) > 1 {
			return errors.New("the brokers have different metadata")
		}
		return f.checkVotersSettled(ctx)
	})
}

// checkVotersSettled returns an error while the controller has yet to change the voters. After a tool has removed one
// of three nodes, the controller drops that voter, and then another one to make their number odd.
func (f *fixture) checkVotersSettled(ctx context.Context) error {
	img := f.image()
	var registered []int32
	pinned := 0 // a tool that removes a voter pins the others, even if their number is even
	for _, b := range img.Brokers() {
		registered = append(registered, b.ID)
		if img.VoterPin(b.ID) == metadata.VoterAdded {
			pinned++
		}
	}
	voters, err := f.voters(ctx)
	if err != nil {
		return err
	}
	if wanted := max(pinned, quorum.WantedVotersOf(img, registered)); len(voters) != wanted {
		return fmt.Errorf("the quorum has %d voters, and is to have %d", len(voters), wanted)
	}
	return nil
}

// image returns the metadata of broker 1, which always runs.
func (f *fixture) image() *metadata.Image {
	return f.brokers.Broker(1).ControlledBrokers()[0].Node().Image()
}

func (f *fixture) topicFacts(ctx context.Context, all *facts) error {
	topics, err := f.brokers.Control().ListTopics(ctx, control.TopicFilter{})
	if err != nil {
		return err
	}
	for _, t := range topics {
		for name, value := range t.Config {
			all.add("topic %s: %s=%s", t.Name, name, value)
		}
		for _, p := range t.Partitions {
			all.add("partition %s-%d: leader %d of %v", t.Name, p.Partition, p.Leader, p.Replicas)
		}
		if f.brokers.Len() > 1 {
			continue // these clusters have no records
		}
		records, err := f.brokers.Control().Records(ctx, control.RecordFilter{Topic: t.Name})
		if err != nil {
			return err
		}
		for _, r := range records {
			value := formatData(r.Value)
			if f.randomValues {
				value = fmt.Sprint(len(r.Value), " bytes")
			}
			all.add("record %s-%d@%d: %s %s %q", t.Name, r.Partition, r.Offset, formatData(r.Key), value, r.Headers)
		}
	}
	return nil
}

func formatData(d control.Data) string {
	if d == nil {
		return "null"
	}
	return fmt.Sprintf("%q", []byte(d))
}

// generatedGroup matches the names that the consumers make up if they aren't given a group.
var generatedGroup = regexp.MustCompile(`^(console|perf)-consumer-\d+$`)

func (f *fixture) groupFacts(ctx context.Context, all *facts) error {
	groups, err := f.brokers.Control().ListGroups(ctx, rest.Nothing{})
	for _, g := range groups {
		for _, p := range g.Partitions {
			if p.Committed >= 0 && !generatedGroup.MatchString(g.ID) {
				all.add("offset of %q in %s-%d: %d", g.ID, p.Topic, p.Partition, p.Committed)
			}
		}
	}
	return err
}

// configFacts adds the dynamic configs of brokers, groups and client metrics subscriptions.
func (f *fixture) configFacts(ctx context.Context, all *facts) error {
	list := kmsg.NewPtrListConfigResourcesRequest()
	list.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeClientMetrics), int8(kmsg.ConfigResourceTypeGroupConfig)}
	listed, err := list.RequestWith(ctx, f.client)
	if err != nil {
		return err
	}
	request := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range []string{"", "1", "2"}[:min(f.brokers.Len(), 2)+1] {
		request.Resources = append(request.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: name})
	}
	for _, r := range listed.ConfigResources {
		request.Resources = append(request.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceType(r.Type), ResourceName: r.Name})
	}
	described, err := request.RequestWith(ctx, f.client)
	if err != nil {
		return err
	}
	for _, r := range described.Resources {
		for _, c := range r.Configs {
			isDynamic := c.Source != kmsg.ConfigSourceDefaultConfig && c.Source != kmsg.ConfigSourceStaticBrokerConfig
			if isDynamic && c.Value != nil {
				all.add("%s %q: %s=%s", r.ResourceType, r.ResourceName, c.Name, *c.Value)
			}
		}
	}
	return nil
}

func (f *fixture) aclFacts(ctx context.Context, all *facts) error {
	request := kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeAny, Operation: kmsg.ACLOperationAny,
		ResourcePatternType: kmsg.ACLResourcePatternTypeAny, PermissionType: kmsg.ACLPermissionTypeAny}
	response, err := request.RequestWith(ctx, f.client)
	if err != nil {
		return err
	}
	for _, r := range response.Resources {
		for _, a := range r.ACLs {
			all.add("ACL on %s %s '%s': %s %s to '%s' at '%s'", r.ResourcePatternType, r.ResourceType, r.ResourceName,
				a.PermissionType, a.Operation, a.Principal, a.Host)
		}
	}
	return kerr.ErrorForCode(response.ErrorCode)
}

func (f *fixture) quotaFacts(ctx context.Context, all *facts) error {
	quotas, err := f.admin.DescribeClientQuotas(ctx, false, nil)
	for _, q := range quotas {
		var entity []string
		for _, part := range q.Entity {
			entity = append(entity, part.String())
		}
		slices.Sort(entity)
		for _, v := range q.Values {
			all.add("quota of %q: %s=%v", entity, v.Key, v.Value)
		}
	}
	return err
}

// userFacts adds the SCRAM credentials. Where clients authenticate, it finds out which of two passwords each has.
func (f *fixture) userFacts(ctx context.Context, all *facts) error {
	users, err := f.admin.DescribeUserSCRAMs(ctx)
	for _, u := range users {
		for _, c := range u.CredInfos {
			all.add("user %q: %s with %d iterations", u.User, c.Mechanism, c.Iterations)
			for _, password := range []string{"old", "new"} {
				if f.sasl && u.User != "admin" && f.canLogIn(ctx, scram.Auth{User: u.User, Pass: password}, c.Mechanism) {
					all.add("user %q: %s with the %s password", u.User, c.Mechanism, password)
				}
			}
		}
	}
	return err
}

func (f *fixture) canLogIn(ctx context.Context, auth scram.Auth, m kadm.ScramMechanism) bool {
	mechanism := auth.AsSha256Mechanism()
	if m == kadm.ScramSha512 {
		mechanism = auth.AsSha512Mechanism()
	}
	client := testkit.Must(kgo.NewClient(kgo.SeedBrokers(f.brokers.Addr(1)), kgo.SASL(mechanism)))
	defer client.Close()
	return client.Ping(ctx) == nil
}

func (f *fixture) tokenFacts(ctx context.Context, all *facts) error {
	if !f.sasl {
		return nil
	}
	tokens, err := f.admin.DescribeDelegationTokens(ctx)
	for _, t := range tokens {
		all.add("token of %q, renewed by %q: expires in %s, at most in %s", t.Owner, t.Renewers,
			time.Until(t.ExpiryTimestamp).Round(time.Hour), time.Until(t.MaxTimestamp).Round(time.Hour))
	}
	return err
}

// transactionFacts adds the partitions that have an open transaction.
func (f *fixture) transactionFacts(ctx context.Context, all *facts) error {
	if f.brokers.Len() > 1 {
		return nil
	}
	// Requests with the authorized operations bypass the client's cache of the topics.
	topics, err := f.admin.ListTopics(kadm.WithAuthorizedOps(ctx))
	if err != nil || len(topics) == 0 {
		return err
	}
	request := kmsg.NewPtrDescribeProducersRequest()
	for _, t := range topics {
		request.Topics = append(request.Topics,
			kmsg.DescribeProducersRequestTopic{Topic: t.Topic, Partitions: t.Partitions.Numbers()})
	}
	response, err := request.RequestWith(ctx, f.client.Broker(1))
	if err != nil {
		return err
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			for _, producer := range p.ActiveProducers {
				if producer.CurrentTxnStartOffset >= 0 {
					all.add("open transaction at %s-%d@%d", t.Topic, p.Partition, producer.CurrentTxnStartOffset)
				}
			}
		}
	}
	return nil
}

// clusterFacts adds the feature levels, the registered brokers and the voters.
func (f *fixture) clusterFacts(ctx context.Context, all *facts) error {
	versions, err := (&kmsg.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1"}).RequestWith(ctx,
		f.client)
	if err != nil {
		return err
	}
	for _, feature := range versions.FinalizedFeatures {
		all.add("feature %s: %d", feature.Name, feature.MaxVersionLevel)
	}
	if f.brokers.Len() == 1 {
		return nil
	}

	cluster, err := (&kmsg.DescribeClusterRequest{EndpointType: 1, IncludeFencedBrokers: true}).RequestWith(ctx, f.client)
	if err != nil {
		return err
	}
	for _, b := range cluster.Brokers {
		all.add("broker %d, with the voter pin %v", b.NodeID, f.image().VoterPin(b.NodeID))
	}
	voters, err := f.voters(ctx)
	for _, v := range voters {
		if len(voters) == 1 && f.brokers.Broker(int(v.ReplicaID)) != nil {
			all.add("the only voter is a running broker") // the one that won the last election
			continue
		}
		all.add("voter %d", v.ReplicaID)
	}
	return err
}

func (f *fixture) voters(ctx context.Context) ([]kmsg.DescribeQuorumResponseTopicPartitionReplicaState, error) {
	request := kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata",
		Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}}
	response, err := request.RequestWith(ctx, f.client.Broker(1))
	if err != nil {
		return nil, err
	}
	if len(response.Topics) != 1 {
		return nil, fmt.Errorf("describing the quorum: %w", kerr.ErrorForCode(response.ErrorCode))
	}
	return response.Topics[0].Partitions[0].CurrentVoters, nil
}
