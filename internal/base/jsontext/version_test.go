package jsontext

import (
	"os"
	"regexp"
	"testing"
)

func TestGoMod_requires_the_JSON_module_of_February_2026(t *testing.T) {
	const want = "v0.0.0-20260214004413-d219187c3433"
	mod, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	got := regexp.MustCompile(`github.com/go-json-experiment/json (\S+)`).FindSubmatch(mod)
	if got == nil || string(got[1]) != want {
		t.Errorf("go.mod requires %q, want %s: importing kbrokertest raises a user's version to ours", got, want)
	}
}
