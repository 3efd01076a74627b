package groupcoord

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func FuzzSubscription(f *testing.F) {
	m := kmsg.NewConsumerMemberMetadata()
	m.Version, m.Topics = 3, []string{"a", "b"}
	f.Add(m.AppendTo(nil))
	f.Add([]byte("neither version nor topics"))
	f.Fuzz(func(t *testing.T, b []byte) {
		topics := map[string]struct{}{}
		if addSubscription(topics, b) && len(topics) > len(b)/2 {
			t.Errorf("%d topics of %d bytes", len(topics), len(b))
		}
	})
}

func TestSubscription_CGRP_34_reads_every_version_and_rejects_garbage(t *testing.T) {
	for v := int16(0); v <= 3; v++ {
		m := kmsg.NewConsumerMemberMetadata()
		m.Version, m.Topics = v, []string{"a", "b"}
		m.UserData = []byte("data")
		topics := map[string]struct{}{}
		if !addSubscription(topics, m.AppendTo(nil)) || len(topics) != 2 {
			t.Errorf("v%d: %v", v, topics)
		}
	}
	for name, b := range map[string]string{
		"nothing": "", "a version": "m0", "text": "neither version nor topics",
		"a huge count":     "\x00\x01\x7f\xff\xff\xff\x00\x00",
		"a negative count": "\x00\x01\xff\xff\xff\xff", "a name too long": "\x00\x00\x00\x00\x00\x01\x00\x09abc",
		"no user data":       "\x00\x00\x00\x00\x00\x01\x00\x01a",
		"user data too long": "\x00\x00\x00\x00\x00\x01\x00\x01a\x00\x00\x00\x09x",
		"a null name":        "\x00\x00\x00\x00\x00\x01\xff\xff\xff\xff\xff\xff",
	} {
		topics := map[string]struct{}{}
		if addSubscription(topics, []byte(b)) || len(topics) != 0 {
			t.Errorf("%s was taken for a subscription: %v", name, topics)
		}
	}
}
