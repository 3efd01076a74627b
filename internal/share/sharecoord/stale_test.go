package sharecoord

import (
	"testing"

	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Another coordinator may have initialized the share partition.
func TestService_sends_a_fatal_error_only_as_confirmed_coordinator(t *testing.T) {
	s, log := newService(t, func(*Config) {})
	coordtest.CheckRejection(t, log, kerr.InvalidRequest, func(done func(int16)) {
		s.Do([]*Operation{{Kind: Read, Key: Key{Group: "unknown"}, Done: func(a Result) { done(a.Code) }}})
	})
}

func TestService_an_unconfirmed_error_affects_no_other_operation_of_its_batch(t *testing.T) {
	s, log := newService(t, func(*Config) {})
	log.DelayMetadata()
	var codes []int16
	record := func(a Result) { codes = append(codes, a.Code) }

	s.Do(append([]*Operation{{Kind: Read, Key: Key{Group: "unknown"}, Done: record}}, initialization("g", record)...))
	expect.Equal(t, "results before the latest metadata has arrived", codes, []int16{0})
	log.DeliverMetadata(kerr.RequestTimedOut)
	expect.Equal(t, "results after it has failed to arrive", codes, []int16{0, kerr.NotCoordinator.Code})
}
