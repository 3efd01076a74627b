package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// patience is how long anything may take on a busy machine.
const patience = 2 * time.Minute

// cluster is Kafka or kbroker, as its clients see it.
type cluster struct {
	t     *testing.T
	addrs string
	*kadm.Client
}

func connect(t *testing.T, addrs string) cluster {
	c := cluster{t: t, addrs: addrs}
	c.Client = kadm.NewClient(c.client())
	return c
}

// client returns a client that outlasts restarts of the brokers.
func (c cluster) client(opts ...kgo.Opt) *kgo.Client {
	return testkit.ClientOf(c.t, c.addrs, append(opts, kgo.MetadataMinAge(50*time.Millisecond), kgo.ProducerLinger(0),
		kgo.AlwaysRetryEOF(), kgo.UnknownTopicRetries(-1))...)
}

// committed returns the records that a read_committed consumer can read at present, in the order of each partition.
func (c cluster) committed(topic string) (all []*kgo.Record, _ error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience/4)
	defer cancel()
	starts, startErr := c.ListStartOffsets(ctx, topic)
	stable, stableErr := c.ListCommittedOffsets(ctx, topic)
	if err := cmp.Or(startErr, stableErr, starts.Error(), stable.Error()); err != nil {
		return nil, fmt.Errorf("the offsets of %s: %w", topic, err)
	}
	ends := testkit.ByPartition(stable)
	maps.DeleteFunc(ends, func(p int32, end int64) bool { return end <= starts[topic][p].Offset })

	cl := c.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(100*time.Millisecond))
	defer cl.Close()
	for len(ends) > 0 {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%s can't be read up to the offsets %v", topic, ends)
		}
		for r := range cl.PollFetches(ctx).RecordsAll() {
			if r.Offset < ends[r.Partition] && !r.Attrs.IsControl() {
				all = append(all, r)
			}
			if r.Offset+1 >= ends[r.Partition] {
				delete(ends, r.Partition)
			}
		}
	}
	return all, nil
}

// contents is everything that a move must preserve, as lines of text by subject.
type contents map[string][]string

// comparedConfigs are compared by their effective values.
var comparedConfigs = []string{"cleanup.policy", "compression.type", "delete.retention.ms", "max.message.bytes",
	"message.timestamp.type", "retention.bytes", "retention.ms", "segment.bytes"}

// contents reads the cluster, whose applications must be idle. It retries only requests that fail.
func (c cluster) contents() (all contents) {
	c.t.Helper()
	testkit.Eventually(c.t, patience, func() error {
		all = contents{}
		return errors.Join(c.addTopics(all), c.addGroups(all), c.addACLsAndQuotas(all))
	})
	for _, lines := range all {
		slices.Sort(lines)
	}
	return all
}

func (all contents) add(subject, format string, args ...any) {
	all[subject] = append(all[subject], fmt.Sprintf(format, args...))
}

// of returns the subjects that concern a topic.
func (all contents) of(topic string) contents {
	some := maps.Clone(all)
	maps.DeleteFunc(some, func(subject string, _ []string) bool { return !strings.HasSuffix(subject, " of "+topic) })
	return some
}

// with returns the contents in which some subjects are replaced.
func (all contents) with(some contents) contents {
	merged := maps.Clone(all)
	maps.Copy(merged, some)
	return merged
}

func (c cluster) addTopics(all contents) error {
	topics, err := c.ListTopics(c.t.Context())
	if err := cmp.Or(err, topics.Error()); err != nil {
		return err
	}
	configs, err := c.DescribeTopicConfigs(c.t.Context(), topics.Names()...)
	if err != nil {
		return err
	}
	for _, topic := range configs {
		if topic.Err != nil {
			return topic.Err
		}
		subject, compacted := "configs of "+topic.Name, false
		all.add(subject, "ID %v, %d partitions", topics[topic.Name].ID, len(topics[topic.Name].Partitions))
		for _, config := range topic.Configs {
			if slices.Contains(comparedConfigs, config.Key) {
				all.add(subject, "%s=%s", config.Key, config.MaybeValue())
			}
			compacted = compacted || config.Key == "cleanup.policy" && config.MaybeValue() == "compact"
		}
		if err := c.addRecords(all, topic.Name, compacted); err != nil {
			return err
		}
	}
	return nil
}

// addRecords adds a topic's records. Each cluster compacts on its own, so only a key's latest value counts.
func (c cluster) addRecords(all contents, topic string, compacted bool) error {
	records, err := c.committed(topic)
	latest := map[string]*kgo.Record{}
	for _, r := range records {
		latest[fmt.Sprint(r.Partition, r.Key)] = r
	}
	for _, r := range records {
		if !compacted || latest[fmt.Sprint(r.Partition, r.Key)] == r && r.Value != nil {
			all.add("records of "+topic, "%d@%d: time %d, key %q, checksum %08x", r.Partition, r.Offset,
				r.Timestamp.UnixMilli(), r.Key, crc32.ChecksumIEEE(r.Value))
		}
	}
	return err
}

func (c cluster) addGroups(all contents) error {
	groups, err := c.ListGroups(c.t.Context())
	if err != nil {
		return err
	}
	for _, group := range groups.Groups() {
		offsets, err := c.FetchOffsets(c.t.Context(), group)
		if err := cmp.Or(err, offsets.Error()); err != nil {
			return err
		}
		offsets.Each(func(o kadm.OffsetResponse) {
			all.add("offsets of "+o.Topic, "%s in %d: %d %q", group, o.Partition, o.At, o.Metadata)
		})
	}
	return nil
}

func (c cluster) addACLsAndQuotas(all contents) error {
	everything := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations().
		Allow().AllowHosts().Deny().DenyHosts()
	results, err := c.DescribeACLs(c.t.Context(), everything)
	for _, result := range results {
		err = cmp.Or(err, result.Err)
		for _, acl := range result.Described {
			all.add("ACLs", "%+v", acl)
		}
	}
	quotas, quotaErr := c.DescribeClientQuotas(c.t.Context(), false, nil)
	for _, quota := range quotas {
		for _, value := range quota.Values {
			all.add("quotas", "%v: %v", quota.Entity, value)
		}
	}
	return cmp.Or(err, quotaErr)
}

// expectContents compares two clusters, and lists only the lines that differ.
func expectContents(t *testing.T, when string, got, want contents) {
	t.Helper()
	const shown = 10
	only := func(a, b []string) []string {
		lines := slices.DeleteFunc(slices.Clone(a), func(line string) bool {
			_, found := slices.BinarySearch(b, line)
			return found
		})
		return lines[:min(len(lines), shown)]
	}
	for _, subject := range slices.Sorted(maps.Keys(want.with(got))) {
		expect.Equal(t, when+", the "+subject, only(got[subject], want[subject]), only(want[subject], got[subject]),
			cmpopts.EquateEmpty())
	}
}
