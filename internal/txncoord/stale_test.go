package txncoord

import (
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
)

// newServiceWithProducer returns a coordinator that knows the transactional ID "a" with the returned producer.
func newServiceWithProducer(t *testing.T) (*Service, *coordtest.Log, Producer) {
	s, log := newService(&fakeDeps{})
	t.Cleanup(s.Close)
	a, p := &answer{t: t}, Producer{ID: 1}
	s.InitProducerID(InitProducerID{ID: "a", TimeoutMillis: 60_000, Expected: noProducer, Reply: a.end})
	a.want(p, nil)
	return s, log, p
}

// Each of these requests is valid if another coordinator has continued the producer's work.
func TestService_sends_a_fatal_error_only_as_confirmed_coordinator(t *testing.T) {
	known, newer := Producer{ID: 1}, Producer{ID: 1, Epoch: 5}
	partitions := []TopicPartition{t0}
	withProducer := func(done func(int16)) func(Producer, int16) { return func(_ Producer, code int16) { done(code) } }
	admission := func(s *Service) *Admission { // gives up after the first response
		return NewAdmission(1, s, func(int32) (int32, bool) { return 1, false }, nil, s.deps.Host)
	}
	for name, c := range map[string]struct {
		want *kerr.Error
		send func(s *Service, done func(int16))
	}{
		"InitProducerId": {kerr.ProducerFenced, func(s *Service, done func(int16)) {
			s.InitProducerID(InitProducerID{ID: "a", TimeoutMillis: 60_000, Expected: newer, Reply: withProducer(done)})
		}},
		"AddPartitionsToTxn": {kerr.InvalidProducerIDMapping, func(s *Service, done func(int16)) {
			s.AddPartitions(&AddPartitions{ID: "b", Producer: known, Partitions: partitions, Reply: done})
		}},
		"EndTxn": {kerr.InvalidTxnState, func(s *Service, done func(int16)) {
			s.EndTxn(EndTxn{ID: "a", Producer: known, Commit: true, V2: true, Reply: withProducer(done)})
		}},
		"DescribeTransactions": {kerr.TransactionalIDNotFound, func(s *Service, done func(int16)) {
			s.DescribeTransaction("b", func(_ Description, code int16) { done(code) })
		}},
		"first append in version 2": {kerr.ProducerFenced, func(s *Service, done func(int16)) {
			admission(s).AddPartitions(&AddPartitions{ID: "a", Producer: newer, Partitions: partitions, Reply: done})
		}},
		"first append in version 1": {kerr.TransactionAbortable, func(s *Service, done func(int16)) {
			admission(s).VerifyPartitions(&VerifyPartitions{ID: "a", Producer: known, Partitions: partitions,
				Reply: func(codes []int16) { done(codes[0]) }})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, log, _ := newServiceWithProducer(t)
				coordtest.CheckRejection(t, log, c.want, func(done func(int16)) { c.send(s, done) })
			})
		})
	}
}

func TestService_a_successful_transaction_does_not_wait_for_metadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, log, p := newServiceWithProducer(t)
		log.DelayMetadata()

		added, ended := &answer{t: t}, &answer{t: t}
		s.AddPartitions(&AddPartitions{ID: "a", Producer: p, Partitions: []TopicPartition{t0}, Reply: added.code1})
		added.want(noProducer, nil)
		s.EndTxn(EndTxn{ID: "a", Producer: p, Commit: true, Reply: ended.end})
		ended.want(p, nil)
		expect.Equal(t, "requests for the latest metadata", log.DeliverMetadata(nil), 0)
	})
}

func TestService_accepts_a_repeated_partition_only_as_confirmed_coordinator(t *testing.T) {
	for metadataErr, want := range map[error]*kerr.Error{nil: nil, kerr.RequestTimedOut: kerr.NotCoordinator} {
		synctest.Test(t, func(t *testing.T) {
			s, log, p := newServiceWithProducer(t)
			log.DelayMetadata()
			first, repeated := &answer{t: t}, &answer{t: t}
			for _, a := range []*answer{first, repeated} {
				s.AddPartitions(&AddPartitions{ID: "a", Producer: p, Partitions: []TopicPartition{t0}, Reply: a.code1})
				synctest.Wait()
			}

			expect.Equal(t, "requests for the latest metadata", log.DeliverMetadata(metadataErr), 1)
			first.want(noProducer, nil)
			repeated.want(noProducer, want)
		})
	}
}
