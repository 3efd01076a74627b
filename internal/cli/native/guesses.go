package native

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file explains results that the user may not have meant: a surprising success, or a topic that isn't listed.

// noticeCluster says where a command has deleted something.
func (s *Session) noticeCluster() {
	seeds, _ := s.client.OptValue(kgo.SeedBrokers).([]string)
	s.notice("Deleted from the cluster at %s.", strings.Join(seeds, ","))
}

// noticeNumber points out a created topic that was probably meant as a count for the first topic of the command line.
func (s *Session) noticeNumber(created, first string) {
	isNumber := func(name string) bool {
		_, err := strconv.ParseUint(name, 10, 31)
		return err == nil
	}
	if isNumber(created) && !isNumber(first) {
		s.notice("Each argument is a topic, so %[1]s is now a topic too. If you meant the number of partitions, run "+
			"'kbroker topic delete %[1]s' and 'kbroker topic alter %[2]s --partitions %[1]s'.", created, first)
	}
}

// metadataFailsWith reports whether the broker returns that error for a topic. It doesn't create the topic.
func (s *Session) metadataFailsWith(ctx context.Context, topic string, want *kerr.Error) bool {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics, request.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: &topic}}, false
	response, err := request.RequestWith(ctx, s.client)
	return err == nil && len(response.Topics) == 1 && response.Topics[0].ErrorCode == want.Code
}

// unlistedTopic returns the error for a topic that a list lacks. The broker omits those that the user may not describe.
func (s *Session) unlistedTopic(ctx context.Context, topic string, listed kadm.TopicDetails) error {
	if s.metadataFailsWith(ctx, topic, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("topic %s doesn't exist, or you aren't authorized to describe it. Run 'kbroker topic' to list "+
			"the topics that you may describe", topic)
	}
	return missing("topic", topic, listed.Names(), "topic")
}

// creationNotice returns what to say once producing has created a topic, or "" if the topic may exist already.
func (s *Session) creationNotice(ctx context.Context, topic string) string {
	if !s.metadataFailsWith(ctx, topic, kerr.UnknownTopicOrPartition) {
		return ""
	}
	notice := "Created topic " + topic + ", which didn't exist."
	existing, _ := s.admin.ListTopics(ctx) // it is only used to suggest a similar name
	delete(existing, topic)
	if near := similarName(topic, existing.Names()); near != "" {
		notice += " Did you mean " + near + "?"
	}
	return notice
}
