package metadata

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/config"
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
	if err != nil {
		t.Fatalf("%T: %v", op, err)
	}
	next, _, err := img.Apply(img.Index+1, d.Records)
	if err != nil {
		t.Fatalf("%T made records that don't apply: %v", op, err)
	}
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

// wantAPIError checks a rejection's Kafka error and, unless text is empty, its message. If kafka is nil, there must be
// no rejection.
func wantAPIError(t testing.TB, got *APIError, kafka *kerr.Error, text string) {
	t.Helper()
	switch {
	case kafka == nil && got != nil:
		t.Errorf("refused: %v", got)
	case kafka != nil && got == nil:
		t.Errorf("not refused, want %s", kafka.Message)
	case kafka != nil && !errors.Is(got, kafka):
		t.Errorf("refused with %v, want %s", got, kafka.Message)
	case kafka != nil && text != "" && got.Message != text:
		t.Errorf("refused with the words\n%s\nwant\n%s", got.Message, text)
	}
}

func sameIDs(a, b []int32) bool { return slices.Equal(a, b) }

// apiErrorOf returns the APIError in an error, an empty one if there is none.
func apiErrorOf(err error) *APIError {
	r := &APIError{}
	if !errors.As(err, &r) {
		return &APIError{}
	}
	return r
}
