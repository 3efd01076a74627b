package native_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/kbrokertest"
)

func (s shell) sortedLines(line string) string {
	s.t.Helper()
	return strings.Join(slices.Sorted(strings.Lines(s.output(line))), "")
}

func withTwoTopics(t *testing.T) shell {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 2), kbrokertest.Topic("bills", 1), kbrokertest.Topic("none", 1))
	s := shell{t, b.Addr()}
	s.want(`{"partition":0,"value":"o1"} {"partition":0,"value":"o2"} {"partition":1,"key":"k","value":"o3"}`,
		"produce orders --json --keep-partitions")
	s.want("", "produce bills b1 b2 b3")
	return s
}

func TestConsume_prints_several_topics(t *testing.T) {
	s := withTwoTopics(t)
	const bills = "bills\tb1\nbills\tb2\nbills\tb3\n"
	for line, want := range map[string]string{
		"consume orders none bills":                     bills + "orders\tk\to3\norders\to1\norders\to2\n",
		"consume --topic orders --topic bills -p 0":     bills + "orders\to1\norders\to2\n",
		"consume orders bills --from -1":                "bills\tb3\norders\tk\to3\norders\to2\n",
		"consume bills bills":                           bills,
		"consume none bills --follow --timeout 1m -n 3": bills,
	} {
		expect.Equal(t, line, s.sortedLines(line), want)
	}
	expect.Equal(t, "lines with --count 4", strings.Count(s.output("consume orders bills --count 4"), "\n"), 4)
	expect.Equal(t, "JSON lines", strings.Count("\n"+s.output("consume orders bills --json"), "\n{\"topic\":"), 6)
}

func TestConsume_commits_in_all_topics(t *testing.T) {
	s := withTwoTopics(t)
	first := s.output("consume orders bills --group audit --count 4")
	s.want("", "group show audit", "lag 2.")
	all := slices.Sorted(strings.Lines(first + s.output("consume orders bills --group audit")))
	expect.Equal(t, "records of both runs", strings.Join(all, ""), s.sortedLines("consume orders bills"))
	s.want("", "group show audit", "lag 0.", "orders", "bills")
}

func TestConsume_prints_nothing_if_one_of_its_topics_is_missing(t *testing.T) {
	s := withTwoTopics(t)
	for line, want := range map[string]string{"consume bills order --group audit": "did you mean orders?",
		"consume orders bills -p 1": "topic bills has no partition 1"} {
		out, err := s.run("", strings.Fields(line)...)
		expect.ErrorContains(t, line, err, want)
		expect.Equal(t, "output of "+line, out, "")
	}
	s.want("", "group", "No consumer groups.")
}
