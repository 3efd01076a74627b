package kafka

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

func producerTool() tool {
	return tool{"This tool helps to read data from standard input and publish it to Kafka.", []option{
		connection[0], connection[1],
		{"topic", "<NAME>", "The topic."},
		{"reader-property", "<NAME=VALUE>",
			"A line reader property: parse.key, parse.headers, key.separator, headers.delimiter, headers.separator, " +
				"headers.key.separator, null.marker, ignore.error. Repeatable."},
		{"property", "<NAME=VALUE>", "Deprecated; use --reader-property. Repeatable."},
		{"reader-config", "<FILE>", "Properties file for the line reader."},
		{"command-property", "<NAME=VALUE>", "A producer property. Repeatable."},
		{"producer-property", "<NAME=VALUE>", "Deprecated; use --command-property. Repeatable."},
		{"producer.config", "<FILE>", "Deprecated; use --command-config."},
		{"compression-codec", "[CODEC]", "Compression codec: none, gzip, snappy, lz4 or zstd. Without a value, gzip is " +
			"used."},
		{"request-required-acks", "<-1|0|1|all>", "Required acknowledgements (acks)."},
		{"sync", "", "Send records synchronously, one at a time."},
		{"batch-size", "<BYTES>", ignored},
		{"timeout", "<MS>", ignored},
		{"line-reader", "<CLASS>", "Line reader class: LineMessageReader. To encode JSON input with a schema, use " +
			"AvroMessageReader, ProtobufMessageReader or JsonSchemaMessageReader, and set schema.registry.url and one of " +
			"value.schema, value.schema.file and value.schema.id."},
		{"max-block-ms", "<MS>", ignored}, {"max-memory-bytes", "<BYTES>", ignored},
		{"max-partition-memory-bytes", "<BYTES>", ignored}, {"message-send-max-retries", "<N>", ignored},
		{"metadata-expiry-ms", "<MS>", ignored}, {"request-timeout-ms", "<MS>", ignored}, {"retry-backoff-ms", "<MS>",
			ignored},
		{"socket-buffer-size", "<BYTES>", ignored},
	}, (*call).produce}
}

// ignored is the help text of options that are accepted but have no effect.
const ignored = "Accepted for compatibility; has no effect."

func (c *call) produce() error {
	if err := cmp.Or(c.need("topic"), c.needOne("topic")); err != nil {
		return err
	}
	reader, err := c.lineReader()
	if err != nil {
		return err
	}
	// As in Kafka, the reader chooses the topic, and only a property on the command line overrides --topic.
	ofLine, _ := c.clientProperties(nil, []string{"property", "reader-property"}) // lineReader has validated them
	if topic, isSet := ofLine["topic"]; isSet {
		c.arguments["topic"] = []string{topic}
	}
	props, err := c.clientProperties([]string{"producer.config", "command-config"},
		[]string{"producer-property", "command-property"})
	if err != nil {
		return err
	}
	cfg, err := c.consoleProducerConfig(props)
	if err != nil {
		return err
	}

	out, err := c.connectSender(cfg, props, cmp.Or(cfg.maxRequestBytes, lookup.DefaultBatchBytes))
	if err != nil {
		return err
	}
	defer out.close()
	encode, err := c.schemaReader(reader.props)
	if err != nil {
		return err
	}

	var failed atomic.Int64
	done := func(_ *kgo.Record, err error) {
		if err != nil && failed.Add(1) == 1 {
			out.reportFailure(err)
		}
	}
	prompt := kafkaclient.IsTerminal(c.In)
	input := kafkaclient.NewRecordInput(c.ctx, c.In)
	lines := bufio.NewReaderSize(input, lineBuffer)
	for number := 1; ; number++ {
		if prompt {
			c.printf(">")
		}
		line, err := lines.ReadString('\n')
		endOfInput := line == "" && err != nil
		if endOfInput || errors.Is(err, context.Canceled) {
			break
		}

		line = strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r")
		// If reading has failed at the limit, the part that was read exceeds it.
		if tooLarge := input.EndRecord(len(line)); tooLarge != nil {
			return errors.Join(out.flush(), fmt.Errorf("line %d: %w", number, tooLarge))
		}
		r, problem := reader.record(line, number)
		if problem == nil {
			if problem = encode(r); problem != nil {
				problem = fmt.Errorf("line %d: %w", number, problem)
			}
		}
		if problem != nil {
			return errors.Join(out.flush(), problem)
		}

		if err := out.send(r, done); err != nil {
			return err
		}
		if c.has("sync") {
			if err := out.flush(); err != nil {
				return err
			}
		}
		stopsAtFailure := c.has("sync") && failed.Load() > 0
		if err != nil || stopsAtFailure {
			break
		}
	}

	if err := out.flush(); err != nil {
		return err
	}
	if n := failed.Load(); n > 0 {
		return fmt.Errorf("failed to produce %d records", n)
	}
	return nil
}

// lineBuffer is the size of the input buffer in bytes. Lines may be longer.
const lineBuffer = 64 << 10

// consoleProducerConfig reads the console producer's properties, which its options override.
func (c *call) consoleProducerConfig(props map[string]string) (*clientConfig, error) {
	props["acks"] = cmp.Or(c.text("request-required-acks"), props["acks"])
	if c.has("compression-codec") {
		props["compression.type"] = cmp.Or(c.text("compression-codec"), "gzip")
	} else if _, err := kafkaclient.ProducerOptions(strings.TrimSpace(props["compression.type"]), ""); err != nil {
		delete(props, "compression.type") // Kafka's tool overrides this property, so no value of it is an error
	}
	return c.readClientConfig(plainProducer, "console-producer", props)
}

// lineReader parses input lines into records, like Kafka's LineMessageReader.
type lineReader struct {
	keys, headers, lenient                             bool
	keySeparator, headersEnd, headerSeparator, nameEnd string
	headerPattern                                      *regexp.Regexp // nil if headerSeparator is literal
	null                                               *string
	props                                              map[string]string // all properties
}

func (c *call) lineReader() (lineReader, error) {
	r := lineReader{keySeparator: "\t", headersEnd: "\t", headerSeparator: ",", nameEnd: ":"}
	class := className(c.text("line-reader"))
	_, hasSchema := schemaTypes[strings.TrimSuffix(class, "MessageReader")]
	if class != "" && class != "LineMessageReader" && !hasSchema {
		return r, fmt.Errorf("unsupported line reader %s: %w. Use one of the readers that --help lists",
			c.text("line-reader"), errJavaClass)
	}

	props, err := c.componentProperties("reader-config", "property", "reader-property")
	if err != nil {
		return r, err
	}
	r.props = props
	for name, value := range props {
		switch name {
		case "parse.key":
			r.keys = isTrue(value)
		case "parse.headers":
			r.headers = isTrue(value)
		case "ignore.error":
			r.lenient = isTrue(value)
		case "key.separator":
			r.keySeparator = value
		case "headers.delimiter":
			r.headersEnd = value
		case "headers.separator":
			r.headerSeparator = value
		case "headers.key.separator":
			r.nameEnd = value
		case "null.marker":
			r.null = &value
		}
	}
	if r.headers {
		r.headerPattern, err = separatorPattern("headers.separator", r.headerSeparator)
	}
	return r, err
}

// componentProperties returns the properties of a formatter or line reader: those in a file, overridden by those on the
// command line.
func (c *call) componentProperties(file string, options ...string) (map[string]string, error) {
	return c.clientProperties([]string{file}, options)
}

func isTrue(s string) bool { return strings.EqualFold(strings.TrimSpace(s), "true") }

// record parses a line into a value and, if enabled, headers and a key. number is the line number for error messages.
func (l lineReader) record(line string, number int) (*kgo.Record, error) {
	r := &kgo.Record{}
	rest := line
	take := func(separator, name string) (string, bool, error) {
		part, after, found := strings.Cut(rest, separator)
		if found {
			rest = after
			return part, true, nil
		}
		if l.lenient {
			return "", false, nil
		}
		return "", false, fmt.Errorf("No %s found on line number %d: '%s'", name, number, line)
	}
	if l.headers {
		part, found, err := take(l.headersEnd, "headers delimiter")
		if err != nil {
			return nil, err
		}
		if found && !l.isNull(part) {
			if r.Headers, err = l.parseHeaders(part, number, line); err != nil {
				return nil, err
			}
		}
	}
	if l.keys {
		part, found, err := take(l.keySeparator, "key separator")
		if err != nil {
			return nil, err
		}
		if found {
			r.Key = l.bytes(part)
		}
	}
	r.Value = l.bytes(rest)
	return r, nil
}

func (l lineReader) isNull(s string) bool { return l.null != nil && s == *l.null }

func (l lineReader) bytes(s string) []byte {
	if l.isNull(s) {
		return nil
	}
	return []byte(s)
}

func (l lineReader) parseHeaders(s string, number int, line string) (all []kgo.RecordHeader, err error) {
	for _, part := range splitLikeJava(s, l.headerSeparator, l.headerPattern) {
		name, value, found := strings.Cut(part, l.nameEnd)
		switch {
		case found:
			all = append(all, kgo.RecordHeader{Key: name, Value: l.bytes(value)})
		case l.lenient:
			all = append(all, kgo.RecordHeader{Key: name})
		default:
			return nil, fmt.Errorf("No header key separator found in pair '%s' on line number %d: '%s'",
				part, number, line)
		}
	}
	return all, nil
}
