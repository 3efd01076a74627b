package kafka

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/errno"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

func consumerTool() tool {
	return tool{"This tool helps to read data from Kafka topics and outputs it to standard output.", []option{
		connection[0], connection[1],
		{"topic", "<NAME>", "The topic."},
		{"include", "<EXPRESSION>", "Regular expression of the topics to consume."},
		{"partition", "<N>", "The partition to read. Without --offset, start at its end."},
		{"offset", "<OFFSET>", "Offset to start at: a number, earliest or latest."},
		{"from-beginning", "", "Start at the earliest record, unless the group has committed offsets."},
		{"max-messages", "<N>", "Exit after this many records."},
		{"timeout-ms", "<MS>", "Exit if no record arrives for this long."},
		{"group", "<NAME>", "Consumer group ID. By default, no group is used."},
		{"isolation-level", "<LEVEL>", "Isolation level. read_committed skips records of open and aborted transactions."},
		{"formatter-property", "<NAME=VALUE>", "A formatter property: print.key, print.value, print.headers, " +
			"print.timestamp, print.partition, print.offset, key.separator, line.separator, headers.separator, null.literal. " +
			"Repeatable."},
		{"property", "<NAME=VALUE>", "Deprecated; use --formatter-property. Repeatable."},
		{"formatter-config", "<FILE>", "Properties file for the formatter."},
		{"key-deserializer", "<CLASS>", "Class name of the key deserializer, such as LongDeserializer."},
		{"value-deserializer", "<CLASS>", "Class name of the value deserializer."},
		{"command-property", "<NAME=VALUE>", "A consumer property. Repeatable."},
		{"consumer-property", "<NAME=VALUE>", "Deprecated; use --command-property. Repeatable."},
		{"consumer.config", "<FILE>", "Deprecated; use --command-config."},
		{"formatter", "<CLASS>", "Formatter class: DefaultMessageFormatter, or NoOpMessageFormatter, which prints nothing. " +
			"For internal topics: OffsetsMessageFormatter, GroupMetadataMessageFormatter, TransactionLogMessageFormatter, " +
			"ShareGroupMessageFormatter or ShareGroupStateMessageFormatter. For records with schemas: AvroMessageFormatter, " +
			"ProtobufMessageFormatter or JsonSchemaMessageFormatter, which accept the properties schema.registry.url and " +
			"print.schema.ids."},
		{"skip-message-on-error", "", "Skip records that can't be formatted."},
		{"enable-systest-events", "", ignored}, {"new-consumer", "", ignored},
	}, (*call).consume}
}

func (c *call) consume() error {
	if c.has("topic") == c.has("include") {
		return usageErrorf("Exactly one of the following arguments is required: [topic], [include]")
	}
	if err := c.needOne("topic"); err != nil {
		return err
	}
	limit, err := c.number("max-messages", -1)
	if err != nil {
		return err
	}
	if limit < -1 { // only -1 means no limit
		limit = 0
	}
	idle, err := c.number("timeout-ms", -1)
	if err != nil {
		return err
	}
	if c.has("partition") && c.has("group") {
		return usageErrorf("Options group and partition cannot be specified together.")
	}
	level := strings.TrimSpace(c.text("isolation-level"))
	if level != "" && level != "read_committed" && level != "read_uncommitted" {
		return usageErrorf("Invalid value %s for configuration isolation.level: must be read_committed or read_uncommitted", level)
	}
	format, err := c.formatter()
	if err != nil {
		return err
	}
	props, err := c.clientProperties([]string{"consumer.config", "command-config"},
		[]string{"consumer-property", "command-property"})
	if err != nil {
		return err
	}
	if err := c.checkGroupIDs(); err != nil {
		return err
	}
	if level != "" {
		props["isolation.level"] = level
	}
	if c.has("group") {
		props["group.id"] = c.text("group")
	}
	if c.has("from-beginning") {
		if reset := strings.TrimSpace(props["auto.offset.reset"]); reset != "" && reset != "earliest" {
			return fmt.Errorf("Can't simultaneously specify --from-beginning and 'auto.offset.reset=%s', please "+
				"remove one option", reset)
		}
		props["auto.offset.reset"] = "earliest"
	}
	if idle > 0 {
		c.connectTimeout = min(time.Duration(idle)*time.Millisecond, kafkaclient.DefaultConnectTimeout)
	}
	if err := c.connectConsumer("console-consumer", props, limit); err != nil {
		return err
	}
	count, unwritten := int64(0), error(nil)
	for count != limit && unwritten == nil {
		ctx, cancel := c.ctx, func() {}
		if idle >= 0 {
			ctx, cancel = context.WithTimeout(c.ctx, time.Duration(idle)*time.Millisecond)
		}
		fetches := c.client.PollFetches(ctx)
		ended := ctx.Err() != nil
		cancel()
		failure := c.fetchError(fetches)
		if fetches.NumRecords() == 0 && failure != nil {
			return failure
		}
		if fetches.NumRecords() == 0 && ended {
			if c.ctx.Err() == nil {
				fmt.Fprintln(c.Err, formatException(exception(kerr.RequestTimedOut.Code,
					new(fmt.Sprintf("no record has arrived for %d ms", idle)))))
			}
			break
		}
		var n int64
		n, unwritten = c.writeRecords(format, fetches, limit-count)
		count += n
		if failure != nil && count != limit { // the records in front of a corrupt batch arrive together with its error
			return errors.Join(failure, c.commit())
		}
	}
	if err := c.commit(); err != nil {
		return err
	}
	fmt.Fprintf(c.Err, "Processed a total of %d messages\n", count)
	if errno.Is(unwritten, syscall.EPIPE) {
		return nil // standard output was closed, for example by head
	}
	return unwritten
}

// checkGroupIDs returns an error if --group, the client properties and the config file specify different group IDs.
func (c *call) checkGroupIDs() error {
	// The error is ignored, because the file has already been validated.
	ofFile, _ := c.clientProperties([]string{"consumer.config", "command-config"}, nil)
	ofLine, _ := c.clientProperties(nil, []string{"consumer-property", "command-property"})
	names := slices.DeleteFunc([]string{c.text("group"), ofLine["group.id"], ofFile["group.id"]},
		func(name string) bool { return name == "" })
	if names = slices.Compact(names); len(names) > 1 {
		return usageErrorf("The group ids provided in different places (directly using '--group', via '--command-property', or "+
			"via '--command-config') do not match. Detected group ids: '%s'", strings.Join(names, "', '"))
	}
	return nil
}

// fetchError returns a poll's first non-retriable error, and prints the retriable ones.
func (c *call) fetchError(fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		if errors.Is(e.Err, context.DeadlineExceeded) || errors.Is(e.Err, context.Canceled) {
			continue
		}
		if corrupt := kafkaclient.CorruptBatch(topicPartition{e.Topic, e.Partition}.String(), e.Err); corrupt != nil {
			return corrupt
		}
		if known := (*kerr.Error)(nil); errors.As(e.Err, &known) && !known.Retriable {
			return fmt.Errorf("%s: %w", cmp.Or(e.Topic, c.text("group")), e.Err)
		}
		if isNoOffset(e.Err) {
			return noOffsetError(fmt.Sprintf("%s: %v", topicPartition{e.Topic, e.Partition}, e.Err))
		}
		if e.Topic == "" {
			fmt.Fprintln(c.Err, formatException(e.Err))
			continue
		}
		fmt.Fprintf(c.Err, "%s-%d: %s\n", e.Topic, e.Partition, formatException(e.Err))
	}
	return nil
}

// commit commits the consumed offsets, even after Ctrl-C. Without a group or enable.auto.commit, it does nothing.
func (c *call) commit() error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), adminTimeout)
	defer cancel()
	return c.client.CommitMarkedOffsets(ctx)
}

// writeSize is the size of each write to standard output. It is small so that, if the output is closed, the committed
// offsets stay close to the records that were actually printed.
const writeSize = 4 << 10

// writeRecords prints up to limit records, or all if limit is negative, and marks the printed ones for commit. It
// returns the number of records printed.
func (c *call) writeRecords(write formatter, fetches kgo.Fetches, limit int64) (count int64, err error) {
	var out bytes.Buffer
	var waiting []*kgo.Record
	flush := func() error {
		if _, err := c.Out.Write(out.Bytes()); err != nil {
			return err
		}
		c.client.MarkCommitRecords(waiting...)
		count += int64(len(waiting))
		waiting = waiting[:0]
		out.Reset()
		return nil
	}
	for r := range fetches.RecordsAll() {
		if count+int64(len(waiting)) == limit {
			break
		}
		if err := write(&out, r); err != nil {
			err = fmt.Errorf("offset %d of %s: %w", r.Offset, topicPartition{r.Topic, r.Partition}, err)
			if !c.has("skip-message-on-error") {
				err = cmp.Or(flush(), err)
				return count, err
			}
			fmt.Fprintf(c.Err, "skipped: %s\n", text.Printable(err.Error()))
		}
		waiting = append(waiting, r)
		if out.Len() >= writeSize {
			if err := flush(); err != nil {
				return count, err
			}
		}
	}
	err = flush()
	return count, err
}

// connectConsumer connects a client that reads what the command line selects. limit is the number of records wanted.
func (c *call) connectConsumer(clientID string, props map[string]string, limit int64) error {
	kind := topicConsumer
	if c.has("include") {
		kind = patternConsumer
	}
	cfg, err := c.readClientConfig(kind, clientID, props)
	if err != nil {
		return err
	}
	if c.has("from-beginning") && c.has("offset") {
		return usageErrorf("Options from-beginning and offset cannot be specified together.")
	}

	selection := c.subscription
	if c.has("partition") {
		selection = c.assignment
	}
	opts, err := selection(cfg)
	if err != nil {
		return err
	}
	if limit == 0 {
		opts = nil // kgo joins its group even if it is never polled, and would commit the initial positions
	}
	return c.connect(props, append(opts, cfg.opts...)...)
}

// assignment returns the client options for reading --partition, which uses no group.
func (c *call) assignment(cfg *clientConfig) ([]kgo.Opt, error) {
	if !c.has("topic") {
		return nil, usageErrorf("The topic is required when partition is specified.")
	}
	partition, err := c.int32("partition", 0)
	if err != nil {
		return nil, err
	}
	begin := kgo.NewOffset().AtEnd()
	if cfg.reset.strategy == resetToEarliest {
		begin = kgo.NewOffset().AtStart()
	}
	if begin, err = parseStartOffset(c.text("offset"), begin); err != nil {
		return nil, err
	}

	outOfRange := cfg.reset.offset()
	if cfg.reset.strategy == noReset {
		outOfRange = kgo.NoResetOffset()
	}
	return []kgo.Opt{kgo.ConsumeResetOffset(outOfRange),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{c.text("topic"): {partition: begin}})}, nil
}

// subscription returns the client options for reading --topic or --include.
func (c *call) subscription(cfg *clientConfig) ([]kgo.Opt, error) {
	if c.has("offset") {
		return nil, usageErrorf("The partition is required when offset is specified.")
	}
	opts := []kgo.Opt{kgo.ConsumeResetOffset(cfg.reset.offset())}
	if c.has("include") {
		if c.text("include") == "" {
			return nil, illegalArgumentf("--include is empty. To read all topics, pass '.*'")
		}
		e, err := pattern(c.text("include"))
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.ConsumeRegex(), kgo.ConsumeTopics(e.String()))
	} else {
		if strings.TrimSpace(c.text("topic")) == "" {
			return nil, illegalArgumentf("--topic is empty. Pass the name of a topic")
		}
		opts = append(opts, kgo.ConsumeTopics(c.text("topic")))
		if cfg.autoCreate {
			opts = append(opts, kgo.AllowAutoTopicCreation())
		}
	}

	if cfg.group != "" {
		return append(opts, c.membership(cfg)...), nil
	}
	if cfg.reset.strategy == noReset {
		return nil, noOffsetError("auto.offset.reset=none needs committed offsets. Pass --group")
	}
	return opts, nil
}

// parseStartOffset parses --offset.
func parseStartOffset(s string, otherwise kgo.Offset) (kgo.Offset, error) {
	switch strings.ToLower(s) {
	case "":
		return otherwise, nil
	case "earliest":
		return kgo.NewOffset().AtStart(), nil
	case "latest":
		return kgo.NewOffset().AtEnd(), nil
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n < 0 {
		return otherwise, usageErrorf("The provided offset value '%s' is incorrect. Valid values are 'earliest', 'latest', or a "+
			"non-negative long.", s)
	}
	return kgo.NewOffset().At(n), nil
}
