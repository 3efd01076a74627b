package handlers

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// codesOf collects every error code in a response, at any depth.
func codesOf(v reflect.Value, found map[int16]int) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			codesOf(v.Elem(), found)
		}
	case reflect.Slice:
		for i := range v.Len() {
			codesOf(v.Index(i), found)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.Name == "ErrorCode" {
				found[int16(v.Field(i).Int())]++
			} else if f.IsExported() {
				codesOf(v.Field(i), found)
			}
		}
	}
}

// Every broker accepts requests that change metadata, in every version. It never redirects the client to another
// broker.
func TestAdmin_META_36_no_broker_returns_NOT_CONTROLLER(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	for _, a := range APIs() {
		requests := []kmsg.Request{}
		switch a.Key {
		case kmsg.CreateTopics:
			requests = append(requests, createRequest(newTopicRow("made", 1)))
		case kmsg.DeleteTopics:
			req := kmsg.NewPtrDeleteTopicsRequest()
			name := "made"
			row := kmsg.NewDeleteTopicsRequestTopic()
			row.Topic, req.TopicNames, req.Topics = &name, []string{name}, append(req.Topics, row)
			requests = append(requests, req)
		case kmsg.CreatePartitions:
			row := kmsg.NewCreatePartitionsRequestTopic()
			row.Topic, row.Count = "t", 2
			req := kmsg.NewPtrCreatePartitionsRequest()
			req.Topics = append(req.Topics, row)
			requests = append(requests, req)
		case kmsg.AlterConfigs:
			row := kmsg.NewAlterConfigsRequestResource()
			row.ResourceType, row.ResourceName = kmsg.ConfigResourceTypeTopic, "t"
			req := kmsg.NewPtrAlterConfigsRequest()
			req.Resources = append(req.Resources, row)
			requests = append(requests, req)
		case kmsg.IncrementalAlterConfigs:
			requests = append(requests, alterRequest(metadata.ResourceTopic, "t", metadata.ConfigSet, "retention.ms", "5"),
				alterRequest(metadata.ResourceBroker, "", metadata.ConfigSet, "log.retention.ms", "5"))
		case kmsg.ElectLeaders, kmsg.AlterPartitionAssignments, kmsg.ListPartitionReassignments, kmsg.UpdateFeatures,
			kmsg.AlterClientQuotas,
			kmsg.DescribeClientQuotas, kmsg.AlterUserSCRAMCredentials, kmsg.CreateACLs, kmsg.DeleteACLs,
			kmsg.DescribeQuorum, kmsg.DescribeCluster, kmsg.UnregisterBroker, kmsg.CreateDelegationToken, kmsg.Metadata:
			requests = append(requests, kmsg.RequestForKey(int16(a.Key)))
		}
		for v := a.Min; v <= a.Max; v++ {
			for _, req := range requests {
				what := fmt.Sprintf("%s v%d", a.Key.Name(), v)
				codes := map[int16]int{}
				codesOf(reflect.ValueOf(ask[kmsg.Response](b, v, req)), codes)
				expect.Equal(t, what+": NOT_CONTROLLER errors", codes[kerr.NotController.Code], 0)

				isFirstCreation := a.Key == kmsg.CreateTopics && v == a.Min
				if isFirstCreation || a.Key == kmsg.IncrementalAlterConfigs {
					expect.Equal(t, what+": distinct error codes", slices.Sorted(maps.Keys(codes)), []int16{0})
				}
			}
		}
	}

	image := b.node.Image()
	expect.Equal(t, "the deleted topic exists", image.Topic("made") != nil, false)
	expect.RequireEqual(t, "topic t exists", image.Topic("t") != nil, true)
	expect.Equal(t, "partitions of t after CreatePartitions", len(image.Topic("t").Partitions), 2)
}

// With one replica, the DeleteRecords response has the new low watermark, even if the request's timeout is very short.
func TestDeleteRecords_DREC_06_responds_once_every_replica_has_advanced(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	b.fill("t", 10)
	for v := int16(0); v <= 2; v++ {
		for _, millis := range []int32{-1, 0, 1, 30_000} {
			p, err := b.node.Partition("t", 0)
			testkit.Check(t, err)
			start, _, _ := p.Offsets()
			want := min(start+1, 10)
			req := deleteRecordsRequest("t", 0, want)
			req.TimeoutMillis = millis
			row := ask[*kmsg.DeleteRecordsResponse](b, v, req).Topics[0].Partitions[0]

			what := fmt.Sprintf("DeleteRecords v%d with a timeout of %d ms", v, millis)
			expect.ErrorCode(t, what, row.ErrorCode, nil)
			expect.Equal(t, what+": low watermark", row.LowWatermark, want)
			start, _, _ = p.Offsets()
			expect.Equal(t, what+": log start offset", start, want)
		}
	}
}

// Every topic config of Kafka is accepted and can be described, including those that have no effect in kbroker.
func TestAlterConfigs_CFGAPI_15_every_topic_config_of_Kafka_is_stored(t *testing.T) {
	b := startAdmin(t)
	candidates := []string{"true", "false", "LogAppendTime", "gzip", "compact", "0.25", "1:1", "123456", "2000000", "7",
		"3"}
	effects := map[bool]int{}
	for _, k := range config.Keys(config.Topic) {
		value := ""
		for _, c := range candidates {
			if c != k.Default && k.Check(c) == nil {
				value = c
				break
			}
		}
		if value == "" || k.Name == "remote.storage.enable" { // Kafka rejects this one, too, if it has no remote storage
			value = k.Default
		}
		effects[k.Effect]++

		topic := "created." + k.Name
		row := ask[*kmsg.CreateTopicsResponse](b, 7, createRequest(newTopicRow(topic, 1, k.Name, value))).Topics[0]
		what := fmt.Sprintf("CreateTopics with %s=%s (message: %s)", k.Name, value, shownText(row.ErrorMessage))
		if !expect.ErrorCode(t, what, row.ErrorCode, nil) {
			continue
		}

		altered := "altered." + k.Name
		b.create(1, altered)
		b.set(metadata.ResourceTopic, altered, k.Name, value)
		for _, name := range []string{topic, altered} {
			if got := b.describe(metadata.ResourceTopic, name, k.Name)[k.Name]; !strings.HasPrefix(got, value+" from 1;") {
				t.Errorf("%s of topic %s: got %q, want %s from source 1", k.Name, name, got, value)
			}
		}
	}
	if effects[false] == 0 || effects[true] == 0 {
		t.Errorf("topic configs: got %d with an effect and %d without, want some of each", effects[true], effects[false])
	}
}
