package config

import "slices"

const (
	strategyPackage = "io.confluent.kafka.serializers.subject."
	// subjectStrategies has the class names that Confluent uses and the short names that Redpanda uses.
	subjectStrategies = "[" + strategyPackage + "TopicNameStrategy, " + strategyPackage + "RecordNameStrategy, " +
		strategyPackage + "TopicRecordNameStrategy, TopicNameStrategy, RecordNameStrategy, TopicRecordNameStrategy]"
)

// topicSchemaKeys are the topic settings for broker-side schema validation. Apache Kafka has none of them.
var topicSchemaKeys = slices.Concat(schemaKeysOf("key"), schemaKeysOf("value"), []Key{
	{Name: "confluent.schema.validation.context.name", Type: TypeString, Default: "default", HasDefault: true, Own: true,
		Effect: true, Doc: "The schema context in which schema validation looks for the topic's subjects, such as .shop."},
	{Name: "redpanda.schema.registry.context", Type: TypeString, Default: ".", HasDefault: true, Own: true, Effect: true,
		Doc: "Redpanda's name for confluent.schema.validation.context.name. Ignored if that config is also set."},
})

// schemaKeysOf returns the settings for a part of a record: "key" or "value".
func schemaKeysOf(part string) []Key {
	flag := func(name, doc string) Key {
		return Key{Name: name, Type: TypeBoolean, Default: "false", HasDefault: true, Own: true, Effect: true, Doc: doc}
	}
	strategy := func(name, fallback, doc string) Key {
		return Key{Name: name, Type: TypeString, Default: fallback, HasDefault: true, Valid: subjectStrategies, Own: true,
			Effect: true, Doc: doc}
	}
	validation, subject := "confluent."+part+".schema.validation", "confluent."+part+".subject.name.strategy"
	return []Key{
		flag(validation, "Reject records whose "+part+" doesn't have the ID of a schema that is registered under the "+
			"topic's subject."),
		flag("redpanda."+part+".schema.id.validation", "Redpanda's name for "+validation+". Either config enables "+
			"validation."),
		flag("kbroker."+part+".schema.payload.validation",
			"Like "+validation+", and also reject records whose "+part+" does not decode with its schema."),
		strategy(subject, strategyPackage+"TopicNameStrategy", "How schema validation derives the "+part+"'s subject."),
		strategy("redpanda."+part+".subject.name.strategy", "TopicNameStrategy",
			"Redpanda's name for "+subject+". Ignored if that config is also set."),
	}
}
