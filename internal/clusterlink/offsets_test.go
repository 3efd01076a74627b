package clusterlink

import (
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestListSource_keeps_the_offsets_of_the_leaders_that_respond(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.fromSource = func(resp kmsg.Response) error {
			topic := &resp.(*kmsg.ListOffsetsResponse).Topics[0]
			topic.Partitions = topic.Partitions[:1]
			return io.EOF
		}
		ends := l.listSource(t.Context(), map[partition]int32{ordersZero: -1, ordersOne: -1}, offsetspec.Latest)
		expect.ErrorIs(t, "the partition whose leader responds", ends[ordersZero].err, nil)
		expect.Equal(t, "its end offset", ends[ordersZero].offset, 2)
		expect.ErrorIs(t, "the other partition", ends[ordersOne].err, io.EOF)
	})
}
