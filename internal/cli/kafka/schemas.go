package kafka

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	clientconn "github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/cli/machine"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/registry/client"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// schemaTypes maps the class name prefixes of Confluent's formatters and readers to schema types.
var schemaTypes = map[string]schema.Type{"Avro": schema.Avro, "Protobuf": schema.Protobuf, "JsonSchema": schema.JSON}

// withClass returns a copy of t in which option defaults to class. It derives tools such as kafka-avro-console-consumer
// from the plain console consumer and producer, by presetting --formatter or --line-reader.
func withClass(t tool, option, class string) tool {
	run := t.run
	t.run = func(c *call) error {
		if !c.has(option) {
			c.arguments[option] = []string{class}
		}
		return run(c)
	}
	return t
}

// defaultRegistryURL is the default schema.registry.url of Confluent's tools.
const defaultRegistryURL = "http://localhost:8081"

// registry returns a client for the schema.registry.url in the properties of a formatter or reader. Without that
// property, it uses the local broker's registry if that belongs to the same cluster, and otherwise defaultRegistryURL.
// The Kafka client must already be connected.
func (c *call) registry(props map[string]string) (*client.Client, error) {
	onHost := machine.IsHost(c.machine)
	props = withRegistryStores(c.machine, props)
	for name := range props {
		if !onHost && strings.HasPrefix(name, "schema.registry.ssl.") {
			return nil, machine.ErrTLS
		}
	}
	o, err := c.registryOptions(props)
	if err != nil {
		return nil, err
	}
	url := props["schema.registry.url"]
	if url == "" && onHost {
		if local, err := clientconn.LocalRegistry(c.ctx, c.client, o); err == nil {
			return local, nil
		}
	}
	if url, err = c.machine.URL(cmp.Or(url, defaultRegistryURL)); err != nil {
		return nil, err
	}
	return client.New(url, o)
}

// registryOptions reads the registry's settings from the properties of a formatter or reader. The login that these may
// inherit is their own sasl.jaas.config, or else that of the Kafka client, or else that of the JAAS file.
func (c *call) registryOptions(props map[string]string) (client.Options, error) {
	ofClient := kafkaclient.Settings{Properties: c.clientProps}
	s := kafkaclient.Settings{Properties: props}
	jaas := cmp.Or(s.Property(jaasConfig), ofClient.Property(jaasConfig))
	if java := config.JavaOptionsOfTools(c.machine.Getenv); jaas == "" && java.JAASPath != "" {
		entry, err := clientLogin(c.machine, java, strings.ToUpper(ofClient.Property("sasl.mechanism")))
		if err == nil {
			jaas = formatJAAS(entry)
		} else if s.InheritsLogin() {
			return client.Options{}, fmt.Errorf("%s: %w", java.JAASPlace, err)
		}
	}
	s.Properties = kafkaclient.Merge(props, map[string]string{jaasConfig: jaas})

	o, err := s.RegistryOptions()
	if s.InheritsLogin() && ofClient.EnablesTLS() {
		o.CheckImpliedHTTP = config.CheckPasswordOverHTTP
	}
	return o, err
}

// schemaFormatter returns a formatter that prints keys and values as JSON, using the schemas that their IDs refer to.
// It stands in for Confluent's Avro, Protobuf and JSON Schema formatters, and decodes all three schema types, whichever
// formatter was selected.
func (c *call) schemaFormatter(props map[string]string) (formatter, error) {
	plainKeys := props["key.deserializer"] != "" && !strings.HasPrefix(props["key.deserializer"], "io.confluent.")
	delete(props, "value.deserializer")
	if !plainKeys {
		delete(props, "key.deserializer")
	}
	f, err := newFormat(props)
	if err != nil {
		return nil, err
	}
	codec := sync.OnceValues(func() (*serde.Codec, error) {
		registry, err := c.registry(props)
		return serde.New(registry, schema.Confluent), err
	})
	separator, set := props["schema.id.separator"]
	if !set {
		separator = "\t"
	}
	failInvalid := isTrue(cmp.Or(props["json.fail.invalid.schema"], "true"))
	decoder := func(part serde.Part) deserializer {
		return func(r *kgo.Record, b []byte) ([]byte, error) {
			codec, err := codec()
			if err != nil {
				return nil, err
			}
			headers := make([]serde.Header, len(r.Headers))
			for i, h := range r.Headers {
				headers[i] = serde.Header(h)
			}
			d, err := codec.Decode(c.ctx, r.Topic, part, b, headers)
			if d.Type == schema.JSON && d.JSON != nil && !failInvalid {
				err = nil // it is JSON, but violates its schema
			}
			switch {
			case errors.Is(err, serde.ErrNoSchema) && part == serde.Key:
				return nil, errors.New("Unknown magic byte! The key has no schema ID (for other keys, use --key-deserializer " +
					"org.apache.kafka.common.serialization.StringDeserializer)")
			case errors.Is(err, serde.ErrNoSchema):
				return nil, errors.New("Unknown magic byte! The value has no schema ID")
			case err != nil:
				return nil, fmt.Errorf("cannot decode the record's %s: %w", part, err)
			case isTrue(props["print.schema.ids"]):
				return fmt.Append(nil, string(d.JSON), separator, d.ID), nil
			}
			return d.JSON, nil
		}
	}
	f.valueText = decoder(serde.Value)
	if !plainKeys {
		f.keyText = decoder(serde.Key)
	}
	return f.write, nil
}

// serializer converts the text of a key or value to bytes.
type serializer func(text []byte) ([]byte, error)

// schemaReader returns a function that encodes a record's key and value according to --line-reader and its properties.
// With LineMessageReader, the function does nothing. The Kafka client must already be connected.
func (c *call) schemaReader(props map[string]string) (func(*kgo.Record) error, error) {
	language, known := schemaTypes[strings.TrimSuffix(className(c.text("line-reader")), "MessageReader")]
	if !known {
		return func(*kgo.Record) error { return nil }, nil
	}
	registry, err := c.registry(props)
	if err != nil {
		return nil, err
	}
	defer registry.Close()
	var key serializer
	if class := props["key.serializer"]; class != "" && !strings.HasPrefix(class, "io.confluent.") {
		key, err = plainSerializer(class)
	} else if isTrue(props["parse.key"]) {
		key, err = c.schemaSerializer(registry, language, serde.Key, props)
	}
	if err != nil {
		return nil, err
	}
	value, err := c.schemaSerializer(registry, language, serde.Value, props)
	return func(r *kgo.Record) (err error) {
		if r.Key != nil {
			if r.Key, err = key(r.Key); err != nil {
				return fmt.Errorf("record key: %w", err)
			}
		}
		if r.Value != nil {
			r.Value, err = value(r.Value)
		}
		return err
	}, err
}

// plainSerializer returns one of Kafka's serializers for keys.
func plainSerializer(class string) (serializer, error) {
	size, known := map[string]int{"StringSerializer": 0, "ShortSerializer": 2, "IntegerSerializer": 4,
		"LongSerializer": 8}[className(class)]
	if !known {
		return nil, fmt.Errorf("unsupported key.serializer %s: use StringSerializer, ShortSerializer, IntegerSerializer or "+
			"LongSerializer", class)
	}
	return func(text []byte) ([]byte, error) {
		if size == 0 {
			return text, nil
		}
		n, err := strconv.ParseInt(string(text), 10, 8*size)
		return binary.BigEndian.AppendUint64(nil, uint64(n))[8-size:], err
	}, nil
}

// schemaSerializer finds or registers the schema for keys or values, as Confluent's serializers do.
func (c *call) schemaSerializer(registry *client.Client, language schema.Type, part serde.Part,
	props map[string]string) (serializer, error) {
	property := part.String() + ".schema"
	d, err := c.definition(registry, language, part, props)
	if err != nil {
		return nil, err
	}
	subject := part.Subject(c.text("topic"))
	parsed, err := registry.Parse(c.ctx, subject, d)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", property, err)
	}
	message := props[property+".full.name"]
	indexes, err := parsed.Indexes(message)
	if err != nil {
		return nil, fmt.Errorf("%s.full.name: %w", property, err)
	}
	switch strategy := className(props[part.String()+".subject.name.strategy"]); strategy {
	case "", "TopicNameStrategy":
	case "RecordNameStrategy":
		subject = parsed.Name(indexes)
	case "TopicRecordNameStrategy":
		subject = c.text("topic") + "-" + parsed.Name(indexes)
	default:
		return nil, fmt.Errorf("unsupported subject name strategy %s: use TopicNameStrategy, RecordNameStrategy or "+
			"TopicRecordNameStrategy", strategy)
	}
	var v client.Version
	switch register := isTrue(cmp.Or(props["auto.register.schemas"], props["auto.register"], "true")); {
	case register && isTrue(props["normalize.schemas"]):
		v, err = registry.RegisterNormalized(c.ctx, subject, d)
	case register:
		v, err = registry.Register(c.ctx, subject, d)
	case isTrue(props["use.latest.version"]):
		v, err = registry.Version(c.ctx, subject, client.Latest)
	default:
		v, err = registry.Lookup(c.ctx, subject, d)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", subject, err)
	}
	encoder, err := serde.New(registry, schema.Confluent).Encoder(c.ctx, serde.Target{Subject: subject, ID: v.ID,
		Message: message})
	if err != nil {
		return nil, err
	}
	return encoder.Encode, nil
}

// definition reads the schema for keys or values from the properties of a reader.
func (c *call) definition(registry *client.Client, language schema.Type, part serde.Part,
	props map[string]string) (d client.Definition, err error) {
	property := part.String() + ".schema"
	switch d.Type = language; {
	case props[property+".id"] != "":
		id, err := strconv.Atoi(props[property+".id"])
		if err != nil {
			return d, fmt.Errorf("%s.id isn't a number", property)
		}
		v, err := registry.ByID(c.ctx, id, part.Subject(c.text("topic")))
		return v.Definition, err
	case props[property] != "":
		d.Text = props[property]
	case props[property+".file"] != "":
		if d.Text, err = c.machine.ReadText(props[property+".file"], schema.MaxBytes); err != nil {
			return d, err
		}
	default:
		return d, fmt.Errorf("Must provide the %s schema in either %[2]s, %[2]s.id, or %[2]s.file", part, property)
	}
	if references := props[part.String()+".refs"]; references != "" {
		if err := json.Unmarshal([]byte(references), &d.References); err != nil {
			return d, fmt.Errorf("%s.refs: %w", part, err)
		}
	}
	return d, nil
}
