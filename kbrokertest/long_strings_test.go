package kbrokertest_test

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestAlterConfigs_CFGAPI_21_appending_cannot_make_a_value_too_long(t *testing.T) {
	const key, itemsPerAppend = "leader.replication.throttled.replicas", 2000
	b := kbrokertest.Start(t, kbrokertest.Topic("t", 1))
	admin := kadm.NewClient(testkit.ClientOf(t, b.Addr()))

	var err error
	for round := 0; round < 5 && err == nil; round++ {
		var items []string
		for i := range itemsPerAppend {
			items = append(items, fmt.Sprintf("%d:1", 10_000+round*itemsPerAppend+i))
		}
		change := kadm.AlterConfig{Op: kadm.AppendConfig, Name: key, Value: new(strings.Join(items, ","))}
		err = testkit.Must(admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{change}, "t"))[0].Err
	}
	if !errors.Is(err, kerr.InvalidConfig) {
		t.Fatalf("appending 80,000 bytes: got %v, want INVALID_CONFIG", err)
	}

	for _, c := range testkit.Must(admin.DescribeTopicConfigs(t.Context(), "t"))[0].Configs {
		if got := strings.Count(c.MaybeValue(), ":1"); c.Key == key && got != 2*itemsPerAppend {
			t.Errorf("the value has %d items, want the %d of the accepted appends", got, 2*itemsPerAppend)
		}
	}
}

func TestAlterConfigs_CONN_23_an_error_may_quote_the_longest_string(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("t", 1))
	admin := kadm.NewClient(testkit.ClientOf(t, b.Addr()))
	change := kadm.AlterConfig{Name: strings.Repeat("x", math.MaxInt16), Value: new("1")}
	result := testkit.Must(admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{change}, "t"))[0]
	if !errors.Is(result.Err, kerr.InvalidConfig) {
		t.Errorf("an unknown config with a long name: got %v, want INVALID_CONFIG", result.Err)
	}
}
