package native_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestProduce_keeps_the_partitions_of_JSON_records_or_says_once_that_it_does_not(t *testing.T) {
	// The key k belongs in partition 2. The second record is an export, and the third is from kcat -J.
	const named = `{"key": "k", "partition": 0} {"key": "k", "partition": 1, "offset": 5}
		{"key": "k", "partition": 1, "offset": 6, "payload": "x"} {"key": "k"}`
	for name, c := range map[string]struct {
		input       string
		flags       []string
		wantEnds    []int64
		wantNotices int
	}{
		"ignored":    {input: named, wantEnds: []int64{0, 0, 4}, wantNotices: 1},
		"kept":       {input: named, flags: []string{"--keep-partitions"}, wantEnds: []int64{1, 2, 1}},
		"none named": {input: `{"key": "k"}`, wantEnds: []int64{0, 0, 1}},
	} {
		b := kbrokertest.Start(t, kbrokertest.Topic("orders", 3))
		var errOut testkit.Output
		args := append([]string{"produce", "orders", "--json", "--broker", b.Addr()}, c.flags...)
		testkit.Must(shell{t: t}.executeWith(t.Context(), &errOut, c.input, args...))

		var ends []int64
		for _, p := range b.Topics(t)[0].Partitions {
			ends = append(ends, p.EndOffset)
		}
		if !slices.Equal(ends, c.wantEnds) {
			t.Errorf("%s: got the end offsets %v, want %v", name, ends, c.wantEnds)
		}
		if n := strings.Count(errOut.String(), "--keep-partitions"); n != c.wantNotices {
			t.Errorf("%s: got %d notices, want %d: %q", name, n, c.wantNotices, errOut.String())
		}
	}
}

func TestProduce_cannot_keep_a_partition_that_does_not_exist(t *testing.T) {
	s := shell{t, kbrokertest.Start(t, kbrokertest.Topic("orders", 3)).Addr()}
	const want = "record 2: topic orders has no partition 3, because it has 3 partitions"
	_, err := s.run(`{"partition": 2} {"partition": 3}`, "produce", "orders", "--json", "--keep-partitions")
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
	s.rejected("produce orders a --keep-partitions", "requires --json")
}
