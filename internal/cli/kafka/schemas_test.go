package kafka_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/kbrokertest"
)

// console calls the console tools with one broker and its registry.
type console struct {
	t *testing.T
	b *kbrokertest.Broker
}

func startConsole(t *testing.T) console {
	return console{t, kbrokertest.Start(t, kbrokertest.Flag("http", "127.0.0.1:0"))}
}

// call returns a tool's standard output followed by its standard error, and its exit code. Arguments that contain = are
// passed as properties.
func (c console) call(input, tool string, words ...string) (string, int) {
	args := []string{"--bootstrap-server", c.b.Addr(), "--property",
		"schema.registry.url=http://" + c.b.HTTPAddr() + "/registry"}
	for _, word := range words {
		if strings.Contains(word, "=") {
			args = append(args, "--property", word)
		} else {
			args = append(args, strings.Fields(word)...)
		}
	}
	var out bytes.Buffer
	code := kafka.Call(c.t.Context(), tool, args, kafka.IO{In: strings.NewReader(input), Out: &out, Err: &out})
	return out.String(), code
}

// want calls a tool, whose output must begin with this text.
func (c console) want(code int, begin, input, tool string, words ...string) {
	c.t.Helper()
	if out, got := c.call(input, tool, words...); got != code || !strings.HasPrefix(out, begin) {
		c.t.Errorf("%s %q ends with %d and prints %q; want %d and %q", tool, words, got, out, code, begin)
	}
}

const noteAvro = `value.schema={"type":"record","name":"shop.Order","fields":[{"name":"note","type":["null","string"]}]}`

func TestSchemaConsoles_write_and_read_each_language(t *testing.T) {
	c := startConsole(t)
	for language, test := range map[string]struct{ schema, line, payload string }{
		"avro":        {noteAvro, `{"note":{"string":"a"}}`, "\x02\x02a"},
		"protobuf":    {`value.schema=syntax = "proto3"; message M { string the_note = 1; }`, `{"theNote":"a"}`, "\x00\x0a\x01a"},
		"json-schema": {`value.schema={"type":"object","properties":{"note":{"type":"string"}}}`, `{"note":"a"}`, `{"note":"a"}`},
	} {
		tool, topic := "kafka-"+language+"-console-", "--topic "+language
		c.want(0, "", test.line+"\n", tool+"producer", topic, test.schema)
		c.want(1, tool+"producer: line 1: ", "[5]\n", tool+"producer", topic, test.schema)
		if written := c.b.Records(t, language, 1); len(written) != 1 || string(written[0].Value[5:]) != test.payload {
			t.Errorf("%s has %+v", language, written)
		}
		c.want(0, test.line+"\n", "", tool+"consumer", topic, "--from-beginning --max-messages 1")
	}
}

func TestSchemaConsoles_print_invalid_JSON_on_request(t *testing.T) {
	c := startConsole(t)
	const tool, all = "kafka-json-schema-console-", "--topic j --from-beginning --max-messages 2"
	c.want(0, "", "1", tool+"producer", "--topic j", `value.schema={"type":"integer"}`)
	c.b.Produce(t, "j", kbrokertest.NewRecord{Value: append(c.b.Records(t, "j", 1)[0].Value[:5:5], "true"...)})
	c.want(0, "1\ntrue\n", "", tool+"consumer", all, "json.fail.invalid.schema=false")
	c.want(1, "1\n", "", tool+"consumer", all)
}

func TestSchemaConsoles_take_the_properties_of_the_originals(t *testing.T) {
	c := startConsole(t)
	const producer, consumer = "kafka-avro-console-producer", "kafka-avro-console-consumer"
	const line, all = `{"note":null}`, "--from-beginning --max-messages 1"
	c.want(1, producer+": Must provide the value schema", line, producer, "--topic a")
	c.want(1, producer+": a-value: ", line, producer, "--topic a", noteAvro, "auto.register.schemas=false")
	c.want(0, "", `"k":`+line, producer, "--topic a", noteAvro, "parse.key=true", "key.separator=:", `key.schema="string"`)
	c.want(0, "Offset:0\t\"k\"|1\t"+line+"|2\n", "", "kafka-console-consumer", "--topic a", all, "print.key=true",
		"--formatter io.confluent.kafka.formatter.AvroMessageFormatter", "print.offset=true", "print.schema.ids=true",
		"schema.id.separator=|")

	const kafkas = "org.apache.kafka.common.serialization."
	c.want(0, "", "-2\t"+line, producer, "--topic b", "value.schema.id=2", "parse.key=true",
		"key.serializer="+kafkas+"IntegerSerializer",
		"value.subject.name.strategy=io.confluent.kafka.serializers.subject.TopicRecordNameStrategy")
	c.want(0, "-2\t"+line+"\n", "", consumer, "--topic b", all, "print.key=true",
		"key.deserializer="+kafkas+"IntegerDeserializer")
	if out, code := c.call("", consumer, "--topic b", all, "print.key=true"); code != 1 ||
		!strings.Contains(out, "Unknown magic byte!") {
		t.Errorf("a key without a schema: exit code %d, %q", code, out)
	}
	// The strategy has registered it under the record's name only.
	c.want(1, producer+": b-value: ", line, producer, "--topic b", noteAvro, "auto.register.schemas=false")
	c.want(0, "", line, producer, "--topic b", noteAvro, "auto.register.schemas=false",
		"value.subject.name.strategy=TopicRecordNameStrategy")
}
