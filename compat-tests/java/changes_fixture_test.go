package java

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
)

// setting describes the cluster on which a tool runs.
type setting struct {
	// brokers is the number of brokers; 0 means one.
	brokers int
	// sasl makes clients authenticate. The user admin has the password secret.
	sasl bool
	// content fills the cluster.
	content []func(*fixture, context.Context) error
	// randomValues is set if only the sizes of record values can be compared.
	randomValues bool
}

// fixture is a running cluster with an authorizer.
type fixture struct {
	setting
	brokers *localcluster.Cluster
	clients []*kgo.Client
	client  *kgo.Client
	admin   *kadm.Client
	// vars has the values that differ between clusters, for the {names} in command lines.
	vars map[string]string
}

func startFixture(ctx context.Context, s setting) (*fixture, error) {
	spec := localcluster.Spec{Brokers: s.brokers, Logger: slog.New(slog.DiscardHandler), Settings: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":           "User:ANONYMOUS;User:admin", "auto.leader.rebalance.enable": "false",
		"delegation.token.secret.key": "key", "connection.failed.authentication.delay.ms": "0",
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}}
	if s.sasl {
		spec.Flags = map[string][]string{"user": {"admin:secret"}}
	}
	brokers, err := localcluster.Start(ctx, spec)
	if err != nil {
		return nil, err
	}

	f := &fixture{setting: s, brokers: brokers, vars: map[string]string{}}
	if f.client, err = f.newClient(); err != nil {
		return f, err
	}
	f.admin = kadm.NewClient(f.client)
	for _, add := range s.content {
		if err := add(f, ctx); err != nil {
			return f, fmt.Errorf("filling the cluster: %w", err)
		}
	}
	return f, nil
}

// newClient returns a client that is closed with the cluster.
func (f *fixture) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	opts = append(opts, kgo.SeedBrokers(f.brokers.Addr(1)), kgo.MetadataMinAge(10*time.Millisecond))
	if f.sasl {
		opts = append(opts, kgo.SASL(plain.Auth{User: "admin", Pass: "secret"}.AsMechanism()))
	}
	client, err := kgo.NewClient(opts...)
	if err == nil {
		f.clients = append(f.clients, client)
	}
	return client, err
}

func (f *fixture) close() error {
	for _, client := range f.clients {
		client.Close()
	}
	return f.brokers.Close()
}

// addTopics creates topics with four records in each partition, at 10:00 to 13:00 UTC on 1 March 2026.
func (f *fixture) addTopics(ctx context.Context) error {
	var topics []control.NewTopic
	for name, partitions := range map[string]int32{"orders": 2, "payments": 1, "app-store-changelog": 1,
		"app-key-repartition": 1, "other-store-changelog": 1} {
		t := control.NewTopic{Name: name, Partitions: partitions, Config: map[string]string{"retention.ms": "-1"}}
		for p := range partitions {
			for i := range 4 {
				t.Records = append(t.Records, control.NewRecord{Value: fmt.Appendf(nil, "v%d", i), Partition: &p,
					Timestamp: time.Date(2026, time.March, 1, 10+i, 0, 0, 0, time.UTC)})
			}
		}
		topics = append(topics, t)
	}
	created, err := f.brokers.Control().CreateTopics(ctx, topics)
	for _, t := range created {
		f.vars["id-of-"+t.Name] = t.ID
	}
	return err
}

// addGroups commits offsets. The group audit has none for orders-1, and the one for payments is beyond the end.
func (f *fixture) addGroups(ctx context.Context) error {
	type commit struct {
		topic     string
		partition int32
		at        int64
	}
	for group, commits := range map[string][]commit{
		"billing": {{"orders", 0, 1}, {"orders", 1, 1}, {"payments", 0, 1}},
		"app":     {{"orders", 0, 2}, {"orders", 1, 3}, {"payments", 0, 2}},
		"audit":   {{"orders", 0, 3}, {"payments", 0, 9}},
	} {
		offsets := kadm.Offsets{}
		for _, c := range commits {
			offsets.AddOffset(c.topic, c.partition, c.at, -1)
		}
		if err := f.admin.CommitAllOffsets(ctx, group, offsets); err != nil {
			return err
		}
	}
	return nil
}

// addACLs gives alice and bob ACLs on each type of resource.
func (f *fixture) addACLs(ctx context.Context) error {
	literal := func() *kadm.ACLBuilder { return kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral) }
	for _, acls := range []*kadm.ACLBuilder{
		literal().Topics("orders", "payments", "*").Operations(kadm.OpRead, kadm.OpWrite),
		literal().Groups("billing", "*").Operations(kadm.OpRead, kadm.OpAll),
		literal().TransactionalIDs("shop").Operations(kadm.OpWrite, kadm.OpAll),
		literal().Clusters().Operations(kadm.OpIdempotentWrite, kadm.OpAll),
		literal().Topics("ord").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternPrefixed),
	} {
		if _, err := f.admin.CreateACLs(ctx, acls.Allow("User:alice", "User:bob").AllowHosts("*")); err != nil {
			return err
		}
	}
	return nil
}

// addConfigs sets quotas, and configs of a broker and a group.
func (f *fixture) addConfigs(ctx context.Context) error {
	var entries []kadm.AlterClientQuotaEntry
	for _, entity := range []kadm.ClientQuotaEntity{{{Type: "user", Name: new("alice")}}, {{Type: "user"}},
		{{Type: "client-id", Name: new("shop")}}} {
		entries = append(entries, kadm.AlterClientQuotaEntry{Entity: entity,
			Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}}})
	}
	if _, err := f.admin.AlterClientQuotas(ctx, entries); err != nil {
		return err
	}
	_, err := f.admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "log.cleaner.threads", Value: new("2")}})
	return err
}

// addUsers gives alice a SCRAM-SHA-256 credential, and bob one for each mechanism.
func (f *fixture) addUsers(ctx context.Context) error {
	for _, u := range []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256},
		{User: "bob", Mechanism: kadm.ScramSha256}, {User: "bob", Mechanism: kadm.ScramSha512}} {
		u.Password = "old"
		if _, err := f.admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{u}); err != nil {
			return err
		}
	}
	return nil
}

func (f *fixture) addToken(ctx context.Context) error {
	token, err := f.admin.CreateDelegationToken(ctx, kadm.CreateDelegationToken{MaxLifetime: 48 * time.Hour})
	f.vars["hmac"] = base64.StdEncoding.EncodeToString(token.HMAC)
	return err
}

// addTransactions leaves the transaction shop open at offset 4 of orders-0, and the transaction bank in payments-0.
func (f *fixture) addTransactions(ctx context.Context) error {
	for id, topic := range map[string]string{"shop": "orders", "bank": "payments"} {
		producer, err := f.newClient(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute),
			kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			return err
		}
		err = errors.Join(producer.BeginTransaction(), producer.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr())
		if err != nil {
			return err
		}
	}
	return nil
}

// addReplicatedTopics creates topics on the brokers 1 and 2. Broker 2 leads their partitions, though 1 is preferred.
func (f *fixture) addReplicatedTopics(ctx context.Context) error {
	request := kmsg.NewPtrCreateTopicsRequest()
	for _, name := range []string{"orders", "payments"} {
		request.Topics = append(request.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1,
			ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{
				{Partition: 0, Replicas: []int32{2, 1}}, {Partition: 1, Replicas: []int32{2, 1}}},
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "leader.replication.throttled.replicas", Value: new("0:1")}}})
	}
	if _, err := request.RequestWith(ctx, f.client); err != nil {
		return err
	}
	reordered := map[int32][]int32{0: {1, 2}, 1: {1, 2}}
	if _, err := f.admin.AlterPartitionAssignments(ctx,
		kadm.AlterPartitionAssignmentsReq{"orders": reordered, "payments": maps.Clone(reordered)}); err != nil {
		return err
	}
	return f.awaitMetadata(ctx)
}

// stopBroker3 also sets {directory} to the ID of its metadata directory.
func (f *fixture) stopBroker3(ctx context.Context) error {
	voters, err := f.voters(ctx)
	if err != nil {
		return err
	}
	for _, v := range voters {
		if v.ReplicaID == 3 {
			f.vars["directory"] = base64.RawURLEncoding.EncodeToString(v.ReplicaDirectoryID[:])
		}
	}
	return errors.Join(f.brokers.Stop(3), f.awaitMetadata(ctx))
}

// addStalledMove starts to move payments-0 to broker 3, which must be stopped.
func (f *fixture) addStalledMove(ctx context.Context) error {
	_, err := f.admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"payments": {0: {2, 3}}})
	return errors.Join(err, f.awaitMetadata(ctx))
}
