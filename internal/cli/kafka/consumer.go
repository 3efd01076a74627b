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
	idle, err := c.number("timeout-ms", -1)
	if err != nil {
		return err
	}
	if c.has("partition") && c.has("group") {
		return usageErrorf("Options group and partition cannot be specified together.")
	}
	if level := c.text("isolation-level"); level != "" && level != "read_committed" && level != "read_uncommitted" {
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
	opts, group, err := c.consumerOptions(props)
	if err != nil {
		return err
	}
	if idle > 0 {
		c.connectTimeout = min(time.Duration(idle)*time.Millisecond, kafkaclient.DefaultConnectTimeout)
	}
	if err := c.connect(props, opts...); err != nil {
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
		if err := c.fetchError(fetches); err != nil {
			return err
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
	}
	if group {
		if err := c.commit(); err != nil {
			return err
		}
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
		if known := (*kerr.Error)(nil); errors.As(e.Err, &known) && !known.Retriable {
			return fmt.Errorf("%s: %w", cmp.Or(e.Topic, c.text("group")), e.Err)
		}
		if e.Topic == "" {
			fmt.Fprintln(c.Err, formatException(e.Err))
			continue
		}
		fmt.Fprintf(c.Err, "%s-%d: %s\n", e.Topic, e.Partition, formatException(e.Err))
	}
	return nil
}

// commit commits the consumed offsets, even after Ctrl-C.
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

// consumerOptions converts command-line options and Java consumer properties to client options. The result group is
// true if offsets are committed for a consumer group.
func (c *call) consumerOptions(props map[string]string) (opts []kgo.Opt, group bool, err error) {
	if id := props["client.id"]; id != "" {
		opts = append(opts, kgo.ClientID(id))
	} else {
		opts = append(opts, kgo.ClientID("console-consumer"))
	}
	if reset := props["auto.offset.reset"]; c.has("from-beginning") && reset != "" && reset != "earliest" {
		return nil, false, fmt.Errorf("Can't simultaneously specify --from-beginning and 'auto.offset.reset=%s', please "+
			"remove one option", reset)
	}
	if c.has("from-beginning") && c.has("offset") {
		return nil, false, usageErrorf("Options from-beginning and offset cannot be specified together.")
	}
	begin := kgo.NewOffset().AtEnd()
	if c.has("from-beginning") || props["auto.offset.reset"] == "earliest" {
		begin = kgo.NewOffset().AtStart()
	}
	if cmp.Or(c.text("isolation-level"), props["isolation.level"]) == "read_committed" {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if c.has("partition") {
		if !c.has("topic") {
			return nil, false, usageErrorf("The topic is required when partition is specified.")
		}
		n, err := c.number("partition", 0)
		if err != nil {
			return nil, false, err
		}
		// If --offset is out of range, fall back to the position that applies without --offset.
		opts = append(opts, kgo.ConsumeResetOffset(begin))
		if begin, err = parseStartOffset(c.text("offset"), begin); err != nil {
			return nil, false, err
		}
		return append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{c.text("topic"): {int32(n): begin}})),
			false, nil
	} else if c.has("offset") {
		return nil, false, usageErrorf("The partition is required when offset is specified.")
	}
	if c.has("include") {
		e, err := pattern(c.text("include"))
		if err != nil {
			return nil, false, err
		}
		opts = append(opts, kgo.ConsumeRegex(), kgo.ConsumeTopics(e.String()))
	} else {
		opts = append(opts, kgo.ConsumeTopics(c.text("topic")), kgo.AllowAutoTopicCreation())
	}
	name := props["group.id"]
	if c.has("group") {
		name = c.text("group")
	}
	if name != "" {
		opts = append(opts, c.membership(name, props, begin == kgo.NewOffset().AtStart())...)
	}
	return append(opts, kgo.ConsumeResetOffset(begin)), name != "", nil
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
