package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// clientKind is a set of the roles in which a tool reads client properties.
type clientKind uint8

const (
	plainProducer clientKind = 1 << iota
	transactionalProducer
	topicConsumer
	patternConsumer

	anyProducer = plainProducer | transactionalProducer
	anyConsumer = topicConsumer | patternConsumer
	anyClient   = anyProducer | anyConsumer
)

// clientConfig is what the properties of a producer or consumer ask for.
type clientConfig struct {
	opts []kgo.Opt

	codec, acks     string
	maxRequestBytes int64 // 0 if not set
	deliveryTimeout time.Duration

	group                  string
	groupOpts              []kgo.Opt // valid only with a group
	autoCommit, autoCreate bool
	reset                  offsetReset
	balancers              []kgo.GroupBalancer
	// consumerProtocol is set for group.protocol=consumer, where the broker runs remoteAssignor.
	consumerProtocol bool
	remoteAssignor   kgo.GroupBalancer
}

// notApplied is the reason why a property has no effect. It causes a warning, whereas other errors end the tool.
type notApplied string

func (n notApplied) Error() string { return string(n) }

const errJavaClass = notApplied("kbroker doesn't run Java classes")

// clientProperty is a property of the Java producer or consumer. apply gets its value without surrounding whitespace.
type clientProperty struct {
	name  string
	kinds clientKind
	apply func(cfg *clientConfig, value string) error
}

// clientPropertyTable lists the properties that decide what a producer or consumer does, apart from those with which
// kafkaclient connects. A property without a row is ignored silently: it only tunes, like linger.ms, or Kafka's tools
// override it, like key.serializer, or the Java client doesn't know it. If two rows set the same thing, the later wins.
var clientPropertyTable = []clientProperty{
	{"client.id", anyClient, func(cfg *clientConfig, id string) error {
		if id != "" {
			cfg.opts = append(cfg.opts, kgo.ClientID(id))
		}
		return nil
	}},
	{"interceptor.classes", anyClient, rejectClasses},
	{"metric.reporters", anyClient, rejectForeignClasses},
	{"security.providers", anyClient, rejectClasses},
	{"ssl.engine.factory.class", anyClient, rejectForeignClasses},
	{"sasl.login.class", anyClient, rejectForeignClasses},
	{"sasl.login.callback.handler.class", anyClient, rejectForeignClasses},
	{"sasl.client.callback.handler.class", anyClient, rejectForeignClasses},

	{"acks", anyProducer, func(cfg *clientConfig, acks string) error { cfg.acks = acks; return nil }},
	{"compression.type", anyProducer, func(cfg *clientConfig, codec string) error { cfg.codec = codec; return nil }},
	{"max.request.size", anyProducer, func(cfg *clientConfig, value string) (err error) {
		cfg.maxRequestBytes, err = positiveNumber(value)
		return err
	}},
	// A shorter timeout is ignored, because request.timeout.ms, which would let a retry fit into it, is too.
	{"delivery.timeout.ms", anyProducer, func(cfg *clientConfig, value string) error {
		ms, err := positiveNumber(value)
		cfg.deliveryTimeout = max(cfg.deliveryTimeout, time.Duration(ms)*time.Millisecond)
		return err
	}},
	{"partitioner.ignore.keys", anyProducer, func(cfg *clientConfig, value string) error {
		ignoresKeys, err := parseBoolean(value)
		if err != nil {
			return notApplied(err.Error())
		}
		if ignoresKeys {
			cfg.opts = append(cfg.opts, kgo.RecordPartitioner(stickyPartitioner(false)))
		}
		return nil
	}},
	{"partitioner.class", anyProducer, applyPartitioner},
	{"transactional.id", plainProducer, func(_ *clientConfig, id string) error {
		if id == "" {
			return nil
		}
		return notApplied("this tool doesn't use transactions")
	}},
	{"transactional.id", transactionalProducer, func(cfg *clientConfig, id string) error {
		cfg.opts = append(cfg.opts, kgo.TransactionalID(id), kgo.TransactionTimeout(defaultTransactionTimeout))
		return nil
	}},
	{"transaction.timeout.ms", transactionalProducer, func(cfg *clientConfig, value string) error {
		ms, err := positiveNumber(value)
		if err == nil {
			cfg.opts = append(cfg.opts, kgo.TransactionTimeout(time.Duration(ms)*time.Millisecond))
		}
		return err
	}},
	{"transaction.two.phase.commit.enable", transactionalProducer, func(_ *clientConfig, value string) error {
		if isTrue(value) {
			return notApplied("this tool commits in one phase")
		}
		return nil
	}},

	{"group.id", anyConsumer, func(cfg *clientConfig, id string) error { cfg.group = id; return nil }},
	// These two have no fallback, because a guess could commit offsets or create a topic against the user's wish.
	{"enable.auto.commit", anyConsumer, func(cfg *clientConfig, value string) (err error) {
		cfg.autoCommit, err = parseBoolean(value)
		return err
	}},
	{"allow.auto.create.topics", topicConsumer, func(cfg *clientConfig, value string) (err error) {
		cfg.autoCreate, err = parseBoolean(value)
		return err
	}},
	{"auto.offset.reset", anyConsumer, func(cfg *clientConfig, value string) (err error) {
		cfg.reset, err = parseOffsetReset(value, time.Now())
		return err
	}},
	{"isolation.level", anyConsumer, func(cfg *clientConfig, level string) error {
		switch strings.ToLower(level) {
		case "read_committed":
			cfg.opts = append(cfg.opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		case "read_uncommitted", "":
		default:
			return notApplied("must be read_committed or read_uncommitted")
		}
		return nil
	}},
	{"exclude.internal.topics", patternConsumer, func(_ *clientConfig, value string) error {
		if isTrue(value) {
			return nil
		}
		return notApplied("--include never selects internal topics. Use --topic")
	}},
	{"group.protocol", anyConsumer, func(cfg *clientConfig, protocol string) error {
		cfg.consumerProtocol = strings.EqualFold(protocol, "consumer")
		if cfg.consumerProtocol || strings.EqualFold(protocol, "classic") || protocol == "" {
			return nil
		}
		return notApplied("must be classic or consumer")
	}},
	{"group.remote.assignor", anyConsumer, func(cfg *clientConfig, name string) error {
		switch name {
		case "range":
			cfg.remoteAssignor = kgo.RangeBalancer()
		case "uniform", "":
		default:
			return notApplied("must be uniform or range")
		}
		return nil
	}},
	{"partition.assignment.strategy", anyConsumer, applyAssignors},
	{"group.instance.id", anyConsumer, func(cfg *clientConfig, id string) error {
		if id != "" {
			cfg.groupOpts = append(cfg.groupOpts, kgo.InstanceID(id))
		}
		return nil
	}},
	{"auto.commit.interval.ms", anyConsumer, groupInterval(func(d time.Duration) kgo.GroupOpt {
		return kgo.AutoCommitInterval(max(d, minAutoCommitInterval))
	})},
	{"session.timeout.ms", anyConsumer, groupInterval(kgo.SessionTimeout)},
	{"heartbeat.interval.ms", anyConsumer, groupInterval(kgo.HeartbeatInterval)},
}

const (
	// defaultTransactionTimeout is the Java producer's transaction.timeout.ms.
	defaultTransactionTimeout = time.Minute
	// minAutoCommitInterval is the shortest interval that kgo accepts.
	minAutoCommitInterval = 100 * time.Millisecond
	// stickyBytes is how much is produced to one partition before records without a key move on. It is kgo's default.
	stickyBytes = 64 << 10
)

// readClientConfig applies the table to a tool's properties, and warns of those that have no effect. clientID is the
// tool's default for client.id, if it has one.
func (c *call) readClientConfig(kind clientKind, clientID string, props map[string]string) (*clientConfig, error) {
	cfg := &clientConfig{
		deliveryTimeout: kafkaclient.DeliveryTimeout,
		autoCommit:      true,
		autoCreate:      true,
		balancers:       []kgo.GroupBalancer{kgo.RangeBalancer(), kgo.CooperativeStickyBalancer()},
		remoteAssignor:  kgo.StickyBalancer(), // kgo's name for the uniform assignor
	}
	if clientID != "" {
		cfg.opts = append(cfg.opts, kgo.ClientID(clientID))
	}

	for _, p := range clientPropertyTable {
		value, isSet := props[p.name]
		if !isSet || p.kinds&kind == 0 {
			continue
		}
		err := p.apply(cfg, strings.TrimSpace(value))
		if reason, isWarning := errors.AsType[notApplied](err); isWarning {
			fmt.Fprintf(c.Err, "Warning: %s=%s is not applied: %s\n", p.name, text.Printable(value), reason)
		} else if err != nil {
			return nil, javaException{class: "org.apache.kafka.common.config.ConfigException",
				message: fmt.Sprintf("Invalid value %s for configuration %s: %v", value, p.name, err)}
		}
	}
	return cfg, nil
}

func parseBoolean(value string) (bool, error) {
	if isTrue(value) || strings.EqualFold(value, "false") {
		return isTrue(value), nil
	}
	return false, errors.New("must be true or false")
}

// positiveNumber parses one of Java's int properties. For an invalid value it returns 0 and a notApplied.
func positiveNumber(value string) (int64, error) {
	n, err := strconv.ParseInt(value, 10, 32)
	if err != nil || n <= 0 {
		return 0, notApplied("must be a positive 32-bit number")
	}
	return n, nil
}

// groupInterval applies a group's interval or timeout in milliseconds. These only tune, so a bad value is skipped.
func groupInterval(option func(time.Duration) kgo.GroupOpt) func(*clientConfig, string) error {
	return func(cfg *clientConfig, value string) error {
		if ms, err := positiveNumber(value); err == nil {
			cfg.groupOpts = append(cfg.groupOpts, option(time.Duration(ms)*time.Millisecond))
		}
		return nil
	}
}

// classList splits a list of Java classes.
func classList(value string) []string {
	return strings.Fields(strings.ReplaceAll(value, ",", " "))
}

// builtInName returns a class's name without its package if the class is Kafka's, and otherwise the full name.
func builtInName(class string) string {
	if strings.HasPrefix(class, "org.apache.kafka.") {
		return className(class)
	}
	return class
}

func rejectClasses(_ *clientConfig, value string) error {
	if len(classList(value)) > 0 {
		return errJavaClass
	}
	return nil
}

func rejectForeignClasses(_ *clientConfig, value string) error {
	for _, class := range classList(value) {
		if !kafkaclient.IsBuiltInClass(class) {
			return errJavaClass
		}
	}
	return nil
}

func stickyPartitioner(hashesKeys bool) kgo.Partitioner {
	const adaptive = true
	return kgo.UniformBytesPartitioner(stickyBytes, adaptive, hashesKeys, nil)
}

func applyPartitioner(cfg *clientConfig, class string) error {
	var partitioner kgo.Partitioner
	switch builtInName(class) {
	case "":
		return nil
	case "RoundRobinPartitioner":
		partitioner = kgo.RoundRobinPartitioner()
	case "DefaultPartitioner": // before Kafka 4.0, like the next
		partitioner = stickyPartitioner(true)
	case "UniformStickyPartitioner":
		partitioner = stickyPartitioner(false)
	default:
		return errJavaClass
	}
	cfg.opts = append(cfg.opts, kgo.RecordPartitioner(partitioner))
	return nil
}

// assignors maps the names of Kafka's assignors for the classic protocol to kgo's.
var assignors = map[string]func() kgo.GroupBalancer{
	"RangeAssignor":             kgo.RangeBalancer,
	"RoundRobinAssignor":        kgo.RoundRobinBalancer,
	"StickyAssignor":            kgo.StickyBalancer,
	"CooperativeStickyAssignor": kgo.CooperativeStickyBalancer,
}

// applyAssignors uses the built-in assignors of a list. If there is none, the defaults remain.
func applyAssignors(cfg *clientConfig, value string) (err error) {
	var names []string
	for _, class := range classList(value) {
		name := builtInName(class)
		if assignors[name] == nil {
			err = notApplied(fmt.Sprintf("%v, such as %s", errJavaClass, text.Printable(class)))
		} else if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	if len(names) > 0 {
		cfg.balancers = nil
	}
	for _, name := range names {
		cfg.balancers = append(cfg.balancers, assignors[name]())
	}
	return err
}
