package native

import (
	"context"
	"errors"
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

// topicError sends a Metadata request for a topic, and returns the request's or the topic's error.
func (s *Session) topicError(ctx context.Context, topic string, allowCreation bool) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics, request.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: &topic}}, allowCreation
	response, err := request.RequestWith(ctx, s.client)
	if err != nil {
		return err
	}
	if len(response.Topics) != 1 {
		return fmt.Errorf("the broker described %d topics instead of topic %s", len(response.Topics), topic)
	}
	return kerr.ErrorForCode(response.Topics[0].ErrorCode)
}

// unlistedTopic returns the error for a topic that a list lacks. The broker omits those that the user may not describe.
func (s *Session) unlistedTopic(ctx context.Context, topic string, listed kadm.TopicDetails) error {
	switch err := s.topicError(ctx, topic, false); {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("topic %s doesn't exist, or you aren't authorized to describe it. Run 'kbroker topic' to list "+
			"the topics that you may describe", topic)
	case err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) && !errors.Is(err, kerr.InvalidTopicException):
		return fmt.Errorf("cannot describe topic %s: %w", topic, err)
	}
	return missing("topic", topic, listed.Names(), "topic")
}
