package kafka

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// events prints the events of the verifiable clients, one JSON object per line. It is safe for concurrent use.
type events struct {
	mu sync.Mutex
	c  *call
}

// print prints an event. fields alternates between names and values.
func (e *events) print(name string, fields ...any) {
	line := object(append([]any{"timestamp", time.Now().UnixMilli(), "name", name}, fields...)...)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.c.printf("%s\n", line)
}

// object returns a JSON object that keeps its fields in order. fields alternates between names and values.
func object(fields ...any) json.RawMessage {
	var members []string
	for pair := range slices.Chunk(fields, 2) {
		members = append(members, jsonText(pair[0])+":"+jsonText(pair[1]))
	}
	return json.RawMessage("{" + strings.Join(members, ",") + "}")
}

// textOrNull returns bytes as a JSON value.
func textOrNull(b []byte) any {
	if b == nil {
		return nil
	}
	return string(b)
}

func verifiableProducerTool() tool {
	return tool{"This tool produces increasing integers to the specified topic and prints JSON metadata to stdout on " +
		"each \"send\" request, making externally visible which messages have been acked and which have not.",
		slices.Concat(connection, []option{
			{"topic", "<NAME>", "The topic."},
			{"max-messages", "<N>", "Number of records; -1, the default, for no limit."},
			{"throughput", "<N>", "Maximum records per second; -1 for no limit."},
			{"acks", "<-1|0|1>", "Required acknowledgements (acks)."},
			{"message-create-time", "<MS>", "Timestamp of the first record, in milliseconds since the epoch."},
			{"value-prefix", "<N>", "Prefix for each value. A dot is inserted after the prefix."},
			{"repeating-keys", "<N>", "Keys cycle from 0 up to this number."},
			{"producer.config", "<FILE>", "Deprecated; use --command-config."},
		}), (*call).produceVerifiably}
}

func (c *call) produceVerifiably() error {
	numbers := map[string]int64{}
	for _, name := range []string{"max-messages", "throughput", "acks", "message-create-time", "value-prefix",
		"repeating-keys"} {
		n, err := c.number(name, -1)
		if err = cmp.Or(c.need("topic"), err); err != nil {
			return err
		}
		numbers[name] = n
	}
	props, err := c.clientProperties([]string{"producer.config", "command-config"}, nil)
	if err != nil {
		return err
	}
	props["acks"] = cmp.Or(props["acks"], fmt.Sprint(numbers["acks"]))
	cfg, err := c.readClientConfig(plainProducer, "", props)
	if err != nil {
		return err
	}
	opts, err := cfg.producerOptions()
	if err != nil {
		return err
	}
	if err := c.connect(props, opts...); err != nil {
		return err
	}
	ctx, cancel := kafkaclient.WithGracePeriod(c.ctx)
	defer cancel()
	e, start, rate := &events{c: c}, time.Now(), numbers["throughput"]
	var sent, acked int64
	var open sync.WaitGroup
	// The client never calls this callback concurrently.
	done := func(r *kgo.Record, err error) {
		defer open.Done()
		if err != nil {
			class := cmp.Or(classOf(err), errorsPackage+"TimeoutException")
			e.print("producer_send_error", "topic", r.Topic, "key", textOrNull(r.Key), "value", textOrNull(r.Value),
				"exception", "class "+class, "message", err.Error())
			return
		}
		acked++
		if cfg.acks == "0" {
			r.Offset = -1
		}
		e.print("producer_send_success", "key", textOrNull(r.Key), "value", textOrNull(r.Value), "offset", r.Offset,
			"topic", r.Topic, "partition", r.Partition)
	}
	e.print("startup_complete")
	for ; sent != max(numbers["max-messages"], -1) && c.ctx.Err() == nil; sent++ {
		r := &kgo.Record{Topic: c.text("topic"), Value: strconv.AppendInt(nil, sent, 10)}
		if c.has("value-prefix") {
			r.Value = fmt.Appendf(nil, "%d.%d", numbers["value-prefix"], sent)
		}
		if keys := numbers["repeating-keys"]; keys > 0 {
			r.Key = strconv.AppendInt(nil, sent%keys, 10)
		}
		if first := numbers["message-create-time"]; first >= 0 {
			// Adding one millisecond per sent record makes the timestamps strictly increasing.
			r.Timestamp = time.UnixMilli(first + sent).Add(time.Since(start))
		}
		open.Add(1)
		// Enforce the delivery timeout with a context. The client's own timeout is measured from the record's timestamp,
		// which may be far in the past.
		delivery, delivered := context.WithTimeout(ctx, cfg.deliveryTimeout)
		c.client.Produce(delivery, r, func(r *kgo.Record, err error) { delivered(); done(r, err) })
		if rate == 0 {
			<-c.ctx.Done()
		} else if rate > 0 {
			wake.Sleep(c.ctx, time.Until(start.Add(time.Duration(float64(sent+1)/float64(rate)*float64(time.Second)))))
		}
	}
	rest := kafkaclient.NewSenderWithTimeout(ctx, c.client, c.Err, cfg.deliveryTimeout)
	defer rest.Close()
	if rest.Flush() != nil {
		// Closing the client fails all records that are still unacknowledged.
		c.client.Close()
	}
	open.Wait()
	e.print("shutdown_complete")
	e.print("tool_data", "sent", sent, "acked", acked, "target_throughput", rate, "avg_throughput",
		json.Number(javaDouble(float64(acked)/max(time.Since(start), time.Millisecond).Seconds())))
	return nil
}

func verifiableConsumerTool() tool {
	return tool{"This tool consumes messages from a specific topic and emits consumer events (e.g. group rebalances, " +
		"received messages, and offsets committed) as JSON objects to STDOUT.", slices.Concat(connection, []option{
		{"topic", "<NAME>", "The topic."},
		{"group-id", "<NAME>", "The group."},
		{"group-instance-id", "<ID>", "The group.instance.id, which makes the consumer a static member."},
		{"group-protocol", "<classic|consumer>", "The group's protocol."},
		{"group-remote-assignor", "<uniform|range>", "Server-side assignor, for the consumer protocol."},
		{"assignment-strategy", "<CLASS>", "Assignor for the classic protocol; RangeAssignor by default."},
		{"session-timeout", "<MS>", "Session timeout."},
		{"max-messages", "<N>", "Number of records; -1, the default, for no limit."},
		{"reset-policy", "<POLICY>", "The auto.offset.reset: earliest, the default, latest, none or by_duration:DURATION."},
		{"enable-autocommit", "", "Commit periodically instead of after each poll."},
		{"verbose", "", "Print each record."},
		{"consumer.config", "<FILE>", "Deprecated; use --command-config."},
	}), (*call).consumeVerifiably}
}

// verifiableConfig reads the verifiable consumer's properties, which its options override.
func (c *call) verifiableConfig(props map[string]string) (*clientConfig, error) {
	for option, property := range map[string]string{"group-instance-id": "group.instance.id",
		"group-protocol": "group.protocol", "group-remote-assignor": "group.remote.assignor",
		"session-timeout": "session.timeout.ms"} {
		props[property] = cmp.Or(c.text(option), props[property])
	}
	props["group.id"] = c.text("group-id")
	props["enable.auto.commit"] = strconv.FormatBool(c.has("enable-autocommit"))
	props["auto.offset.reset"] = cmp.Or(c.text("reset-policy"), "earliest")

	strategy := cmp.Or(c.text("assignment-strategy"), "RangeAssignor")
	var names []string
	for _, class := range classList(strategy) {
		names = append(names, className(class))
	}
	isUnknown := slices.ContainsFunc(names, func(name string) bool { return assignors[name] == nil })
	if isUnknown && !strings.EqualFold(props["group.protocol"], "consumer") {
		return nil, fmt.Errorf("unsupported --assignment-strategy %s: use RangeAssignor, RoundRobinAssignor, "+
			"StickyAssignor or CooperativeStickyAssignor", strategy)
	}
	props["partition.assignment.strategy"] = strings.Join(names, ",")
	return c.readClientConfig(topicConsumer, "", props)
}

// verifiableMember returns the options of the verifiable consumer's client.
func (c *call) verifiableMember(cfg *clientConfig, e *events) []kgo.Opt {
	onRebalance := func(name string) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(ctx context.Context, client *kgo.Client, changed map[string][]int32) {
			partitions := []any{}
			for _, p := range slices.Sorted(slices.Values(changed[c.text("topic")])) {
				partitions = append(partitions, object("topic", c.text("topic"), "partition", p))
			}
			if name == "partitions_revoked" && len(partitions) == 0 {
				return
			}
			if name == "partitions_revoked" && cfg.autoCommit {
				// Commit before giving up the partitions. Otherwise their next owner would get duplicates.
				_ = client.CommitMarkedOffsets(ctx)
			}
			e.print(name, "partitions", partitions)
		}
	}
	opts := append(slices.Concat(cfg.opts, cfg.memberOptions()),
		kgo.ConsumeResetOffset(cfg.reset.offset()), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(onRebalance("partitions_assigned")),
		kgo.OnPartitionsRevoked(onRebalance("partitions_revoked")),
		kgo.OnPartitionsLost(onRebalance("partitions_revoked")))
	if cfg.autoCreate {
		opts = append(opts, kgo.AllowAutoTopicCreation())
	}
	if cfg.autoCommit {
		return append(opts, kgo.AutoCommitMarks())
	}
	return append(opts, kgo.DisableAutoCommit())
}

// pollRecords is the Java consumer's default max.poll.records.
const pollRecords = 500

func (c *call) consumeVerifiably() error {
	left, err := c.number("max-messages", -1)
	if err = cmp.Or(c.need("topic", "group-id"), err); err != nil {
		return err
	}
	props, err := c.clientProperties([]string{"consumer.config", "command-config"}, nil)
	if err != nil {
		return err
	}
	cfg, err := c.verifiableConfig(props)
	if err != nil {
		return err
	}
	e := &events{c: c}
	e.print("startup_complete")
	if err := c.connect(props, c.verifiableMember(cfg, e)...); err != nil {
		return err
	}
	if left != 0 {
		onJoined := func() { e.print("partitions_assigned", "partitions", []any{}) }
		c.awaitTopicAsMember(c.text("topic"), cfg.consumerProtocol, onJoined)
		c.client.AddConsumeTopics(c.text("topic"))
	}
	for left != 0 && err == nil && c.ctx.Err() == nil {
		fetches := c.client.PollRecords(c.ctx, pollRecords)
		err = c.fetchError(fetches)
		if fetches.NumRecords() > 0 {
			left -= c.reportAndCommit(e, fetches, left)
		}
		c.client.AllowRebalance()
	}
	interrupted := c.ctx.Err() != nil
	if interrupted {
		e.print("shutdown_requested")
	}
	c.client.Close()
	e.print("shutdown_complete")
	if !interrupted {
		e.print("shutdown_requested") // like the shutdown hook of Kafka's tool
	}
	return err
}

// reportAndCommit prints and commits the records of a poll, up to limit records unless limit is negative. It returns
// the number of records printed.
func (c *call) reportAndCommit(e *events, fetches kgo.Fetches, limit int64) (count int64) {
	var summaries, offsets []any
	var last []*kgo.Record
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		records := p.Records
		if limit >= 0 {
			records = records[:min(int64(len(records)), limit-count)]
		}
		if len(records) == 0 {
			return
		}
		for _, r := range records {
			if c.has("verbose") {
				e.print("record_data", "key", textOrNull(r.Key), "value", textOrNull(r.Value), "topic", r.Topic, "partition",
					r.Partition, "offset", r.Offset)
			}
		}
		r := records[len(records)-1]
		count, last = count+int64(len(records)), append(last, r)
		summaries = append(summaries, object("topic", r.Topic, "partition", r.Partition, "count", len(records),
			"minOffset", records[0].Offset, "maxOffset", r.Offset))
		offsets = append(offsets, object("topic", r.Topic, "partition", r.Partition, "offset", r.Offset+1))
	})
	e.print("records_consumed", "count", fetches.NumRecords(), "partitions", summaries)
	if c.has("enable-autocommit") {
		c.client.MarkCommitRecords(last...)
		return count
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), adminTimeout)
	defer cancel()
	if err := c.client.CommitRecords(ctx, last...); err != nil {
		e.print("offsets_committed", "offsets", offsets, "error", err.Error(), "success", false)
	} else {
		e.print("offsets_committed", "offsets", offsets, "success", true)
	}
	return count
}
