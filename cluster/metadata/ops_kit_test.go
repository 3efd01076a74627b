package metadata

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// adminImage returns a cluster of this many brokers, plus more records.
func adminImage(t testing.TB, brokers int, more ...Record) *Image {
	t.Helper()
	records := []Record{ClusterRecord{"adminadminadminadminaQ"}, FeatureRecord{FeatureEligibleLeaderReplicas, 1}}
	for id := range brokers {
		records = append(records, BrokerRecord{BrokerInfo{ID: int32(id + 1), Epoch: 1}})
	}
	img, _ := mustApply(t, &Image{}, append(records, more...)...)
	return img
}

// adminEnv returns an Env whose IDs count up.
func adminEnv() Env {
	n := 0
	return Env{NodeID: 1, NewUUID: func() TopicID { n++; return TopicID{0: 9, 3: byte(n), 15: byte(n)} }}
}

// decide decides and applies an operation and returns its result.
func decide[R any](t testing.TB, img *Image, op Operation) (R, *Image) {
	t.Helper()
	return decideAt[R](t, img, adminEnv(), op)
}

// decideOn is decide for a controller that was started with these settings.
func decideOn[R any](t testing.TB, img *Image, static *config.Static, op Operation) (R, *Image) {
	t.Helper()
	env := adminEnv()
	env.Static = static
	return decideAt[R](t, img, env, op)
}

func decideAt[R any](t testing.TB, img *Image, env Env, op Operation) (R, *Image) {
	t.Helper()
	d, err := op.Decide(img, env)
	expect.RequireNoError(t, fmt.Sprintf("deciding %T", op), err)
	next, _, err := img.Apply(img.Index+1, d.Records)
	expect.RequireNoError(t, fmt.Sprintf("applying the records of %T", op), err)
	return d.Result.(R), next
}

func staticOf(t testing.TB, settings ...string) *config.Static {
	t.Helper()
	var list []config.Setting
	for i := 0; i+1 < len(settings); i += 2 {
		list = append(list, config.Setting{Name: settings[i], Value: settings[i+1]})
	}
	s, err := config.NewStatic(list...)
	testkit.Check(t, err)
	return s
}

// checkAPIError checks a rejection's Kafka error and, unless text is empty, its message. If kafka is nil, there must be
// no rejection. It reports whether the check has passed.
func checkAPIError(t testing.TB, what string, got *APIError, kafka *kerr.Error, text string) bool {
	t.Helper()
	if got == nil {
		return expect.ErrorCode(t, what, 0, kafka)
	}
	if kafka == nil {
		return expect.ErrorIs(t, what, got, nil)
	}
	if !expect.ErrorIs(t, what, got, kafka) {
		return false
	}
	return text == "" || expect.Equal(t, what+": error message", got.Message, text)
}

// checkRejection is checkAPIError for the error of an operation that is rejected as a whole.
func checkRejection(t testing.TB, what string, err error, kafka *kerr.Error, text string) {
	t.Helper()
	rejection, ok := errors.AsType[*APIError](err)
	if err != nil && !ok {
		t.Errorf("%s: got the %T %q, want an APIError with %s", what, err, err, kafka.Message)
		return
	}
	checkAPIError(t, what, rejection, kafka, text)
}
