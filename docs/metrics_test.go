package docs

import (
	"regexp"
	"strings"
	"testing"
)

// An alert on a metric that doesn't exist never fires.
func TestMetrics_that_the_guides_name_exist(t *testing.T) {
	reference := readPage(t, "reference/metrics.md")
	metric := regexp.MustCompile("`((?:kbroker|go|process|kafka_consumergroup)_\\w+)`")
	for _, path := range []string{"running/monitoring.md", "running/moving-from-kafka.md"} {
		names := metric.FindAllStringSubmatch(readPage(t, path), -1)
		if len(names) == 0 {
			t.Errorf("%s names no metric", path)
		}
		for _, name := range names {
			if !strings.Contains(reference, "| `"+name[1]+"` |") {
				t.Errorf("%s names %s, which isn't in the reference", path, name[1])
			}
		}
	}
}
