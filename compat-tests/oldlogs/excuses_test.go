package oldlogs

import (
	"regexp"
	"testing"
)

// excused matches the names of the cases that must fail on kbroker. A failure is excused only if Kafka has it too, or
// if nothing but empty batches remains. docs/running/clients.md names each.
var excused = regexp.MustCompile(`/empty-tail/(KafkaJS|kafka-go)/\w+/committed/`)

// judge reports the outcome of a case as a subtest.
func (l *topicLog) judge(name string, err error) {
	l.t.Run(name, func(t *testing.T) {
		mustFail := !onKafka && excused.MatchString(t.Name())
		switch {
		case mustFail && err == nil:
			t.Error("the case has passed, so remove its excuse")
		case mustFail:
			t.Log("excused:", err)
		case err != nil:
			t.Error(err)
		}
	})
}
