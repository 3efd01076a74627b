package wire

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestReply_CONN_23_a_string_that_is_too_long_is_shortened(t *testing.T) {
	longest, tooLong := strings.Repeat("x", maxStringBytes), "x"+strings.Repeat("é", maxStringBytes/2+1)
	topics := []kmsg.MetadataResponseTopic{{Topic: &longest}, {Topic: &tooLong}}
	s := startConfig(t, Config{APIs: table(), Handle: func(r *Request) {
		resp := kmsg.NewPtrMetadataResponse()
		resp.Topics = topics
		r.Reply(resp)
	}})

	for _, version := range []int16{8, 9} { // 9 has compact strings
		req := metadata()
		req.SetVersion(version)
		got := testkit.Must(testkit.Exchange(s.dial().nc, req)).(*kmsg.MetadataResponse).Topics
		if *got[0].Topic != longest {
			t.Errorf("v%d: a string that fits has %d bytes, want it unchanged", version, len(*got[0].Topic))
		}
		kept, marked := strings.CutSuffix(*got[1].Topic, truncationMark)
		if !marked || !strings.HasPrefix(tooLong, kept) || !utf8.ValidString(kept) {
			t.Errorf("v%d: the long string ends in %q, want whole characters and %q", version, kept[len(kept)-20:],
				truncationMark)
		}
	}
	if topics[1].Topic != &tooLong || len(tooLong) <= maxStringBytes {
		t.Errorf("the handler's own string was changed: it has %d bytes, want more than %d", len(*topics[1].Topic),
			maxStringBytes)
	}
}
