package cases

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

type resource struct {
	kind kmsg.ConfigResourceType
	name string
}

// resourcesOf returns config resources of every type, both existing and missing.
func resourcesOf(f fewTopics) []resource {
	return []resource{{kmsg.ConfigResourceTypeTopic, f.mine.Name}, {kmsg.ConfigResourceTypeTopic, f.other.Name},
		{kmsg.ConfigResourceTypeTopic, f.none.Name}, {kmsg.ConfigResourceTypeTopic, f.hidden.Name},
		{kmsg.ConfigResourceTypeTopic, "bad!name"}, {kmsg.ConfigResourceTypeTopic, ""},
		{kmsg.ConfigResourceTypeBroker, "1"}, {kmsg.ConfigResourceTypeBroker, "9"}, {kmsg.ConfigResourceTypeBroker, "x"},
		{kmsg.ConfigResourceTypeBroker, ""}, {kmsg.ConfigResourceTypeBrokerLogger, "1"},
		{kmsg.ConfigResourceTypeBrokerLogger, "9"}, {kmsg.ConfigResourceTypeClientMetrics, f.mine.Name},
		{kmsg.ConfigResourceTypeGroupConfig, f.mine.Name}, {kmsg.ConfigResourceTypeGroupConfig, ""}}
}

func configAuthorization(l *diff.List) {
	l.EachSecure("RIGHT/settings/describe", "ACL-06 CFGAPI-04", diff.Range(1, 4), func(t *diff.T, v int16) {
		f := newFewTopics(t)
		u, c := f.alice(t, "describe_configs")
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, r := range resourcesOf(f) {
			req.Resources = append(req.Resources, describeConfig(r.kind, r.name, "retention.ms", "num.partitions").Resources...)
		}
		diff.Do(c, "topics", v, req)
		u.May("alter_configs cluster", "describe_configs group "+f.mine.Name)
		diff.Do(c, "everything", v, req)
	})
	l.EachSecure("RIGHT/settings/alter", "ACL-06 CFGAPI-11", diff.Range(0, 1), func(t *diff.T, v int16) {
		f := newFewTopics(t)
		u, c := f.alice(t, "alter_configs")
		change := func(label string, changes ...string) {
			req := kmsg.NewPtrIncrementalAlterConfigsRequest()
			for _, r := range resourcesOf(f) {
				req.Resources = append(req.Resources, alter(r.kind, r.name, opSet, changes...).Resources...)
			}
			req.ValidateOnly = true
			diff.Do(c, label, v, req)
		}
		change("a setting of topics", "retention.ms=7")
		change("nothing")
		change("a key twice", "retention.ms=7", "retention.ms=8")
		change("no value", "retention.ms")
		change("an unknown key", "no.such.key=7")
		u.May("alter_configs group " + f.mine.Name)
		change("with a right on a group", "no.such.key=7")
	})
	l.EachSecure("RIGHT/settings/replace", "ACL-06 CFGAPI-08", diff.Range(0, 2), func(t *diff.T, v int16) {
		f := newFewTopics(t)
		_, c := f.alice(t, "alter_configs")
		replace := func(label string, configs ...string) {
			req := kmsg.NewPtrAlterConfigsRequest()
			for _, r := range resourcesOf(f) {
				req.Resources = append(req.Resources, replaceConfigs(r.kind, r.name, configs...).Resources...)
			}
			req.ValidateOnly = true
			diff.Do(c, label, v, req)
		}
		replace("a setting of topics", "retention.ms=7")
		replace("a key twice", "retention.ms=7", "retention.ms=8")
		replace("no value", "retention.ms")
	})
	l.EachSecure("RIGHT/settings/list", "ACL-06 CFGAPI-20", diff.Range(0, 1), func(t *diff.T, v int16) {
		c := kit.NewUser(t, "alice").Dial()
		diff.Do(c, "list", v, listResources())
		diff.Do(c, "an unknown type", v, listResources(99))
	})
}

// clusterAuthorization covers the older versions, and empty requests.
func clusterAuthorization(l *diff.List) {
	l.AddSecure("RIGHT/cluster/versions", "ACL-06", func(t *diff.T) {
		topic := kit.NewTopic(t, t.Dial(), "t", 2)
		c := kit.NewUser(t, "alice").Dial()
		for v := int16(0); v <= 2; v++ {
			diff.Do(c, "elect", v, kit.Elect(0, topic.Name, 0, 1))
			none, all := kit.Elect(0, topic.Name), kit.Elect(0, topic.Name)
			none.Topics, all.Topics = []kmsg.ElectLeadersRequestTopic{}, nil
			diff.Do(c, "elect nobody", v, none)
			diff.Do(c, "elect everywhere", v, all)
			diff.Do(c, "features", v, updateFeature("no.such.feature", 1))
			quorum := kmsg.NewPtrDescribeQuorumRequest()
			quorum.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: topic.Name}}
			diff.Do(c, "quorum", v, quorum)
			describe := kmsg.NewPtrDescribeClusterRequest()
			describe.IncludeClusterAuthorizedOperations = true
			diff.Do(c, "cluster", v, describe)
		}
		for v := int16(1); v <= 5; v++ {
			diff.Do(c, "log dirs", v, kmsg.NewPtrDescribeLogDirsRequest())
		}
		for v := int16(0); v <= 1; v++ {
			diff.Do(c, "move", v+1, moveTo("/no/such", topic.Name, 0, 1))
			diff.Do(c, "reassign", v, kit.Reassign(topic.Name, 0, 1))
			none := kit.Reassign(topic.Name, 0, 1)
			none.Topics = nil
			diff.Do(c, "reassign nothing", v, none)
			diff.Do(c, "add voter", v, kmsg.NewPtrAddRaftVoterRequest())
		}
	})
}
