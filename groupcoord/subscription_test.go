package groupcoord

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func FuzzSubscription(f *testing.F) {
	m := kmsg.NewConsumerMemberMetadata()
	m.Version, m.Topics = 3, []string{"a", "b"}
	f.Add(m.AppendTo(nil))
	f.Add([]byte("neither version nor topics"))
	f.Fuzz(func(t *testing.T, b []byte) {
		topics := map[string]struct{}{}
		if addSubscription(topics, b) && len(topics) > len(b)/2 {
			t.Errorf("topics in %d bytes: got %d, want at most %d", len(b), len(topics), len(b)/2)
		}
	})
}

func TestSubscription_CGRP_34_reads_every_version_and_rejects_garbage(t *testing.T) {
	for v := int16(0); v <= 3; v++ {
		m := kmsg.NewConsumerMemberMetadata()
		m.Version, m.Topics = v, []string{"a", "b"}
		m.UserData = []byte("data")
		topics := map[string]struct{}{}
		expect.Equal(t, fmt.Sprint("addSubscription accepts version ", v), addSubscription(topics, m.AppendTo(nil)), true)
		expect.Equal(t, fmt.Sprint("topics of version ", v), topics, map[string]struct{}{"a": {}, "b": {}})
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
		expect.Equal(t, "addSubscription accepts "+name, addSubscription(topics, []byte(b)), false)
		expect.Equal(t, "topics of "+name, topics, map[string]struct{}{})
	}
}
