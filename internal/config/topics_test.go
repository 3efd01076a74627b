package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestTopics_are_parsed_alike_from_flags_and_variables(t *testing.T) {
	want := []SeedTopic{{Name: "orders", Partitions: 3, Replicas: 1}, {Name: "users", Partitions: 1, Replicas: 1,
		Cleanup: "compact"}, {Name: "audit"}, {Name: "log", Cleanup: "delete"}}
	for name, g := range map[string]given{
		"flag":         {args: []string{"--topic", "orders:3:1,users:1:1:compact", "--topic", "audit,log:::delete"}},
		"own variable": {env: map[string]string{"KBROKER_TOPIC": "orders:3:1, users:1:1:compact,audit,log:::delete"}},
		"Kafka's":      {env: map[string]string{"KAFKA_CREATE_TOPICS": "orders:3:1,users:1:1:compact,audit,log:::delete"}},
		"one a line": {env: map[string]string{
			"KAFKA_CREATE_TOPICS": "\"orders:3:1\nusers:1:1:compact\n  audit\nlog:::Delete\n\""}},
		"own goes first": {env: map[string]string{"KAFKA_CREATE_TOPICS": "other",
			"KBROKER_TOPIC": "orders:3:1,users:1:1:compact,audit,log:::delete"}},
	} {
		if got := mustLoad(t, g).Topics; !reflect.DeepEqual(got, want) {
			t.Errorf("the topics of %s: got %+v, want %+v", name, got, want)
		}
	}
	for _, topic := range want {
		again, err := ownValue{values: []string{topic.String()}}.topics()
		if err != nil || again[0] != topic {
			t.Errorf("%+v is written as %s, which is read as %+v, %v", topic, topic, again, err)
		}
	}
}

func TestTopics_invalid_entries_are_reported(t *testing.T) {
	for text, want := range map[string]string{
		"a b:1":               "invalid topic name",
		"orders:0":            "from 1 to 10000",
		"orders:1:x":          "replicas must be from 1",
		"orders:1:1:squash":   "must be compact or delete",
		"orders:1:1:delete:1": "has 5 parts",
		"a,a":                 "listed twice",
	} {
		_, err := load(t, given{env: map[string]string{"KBROKER_TOPIC": text}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v doesn't say %q", text, err, want)
		}
	}
}

func TestTopics_invalid_KAFKA_CREATE_TOPICS_entries_are_skipped(t *testing.T) {
	c := mustLoad(t, variables("KAFKA_CREATE_TOPICS=a:2,a:3,b:none,c:1:1:compact --config=segment.ms=1000"))
	if got := fmt.Sprint(c.Topics); got != "[a:2 c:1:1:compact]" || len(c.Warnings) != 3 {
		t.Errorf("got the topics %s and the warnings %v, want [a:2 c:1:1:compact] and 3 warnings", got, c.Warnings)
	}
}
