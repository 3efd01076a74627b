package wire

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestFrame_CONN_01_responses_carry_the_correlation_id(t *testing.T) {
	c := start(t, Limits{}, nil).dial()
	for _, id := range []int32{0, -1, 1<<31 - 1, -1 << 31} {
		c.next = id - 1
		c.want(c.send(9, metadata()))
	}
}

func TestFrame_CONN_01_a_request_may_come_in_single_bytes(t *testing.T) {
	c := start(t, Limits{}, nil).dial()
	req := metadata()
	req.SetVersion(7)
	for _, b := range c.frame(req) {
		c.write([]byte{b})
	}
	c.want(c.next)
}

func TestHeader_CONN_02_03_flexible_responses_have_header_tags_except_ApiVersions(t *testing.T) {
	var got []*Request
	s := start(t, Limits{}, func(r *Request) { got = append(got, r); respondEmpty(r) })
	c := s.dial()
	for _, test := range []struct {
		version    int16
		req        kmsg.Request
		headerTags bool // in the response
	}{
		{8, metadata(), false},
		{9, metadata(), true},
		{2, apiVersions(), false},
		{3, apiVersions(), false},
		{4, apiVersions(), false},
		{2, kmsg.NewPtrFindCoordinatorRequest(), false},
		{3, kmsg.NewPtrFindCoordinatorRequest(), true},
	} {
		name := fmt.Sprintf("%s v%d", kmsg.NameForKey(test.req.Key()), test.version)
		rest := c.want(c.send(test.version, test.req))
		resp := test.req.ResponseKind()
		resp.SetVersion(test.version)
		want := resp.AppendTo(nil)
		if test.headerTags {
			want = append([]byte{0}, want...)
		}
		expect.Equal(t, name+": response after the correlation ID", rest, want)

		handled := got[len(got)-1]
		expect.Equal(t, name+": API key that the handler got", handled.Key, test.req.Key())
		expect.Equal(t, name+": version that the handler got", handled.Version, test.version)
		expect.Equal(t, name+": version of the decoded body", handled.Body.GetVersion(), test.version)
	}
}

func TestHeader_CONN_04_null_and_empty_client_IDs_are_distinguished(t *testing.T) {
	var got []*Request
	s := start(t, Limits{}, func(r *Request) { got = append(got, r); respondEmpty(r) })
	c := s.dial()
	empty, long := "", strings.Repeat("x", 32767)
	for _, test := range []struct {
		name string
		id   *string
		want string
	}{{"null", nil, ""}, {"empty", &empty, ""}, {"longest", &long, long}, {"null after another", nil, ""}} {
		for _, version := range []int16{1, 12} {
			c.id = test.id
			c.want(c.send(version, metadata()))

			handled := got[len(got)-1]
			what := fmt.Sprintf("v%d, %s client ID", version, test.name)
			expect.Equal(t, what+": HasClientID", handled.HasClientID, test.id != nil)
			expect.Equal(t, what+": ClientID", handled.ClientID, test.want)
		}
	}
}

func TestFrame_CONN_05_impossible_sizes_close_the_connection(t *testing.T) {
	s := start(t, Limits{MaxRequestBytes: 1000}, failIfHandled(t))
	for name, b := range map[string][]byte{
		"minus one":  {0xff, 0xff, 0xff, 0xff},
		"smallest":   {0x80, 0, 0, 0},
		"over limit": {0, 0, 3, 0xe9},
		"zero":       {0, 0, 0, 0},
		"http":       []byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"),
		"two bytes":  {0, 0, 0, 2, 0, 3},
	} {
		t.Run(name, func(t *testing.T) {
			c := s.dial()
			c.write(b)
			c.wantClosed()
		})
	}
}

func TestFrame_TLS_05_other_protocols_are_recognised_whatever_the_limit(t *testing.T) {
	s := start(t, Limits{MaxRequestBytes: math.MaxInt32}, failIfHandled(t))
	greeting := func(length uint16) []byte { // of the TLS record; the handshake's is 4 bytes less
		b := binary.BigEndian.AppendUint16([]byte{22, 3, 1}, length)
		return append(b, 1, 0, byte((length-4)>>8), byte(length-4), 3, 3)
	}
	for name, b := range map[string][]byte{
		"TLS, like another API": greeting(517),
		"TLS, like Fetch v1":    greeting(512),
		"TLS, like Fetch v5":    greeting(1536),
		"HTTP":                  []byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"),
	} {
		t.Run(name, func(t *testing.T) {
			c := s.dial()
			c.write(b)
			c.wantClosed()
		})
	}
}

func TestFrame_CONN_05_the_largest_frame_passes(t *testing.T) {
	c := start(t, Limits{MaxRequestBytes: 3 << 20}, nil).dial()
	req := kmsg.NewPtrProduceRequest()
	p := kmsg.NewProduceRequestTopicPartition()
	p.Records = make([]byte, 3<<20-60)
	req.Topics = append(req.Topics,
		kmsg.ProduceRequestTopic{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{p}})
	c.want(c.send(7, req))
}

func TestGate_CONN_06_unknown_keys_and_versions_close_the_connection(t *testing.T) {
	s := start(t, Limits{}, failIfHandled(t))
	for _, at := range [][2]int16{{4, 0}, {93, 0}, {999, 0}, {-1, 0}, {32767, 0}, {0, 2}, {0, 14}, {1, 3}, {1, 19},
		{3, -1}, {3, 14}} {
		t.Run(fmt.Sprintf("key %d version %d", at[0], at[1]), func(t *testing.T) {
			c := s.dial()
			b := []byte{0, 0, 0, 0}
			b = binary.BigEndian.AppendUint16(b, uint16(at[0]))
			b = binary.BigEndian.AppendUint16(b, uint16(at[1]))
			b = append(b, make([]byte, 70)...)
			binary.BigEndian.PutUint32(b, uint32(len(b)-4))
			c.write(b)
			c.wantClosed()
		})
	}
}

func TestGate_AV_01_ApiVersions_of_unknown_versions_reaches_the_handler(t *testing.T) {
	s := start(t, Limits{}, func(r *Request) {
		unsupported := r.Version < 0 || r.Version > 4
		expect.Equal(t, fmt.Sprintf("v%d: UnsupportedVersion", r.Version), r.UnsupportedVersion, unsupported)
		expect.Equal(t, fmt.Sprintf("v%d: the body is nil", r.Version), r.Body == nil, unsupported)

		resp := kmsg.NewPtrApiVersionsResponse()
		resp.ErrorCode = 35
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: 18, MaxVersion: 4})
		r.Reply(resp)
	})

	c := s.dial()
	for _, version := range []int16{5, 99, 32767, -1} {
		c.next++
		b := []byte{0, 0, 0, 0, 0, 18, byte(version >> 8), byte(version), 0, 0, 0, byte(c.next), 0xff, 0xff}
		if version >= 3 {
			b = append(b, 0) // header tags
		}
		b = append(b, "whatever the body is"...)
		binary.BigEndian.PutUint32(b, uint32(len(b)-4))
		c.write(b)
		want := []byte{0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 4}
		expect.Equal(t, fmt.Sprintf("response to ApiVersions v%d", version), c.want(c.next), want)
	}
	c.want(c.send(3, apiVersions())) // the connection is still open
}

func TestBody_CONN_07_a_malformed_body_closes_the_connection(t *testing.T) {
	s := start(t, Limits{}, func(r *Request) {
		if r.Key != 18 {
			t.Errorf("a malformed %s v%d request reached the handler", kmsg.NameForKey(r.Key), r.Version)
		}
		respondEmpty(r)
	})
	for name, b := range map[string][]byte{
		"truncated topic name":    {0, 3, 0, 4, 0, 0, 0, 2, 0xff, 0xff, 0, 0, 0, 1, 0, 9, 't'},
		"no body":                 {0, 3, 0, 4, 0, 0, 0, 2, 0xff, 0xff},
		"client id too long":      {0, 3, 0, 4, 0, 0, 0, 2, 0, 9, 'a'},
		"null where none may be":  {0, 10, 0, 0, 0, 0, 0, 2, 0xff, 0xff, 0xff, 0xff},
		"a million topics":        {0, 3, 0, 1, 0, 0, 0, 2, 0xff, 0xff, 0, 15, 66, 65},
		"tags that aren't there":  {0, 3, 0, 9, 0, 0, 0, 2, 0xff, 0xff, 0, 1, 0, 0, 0, 5},
		"header tags without end": {0, 3, 0, 9, 0, 0, 0, 2, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f, 0},
	} {
		t.Run(name, func(t *testing.T) {
			c := s.dial()
			c.send(2, apiVersions())
			c.write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...))
			c.want(c.next) // earlier requests get their responses
			c.wantClosed()
		})
	}
}

func TestBody_CONN_07_trailing_bytes_are_ignored(t *testing.T) {
	c := start(t, Limits{}, nil).dial()
	req := metadata()
	req.SetVersion(1)
	b := append(c.frame(req), "xyz"...)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	c.write(b)
	c.want(c.next)
	c.want(c.send(1, metadata()))
}

func TestHeader_CONN_11_unknown_tags_are_skipped(t *testing.T) {
	var key string
	s := start(t, Limits{}, func(r *Request) {
		if q, ok := r.Body.(*kmsg.FindCoordinatorRequest); ok {
			key = q.CoordinatorKeys[0]
		}
		respondEmpty(r)
	})
	c := s.dial()
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.SetVersion(4)
	req.CoordinatorKeys = []string{"group"}
	req.UnknownTags.Set(9000, []byte("of the future"))
	c.write(c.frame(req, 2, 77, 3, 'a', 'b', 'c', 0xf0, 0x01, 0))
	c.want(c.next)
	expect.Equal(t, "coordinator key of a request with unknown tags", key, "group")
}

func TestBody_CONN_12_null_and_empty_are_distinguished(t *testing.T) {
	var topics []kmsg.MetadataRequestTopic
	s := start(t, Limits{}, func(r *Request) { topics = r.Body.(*kmsg.MetadataRequest).Topics; respondEmpty(r) })
	c := s.dial()
	for _, version := range []int16{1, 8, 9, 12} {
		req := metadata()
		c.want(c.send(version, req))
		expect.Equal(t, fmt.Sprintf("v%d: decoded null array", version), topics, nil)

		req.Topics = []kmsg.MetadataRequestTopic{}
		c.want(c.send(version, req))
		expect.Equal(t, fmt.Sprintf("v%d: decoded empty array", version), topics, []kmsg.MetadataRequestTopic{})
	}
}
