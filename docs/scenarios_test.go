package docs

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestScenarioExamplesAreTheTestedService(t *testing.T) {
	page, err := os.ReadFile("testing/scenarios.md")
	if err != nil {
		t.Fatal(err)
	}
	service, err := os.ReadFile("../kbrokertest/billing_service_test.go")
	if err != nil {
		t.Fatal(err)
	}
	examples := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(examples) == 0 {
		t.Fatal("the page has no examples")
	}
	for _, example := range examples {
		for line := range strings.Lines(example[1]) {
			if !strings.HasPrefix(line, "//") && !strings.Contains(string(service), line) {
				t.Errorf("the service has no line %q", line)
			}
		}
	}
}
