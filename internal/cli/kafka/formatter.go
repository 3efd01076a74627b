package kafka

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// formatter formats a record like a Java MessageFormatter. On error, it writes nothing.
type formatter func(out *bytes.Buffer, r *kgo.Record) error

// className returns the simple name of a Java class, without its package and enclosing classes.
func className(class string) string { return class[strings.LastIndexAny(class, ".$")+1:] }

// formatter returns the formatter selected on the command line.
func (c *call) formatter() (formatter, error) {
	props, err := c.componentProperties("formatter-config", "property", "formatter-property")
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"key", "value"} {
		props[name+".deserializer"] = cmp.Or(c.text(name+"-deserializer"), props[name+".deserializer"])
	}
	name := className(c.text("formatter"))
	if kinds := internalRecords(name); kinds != nil {
		return kinds.write, nil
	}
	if _, known := schemaTypes[strings.TrimSuffix(name, "MessageFormatter")]; known {
		return c.schemaFormatter(props)
	}
	switch name {
	case "", "DefaultMessageFormatter", "LoggingMessageFormatter":
		f, err := newFormat(props)
		return f.write, err
	case "NoOpMessageFormatter":
		return func(*bytes.Buffer, *kgo.Record) error { return nil }, nil
	}
	return nil, fmt.Errorf("unsupported formatter %s: kbroker doesn't run Java classes. Use one of the formatters that "+
		"--help lists", c.text("formatter"))
}

// format holds the configuration of Kafka's DefaultMessageFormatter.
type format struct {
	timestamp, partition, offset, headers, key, value, epoch, delivery bool
	separator, end, headerSeparator, null                              string
	keyText, valueText, headerText                                     deserializer
}

// newFormat parses the properties of the default formatter.
func newFormat(props map[string]string) (f format, err error) {
	f = format{value: true, separator: "\t", end: "\n", headerSeparator: ",", null: "null"}
	shown := map[string]*bool{"print.timestamp": &f.timestamp, "print.partition": &f.partition, "print.offset": &f.offset,
		"print.headers": &f.headers, "print.key": &f.key, "print.value": &f.value, "print.epoch": &f.epoch,
		"print.delivery": &f.delivery}
	texts := map[string]*string{"key.separator": &f.separator, "line.separator": &f.end,
		"headers.separator": &f.headerSeparator, "null.literal": &f.null}
	for name, value := range props {
		if p, ok := shown[name]; ok {
			*p = isTrue(value)
		} else if p, ok := texts[name]; ok {
			*p = value
		}
	}
	for name, d := range map[string]*deserializer{"key": &f.keyText, "value": &f.valueText, "headers": &f.headerText} {
		if *d, err = deserializerOf(name+".deserializer", props); err != nil {
			return f, err
		}
	}
	return f, nil
}

// metadataColumns returns the enabled metadata columns of a record, such as its timestamp, partition and offset.
func (f format) metadataColumns(r *kgo.Record) (columns []string) {
	if f.timestamp {
		kind := "CreateTime"
		if r.Attrs.TimestampType() == 1 {
			kind = "LogAppendTime"
		}
		columns = append(columns, fmt.Sprintf("%s:%d", kind, r.Timestamp.UnixMilli()))
	}
	if f.partition {
		columns = append(columns, fmt.Sprintf("Partition:%d", r.Partition))
	}
	if f.offset {
		columns = append(columns, fmt.Sprintf("Offset:%d", r.Offset))
	}
	if f.delivery {
		columns = append(columns, "Delivery:NOT_PRESENT")
	}
	if f.epoch {
		columns = append(columns, "Epoch:NOT_PRESENT")
	}
	return columns
}

func (f format) write(out *bytes.Buffer, r *kgo.Record) (problem error) {
	line, columns := out.AvailableBuffer(), 0
	startColumn := func() {
		if columns++; columns > 1 {
			line = append(line, f.separator...)
		}
	}
	show := func(b []byte, text deserializer) {
		if b == nil {
			line = append(line, f.null...)
			return
		}
		shown, err := text(r, b)
		line, problem = append(line, shown...), cmp.Or(problem, err)
	}

	for _, column := range f.metadataColumns(r) {
		startColumn()
		line = append(line, column...)
	}
	if f.headers {
		startColumn()
		if len(r.Headers) == 0 {
			line = append(line, "NO_HEADERS"...)
		}
		for i, h := range r.Headers {
			if i > 0 {
				line = append(line, f.headerSeparator...)
			}
			line = append(line, h.Key+":"...)
			show(h.Value, f.headerText)
		}
	}
	if f.key {
		startColumn()
		show(r.Key, f.keyText)
	}
	if f.value {
		startColumn()
		show(r.Value, f.valueText)
	}
	if problem == nil && columns > 0 {
		out.Write(append(line, f.end...))
	}
	return problem
}
