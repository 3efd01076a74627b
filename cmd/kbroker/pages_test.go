package main

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestKafkaTestResults_agree_with_the_expected_failures_and_the_README(t *testing.T) {
	list := string(testkit.Must(os.ReadFile("../../compat-tests/kafkatests/expected-failures.tsv")))
	stated := regexp.MustCompile(`the (\d+) cluster tests`).FindStringSubmatch(kafkaTestResults)
	total := testkit.Must(strconv.Atoi(stated[1]))

	passing := total
	for kind, result := range map[string]string{
		"server": "can't run", "difference": "meet a", "release": "expect a value", "race": "pass only if",
		"kafka": "fail on Kafka too",
	} {
		count := strings.Count(list, "\t"+kind+"\t")
		passing -= count
		if row := fmt.Sprintf("| %d | %s", count, result); count > 0 && !strings.Contains(kafkaTestResults, row) {
			t.Errorf("%d failures are of the kind %s, but the page has no row %q", count, kind, row)
		}
	}

	if row := fmt.Sprintf("| %d | pass |", passing); !strings.Contains(kafkaTestResults, row) {
		t.Errorf("the page has no row %q", row)
	}
	readme := string(testkit.Must(os.ReadFile("../../README.md")))
	if claim := fmt.Sprintf("%d of %d", passing, total); !strings.Contains(readme, claim) {
		t.Errorf("the README doesn't say that %s tests pass", claim)
	}
	if release := regexp.MustCompile(`Kafka [\d.]+\d`).FindString(kafkaTestResults); !strings.Contains(readme, release) {
		t.Errorf("the README doesn't say that the tests are those of %s", release)
	}
}
