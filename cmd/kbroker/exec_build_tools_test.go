package main

import (
	"strings"
	"testing"
)

func TestWhyUnused_names_the_cause_for_the_tool_that_ran(t *testing.T) {
	const others, unknown = "Others", "The tests may have been skipped"
	for commandLine, want := range map[string]string{
		"go test ./...":                     "Go doesn't run",
		"/usr/local/go/bin/go -C api test":  "Go doesn't run",
		"sh -c make lint&&go test":          "Go doesn't run",
		"gotestsum":                         "Go doesn't run",
		"./gradlew test":                    "Gradle skips",
		`.\gradlew.bat test`:                "Gradle skips",
		"python -m tox -e py311":            "tox hides",
		"npx turbo run test":                "Turborepo replays",
		"turbo run test --force":            "Turborepo replays",
		"go test -count=1 ./...":            others,
		"gradle test --rerun":               others,
		"turbo t --force --env-mode=loose":  others,
		"cargo test":                        unknown,
		"pytest tests/detox tests/turbo.py": unknown,
	} {
		if got := whyUnused(strings.Fields(commandLine), others); !strings.HasPrefix(got, want) {
			t.Errorf("the note after %q is %q, want it to start with %q", commandLine, got, want)
		}
	}
}
