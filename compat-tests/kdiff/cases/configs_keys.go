package cases

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	topicResource   = kmsg.ConfigResourceTypeTopic
	brokerResource  = kmsg.ConfigResourceTypeBroker
	loggerResource  = kmsg.ConfigResourceTypeBrokerLogger
	metricsResource = kmsg.ConfigResourceType(16)
	groupResource   = kmsg.ConfigResourceType(32)
)

// configKeys tries every setting: which values are accepted, and how DescribeConfigs shows them.
func configKeys(l *diff.List) {
	topicKeys(l)
	brokerKeysOneByOne(l)
	groupKeys(l)
	loggerLevels(l)
}

// triedValues are the values to try for a setting of each type.
func triedValues(k *config.Key) []string {
	values := []string{"", " ", "abc", "-1", "0", "1", "5", "true", "a,b", "a,,b", ","}
	switch k.Type {
	case config.TypeInt, config.TypeShort, config.TypeLong:
		values = append(values, " 7 ", "+7", "-2", "-3", "1.5", "1e3", "0x10", "2147483647", "2147483648", "-2147483649",
			"32767", "32768",
			"9223372036854775807", "9223372036854775808", "100", "5000", "1048576", "100000000")
	case config.TypeDouble:
		values = append(values, "0.25", ".5", "1.01", "-0.1", "1e3", "NaN", "Infinity", "0.5d", " 0.5 ", "0,5", "1e400")
	case config.TypeBoolean:
		values = append(values, "TRUE", " false ", "yes", "False")
	case config.TypeList:
		values = append(values, "delete", "compact", "compact,delete", "delete, compact", "delete,delete", "delete,x", "*",
			"0:1", "0:1,1:2", "0:1,0:1", "x:1", "0:1:2", "*,0:1", "none")
	case config.TypeString, config.TypeClass, config.TypePassword:
		values = append(values, "gzip", "GZIP", " gzip ", "zstd", "none", "LogAppendTime", "CreateTime", "createtime",
			"latest", "earliest", "by_duration:PT1S", "by_duration:1",
			"read_committed", "READ_COMMITTED", "sticky", "__x", "127.0.0.1:5", "127.0.0.1:-5", "no.such.host.invalid:5",
			"PLAINTEXT", "required", "none,none")
	}
	if k.HasDefault {
		values = append(values, k.Default)
	}
	return values
}

// another returns a value other than the default that a running broker can get without harm.
func another(k *config.Key) (value string, ok bool) {
	special := map[string]string{
		"cleanup.policy": "compact", "compression.type": "lz4", "message.timestamp.type": "LogAppendTime",
		"compression.gzip.level": "3",
		"log.cleanup.policy":     "compact,delete", "log.message.timestamp.type": "LogAppendTime",
		"max.connections.per.ip.overrides":      "127.0.0.9:77",
		"leader.replication.throttled.replicas": "0:1", "follower.replication.throttled.replicas": "*",
		"min.cleanable.dirty.ratio": "0.25", "log.cleaner.min.cleanable.ratio": "0.25",
		"log.cleaner.io.buffer.load.factor": "0.8", "log.cleaner.io.max.bytes.per.second": "1000000",
		"errors.deadletterqueue.topic.name.prefix": "dead.", "sasl.kerberos.service.name": "kafka",
		"sasl.kerberos.kinit.cmd": "/bin/kinit",
		"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN", "remote.storage.enable": "false",
		"max.compaction.lag.ms": "1000", "log.cleaner.max.compaction.lag.ms": "1000000", "segment.bytes": "2000000",
		"max.decompressed.message.bytes": "100000000",
		"log.local.retention.ms":         "1000000", "log.local.retention.bytes": "1000000", "local.retention.ms": "1000",
		"local.retention.bytes":   "1000",
		"share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed", "streams.assignor.name": "sticky",
		"errors.deadletterqueue.topic.name": "dead",
		"consumer.session.timeout.ms":       "45001", "streams.rack.aware.assignment.tags": "zone", "metrics": "a.,b.",
		"match": "client_id=x.*", "num.replica.fetchers": "2",
		"log.cleaner.threads": "2", "num.io.threads": "9", "num.network.threads": "4", "background.threads": "11",
		"num.recovery.threads.per.data.dir": "3",
		"log.cleaner.dedupe.buffer.size":    "134217729", "log.roll.jitter.ms": "5", "streams.num.standby.replicas": "1",
	}
	if v, found := special[k.Name]; found {
		return v, true
	}
	if strings.HasSuffix(k.Name, ".num.network.threads") {
		return "4", true
	}
	switch k.Type {
	case config.TypeBoolean:
		return strconv.FormatBool(k.Default != "true"), true
	case config.TypeInt, config.TypeShort, config.TypeLong:
		n, err := strconv.ParseInt(k.Default, 10, 64)
		switch {
		case err != nil:
			return "86400000", true
		case n >= math.MaxInt32-10:
			return "1000000", true
		}
		return strconv.FormatInt(n+1, 10), true
	default:
		return "", false
	}
}

// validate builds a request that only validates a change.
func validate(kind kmsg.ConfigResourceType, name, key, value string) *kmsg.IncrementalAlterConfigsRequest {
	req := alter(kind, name, opSet, key+"="+value)
	req.ValidateOnly = true
	return req
}

func topicKeys(l *diff.List) {
	for _, k := range config.Keys(config.Topic) {
		l.Add("CFG/topic_key/"+k.Name, "CFGAPI-01 CFGAPI-02 CFGAPI-08 CFGAPI-11 CFGT-01", func(t *diff.T) {
			c := t.Dial()
			topic := kit.NewTopic(t, c, "t", 1)
			for _, value := range triedValues(k) {
				diff.Do(c, fmt.Sprintf("validate %q", value), 1, validate(topicResource, topic.Name, k.Name, value))
			}
			look := func(label string, want func(source kmsg.ConfigSource) bool) {
				t.Until("until "+label, 10*time.Second, func() bool {
					return want(diff.Do(c, label, 4, describeConfig(topicResource, topic.Name, k.Name)).Resources[0].Configs[0].Source)
				})
				diff.Do(c, label, 4, withSynonyms(describeConfig(topicResource, topic.Name, k.Name)))
			}
			value, ok := another(k)
			if !ok {
				return
			}
			diff.Do(c, "set", 1, alter(topicResource, topic.Name, opSet, k.Name+"="+value))
			look("is set", func(s kmsg.ConfigSource) bool { return s == 1 })
			diff.Do(c, "delete", 1, alter(topicResource, topic.Name, opDelete, k.Name))
			look("is deleted", func(s kmsg.ConfigSource) bool { return s != 1 })
		})
	}
}

// hiddenBrokerKeys are shown only if they are set.
var hiddenBrokerKeys = []string{
	"leader.replication.throttled.rate", "follower.replication.throttled.rate",
	"replica.alter.log.dirs.io.max.bytes.per.second",
	"listener.name.plaintext.max.connections", "listener.name.plaintext.max.connection.creation.rate",
	"listener.name.plaintext.num.network.threads",
	"listener.name.plaintext.ssl.keystore.location", "listener.name.nowhere.max.connections",
	"listener.name.plaintext.no.such", "listener.name.plaintext.log.retention.ms",
	"listener.name.plaintext.connections.max.reauth.ms", "listener.name.plaintext.max.connections.per.ip",
	"listener.name.plaintext.sasl.enabled.mechanisms",
	"unstable.api.versions.enable", "producer.id.expiration.check.interval.ms", "group.consumer.assignor.offload.enable",
	"no.such.key",
	"zookeeper.connect", "inter.broker.protocol.version", "log.message.format.version",
	"log.message.downconversion.enable", "log.cleaner.enable",
	"advertised.host.name", "port", "broker.id.generation.enable", "message.format.version", "retention.ms",
	"segment.bytes",
}

func brokerKeysOneByOne(l *diff.List) {
	keys := config.Keys(config.Broker)
	var batched, perBroker []*config.Key
	for _, name := range hiddenBrokerKeys {
		if k, known := config.Lookup(config.Broker, name); known && k.Hidden {
			keys = append(keys, k)
		} else if !known {
			keys = append(keys, &config.Key{Scope: config.Broker, Name: name, Type: config.TypeInt,
				UpdateMode: config.ClusterWide, Hidden: true})
		}
	}
	for _, k := range keys {
		values := triedValues(k)
		if k.UpdateMode == config.ReadOnly {
			values = []string{"1", k.Default}
		}
		l.Add("CFG/broker_key/"+k.Name, "CFGAPI-05 CFGAPI-11 CFGAPI-12 CFGAPI-13 CFGB-17", func(t *diff.T) {
			c := t.Dial()
			id := fmt.Sprint(kit.NodeID(t, c))
			for _, value := range values {
				diff.Do(c, fmt.Sprintf("broker %q", value), 1, validate(brokerResource, id, k.Name, value), anonymous)
				diff.Do(c, fmt.Sprintf("cluster %q", value), 1, validate(brokerResource, "", k.Name, value))
			}
		})
		switch _, ok := another(k); {
		case k.UpdateMode == config.ReadOnly || !ok:
		case k.Hidden || k.Name == "min.insync.replicas":
			settingBrokerKeys(l, "one/"+k.Name, k)
		case k.UpdateMode == config.PerBroker:
			perBroker = append(perBroker, k)
		default:
			batched = append(batched, k)
		}
	}
	settingBrokerKeys(l, "per_broker", perBroker...)
	const most = 20
	for n := 0; len(batched) > 0; n++ {
		some := batched[:min(most, len(batched))]
		batched = batched[len(some):]
		settingBrokerKeys(l, fmt.Sprintf("together/%d", n), some...)
	}
	l.AddExclusive("CFG/broker_all_values", "CFGAPI-01 CFGAPI-02 CFGAPI-06 CFGB-01 CFGB-28", func(t *diff.T) {
		c := t.Dial()
		id := fmt.Sprint(kit.NodeID(t, c))
		resp := diff.Do(c, "describe", 4, withSynonyms(describeConfig(brokerResource, id)),
			diff.Ignore("compared one by one below, without the deployment's own", "Resources"))
		configs := resp.Resources[0].Configs
		slices.SortFunc(configs, func(a, b kmsg.DescribeConfigsResponseResourceConfig) int {
			return strings.Compare(a.Name,
				b.Name)
		})
		for _, config := range configs {
			if isDeployment(config.Name) {
				continue
			}
			var text strings.Builder
			show := func(name string, value *string, source kmsg.ConfigSource) {
				v := "null"
				if value != nil {
					v = *value
				}
				fmt.Fprintf(&text, "%s=%s (%v) ", name, v, source)
			}
			show(config.Name, config.Value, config.Source)
			for _, s := range config.ConfigSynonyms {
				show(s.Name, s.Value, s.Source)
			}
			t.Note(config.Name, text.String())
		}
	})
}

// settingBrokerKeys sets keys for the cluster and for the broker, deletes them again, and compares what DescribeConfigs
// shows each time.
func settingBrokerKeys(l *diff.List, name string, keys ...*config.Key) {
	l.AddExclusive("CFG/broker_keys_set/"+name,
		"CFGAPI-02 CFGAPI-05 CFGAPI-12 CFGAPI-14 CFGAPI-16 CFGB-05 CFGB-06 CFGB-07 CFGB-08 CFGB-24", func(t *diff.T) {
			c := t.Dial()
			id := fmt.Sprint(kit.NodeID(t, c))
			topic := kit.NewTopic(t, c, "t", 1)
			var names, set, inherits []string
			for _, k := range keys {
				value, _ := another(k)
				names, set = append(names, k.Name), append(set, k.Name+"="+value)
				for _, topicKey := range config.Keys(config.Topic) {
					if slices.Contains(topicKey.Synonyms, k.Name) {
						inherits = append(inherits, topicKey.Name)
					}
				}
			}
			do := func(label, broker string, op kmsg.IncrementalAlterConfigOp, changes ...string) (done bool) {
				return diff.Do(c, label, 1, alter(brokerResource, broker, op, changes...), anonymous).Resources[0].ErrorCode == 0
			}
			look := func(label string, ofBroker, ofCluster bool) {
				if names[0] == "min.insync.replicas" { // it always has a value for the cluster
					settle(t)
				}
				t.Until("until "+label, 10*time.Second, func() bool { // the broker sees a change later than the controller
					var broker, cluster bool
					for _, row := range diff.Do(c, label, 4,
						withSynonyms(describeConfig(brokerResource, id, names[0]))).Resources[0].Configs {
						for _, s := range row.ConfigSynonyms {
							broker, cluster = broker || s.Source == 2, cluster || s.Source == 3
						}
					}
					return broker == ofBroker && (cluster == ofCluster || names[0] == "min.insync.replicas")
				})
				diff.Do(c, label+": broker", 4, withSynonyms(describeConfig(brokerResource, id, names...)), anonymous)
				diff.Do(c, label+": cluster", 4, withSynonyms(describeConfig(brokerResource, "", names...)))
				if len(inherits) > 0 {
					diff.Do(c, label+": topic", 4, withSynonyms(describeConfig(topicResource, topic.Name, inherits...)))
				}
			}
			cluster := do("set for the cluster", "", opSet, set...)
			look("set for the cluster", false, cluster)
			broker := do("set for the broker", id, opSet, set...)
			look("set for both", broker, cluster)
			do("deleted for the cluster", "", opDelete, names...)
			look("set for the broker", broker, false)
			do("deleted for the broker", id, opDelete, names...)
			look("deleted", false, false)
			if names[0] == "min.insync.replicas" {
				do("set back for the cluster", "", opSet, "min.insync.replicas=1")
			}
		})
}

var anonymous = diff.Ignore("the id is the deployment's", "Resources[].ResourceName")

func groupKeys(l *diff.List) {
	for _, scope := range []struct {
		scope config.Scope
		kind  kmsg.ConfigResourceType
		name  string
		ids   string
	}{
		{config.Group, groupResource, "group_key", "CFGAPI-17 CFGG-01 CFGG-02 CFGG-03 CFGG-04"},
		{config.ClientMetrics, metricsResource, "client_metrics_key", "CFGAPI-18"},
	} {
		keys := config.Keys(scope.scope)
		if scope.scope == config.Group {
			for _, name := range []string{"consumer.assignor.offload.enable", "share.assignor.offload.enable",
				"streams.assignor.offload.enable", "streams.num.warmup.replicas", "streams.acceptable.recovery.lag",
				"streams.task.offset.interval.ms"} {
				if k, known := config.Lookup(scope.scope, name); known {
					keys = append(keys, k)
				}
			}
		}
		for _, k := range keys {
			l.Add("CFG/"+scope.name+"/"+k.Name, scope.ids, func(t *diff.T) {
				c := t.Dial()
				name := t.Name("r")
				values := triedValues(k)
				if scope.scope == config.ClientMetrics {
					values = append(values, "*", "client_id=a", "client_id=a,client_id=b", "client_id=[", "client_source_port=[0-9]+",
						"x=1", "client_id=a=b", "client_id", "99", "3600001", "org.apache.,org.apache.")
				} else {
					values = append(values, "44999", "45000", "45001", "60000", "60001", "15000", "15001", "4999", "10", "11", "2",
						"4000", "4001", "1000", "30000")
				}
				for _, value := range values {
					diff.Do(c, fmt.Sprintf("validate %q", value), 1, validate(scope.kind, name, k.Name, value))
				}
				value, ok := another(k)
				if !ok {
					return
				}
				diff.Do(c, "set", 1, alter(scope.kind, name, opSet, k.Name+"="+value))
				settle(t)
				diff.Do(c, "is set", 4, withSynonyms(describeConfig(scope.kind, name, k.Name)))
				diff.Do(c, "delete", 1, alter(scope.kind, name, opDelete, k.Name))
				settle(t)
				diff.Do(c, "is deleted", 4, withSynonyms(describeConfig(scope.kind, name, k.Name)))
			})
		}
	}
}

// loggerLevels compares requests for logger levels. Only the logger "root" exists in both brokers.
func loggerLevels(l *diff.List) {
	l.AddExclusive("CFG/logger_levels", "CFGAPI-19", func(t *diff.T) {
		c := t.Dial()
		id := fmt.Sprint(kit.NodeID(t, c))
		root := func(label string) string {
			resp := diff.Do(c, label, 4, withSynonyms(describeConfig(loggerResource, id, "root")), anonymous,
				diff.Ignore("the level at the start is the deployment's", "Resources[].Configs[].Value",
					"Resources[].Configs[].ConfigSynonyms"))
			return *resp.Resources[0].Configs[0].Value
		}
		before := root("before")
		for _, level := range []string{"ERROR", "FATAL", "WARN", "INFO"} {
			last := root("last")
			diff.Do(c, "validate "+level, 1, validate(loggerResource, id, "root", level), anonymous)
			t.Note("unchanged", root("validated") == last)
			diff.Do(c, "set "+level, 1, alter(loggerResource, id, opSet, "root="+level), anonymous)
			t.Note("level", root("set"))
		}
		for _, level := range []string{"warn", "Warn", "OFF", "ALL", "", " WARN", "30000"} {
			diff.Do(c, "set "+level, 1, alter(loggerResource, id, opSet, "root="+level), anonymous)
		}
		twice := alter(loggerResource, id, opSet, "root=ERROR", "root=WARN")
		diff.Try(c, "twice", 1, twice, anonymous)
		bad := alter(loggerResource, id, opSet, "root=ERROR", "no.such.Logger=WARN")
		diff.Do(c, "one good, one bad", 1, bad, anonymous)
		t.Note("level", root("after one good, one bad"))
		diff.Do(c, "delete root", 1, alter(loggerResource, id, opDelete, "root"), anonymous)
		diff.Do(c, "set and delete", 1, withOp(alter(loggerResource, id, opSet, "root=ERROR", "root"), 1, opDelete),
			anonymous)
		t.Note("level", root("after set and delete"))
		replace := kmsg.NewPtrAlterConfigsRequest()
		r := kmsg.NewAlterConfigsRequestResource()
		r.ResourceType, r.ResourceName = loggerResource, id
		level := "INFO"
		r.Configs = []kmsg.AlterConfigsRequestResourceConfig{{Name: "root", Value: &level}}
		replace.Resources = append(replace.Resources, r)
		diff.Try(c, "replace", 2, replace, diff.Ignore("the id is the deployment's", "Resources[].ResourceName"))
		mixed := alter(loggerResource, id, opSet, "root=INFO")
		mixed.Resources = append(mixed.Resources, alter(loggerResource, "4711", opSet, "root=WARN").Resources...)
		mixed.Resources = append(mixed.Resources,
			alter(topicResource, t.Name("missing"), opSet, "retention.ms=5").Resources...)
		diff.Do(t.Dial(), "several", 1, mixed, anonymous)
		both := alter(loggerResource, id, opSet, "root=WARN")
		both.Resources = append(both.Resources, both.Resources[0])
		diff.Try(t.Dial(), "the same resource twice", 1, both, anonymous)
		t.Note("level", root("after several"))
		diff.Do(c, "set back", 1, alter(loggerResource, id, opSet, "root="+before), anonymous)
	})
}

// withOp returns the request with another operation for its only change.
func withOp(req *kmsg.IncrementalAlterConfigsRequest, i int,
	op kmsg.IncrementalAlterConfigOp) *kmsg.IncrementalAlterConfigsRequest {
	req.Resources[0].Configs[i].Op = op
	return req
}
