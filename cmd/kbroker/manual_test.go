package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestManual_has_a_page_for_each_command_with_its_own_flags(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("SOURCE_DATE_EPOCH", "86400")
	if r := execute(t, nil, "manual", "--out", dir); r.code != 0 {
		t.Fatalf("kbroker manual: got exit code %d, want 0:\n%s", r.code, r.errOut)
	}
	for name, parts := range map[string][]string{
		"kbroker": {".TH KBROKER 1 1970\\-01\\-02 \"kbroker 1.2.3\"", "\\fB\\-\\-data\\-dir PATH",
			"\\fBkbroker\\-topic\\fR(1)"},
		"kbroker-topic-create": {"kbroker topic create TOPIC...", "\\-\\-partitions", "\\-\\-client\\-config"},
		"kbroker-log-verify":   {"\\fBkbroker\\-log\\fR(1)"},
	} {
		page, err := os.ReadFile(filepath.Join(dir, name+".1"))
		if err != nil {
			t.Error(err)
		}
		for _, part := range parts {
			if !strings.Contains(string(page), part) {
				t.Errorf("%s lacks %q:\n%s", name, part, page)
			}
		}
		if name != "kbroker" && strings.Contains(string(page), "data\\-dir") {
			t.Errorf("%s lists the broker's flags", name)
		}
	}
}

func TestRoff_escapes_what_would_be_a_request(t *testing.T) {
	const text, want = "a-b \\ c\n\n.TH\n'x", "a\\-b \\e c\n.PP\n\\&.TH\n\\&'x"
	expect.Equal(t, "the escaped text", roff(text), want)
}

func TestHelp_lists_the_flags_of_the_commands_above_but_not_the_brokers(t *testing.T) {
	r := execute(t, nil, "topic", "create", "--help")
	if !strings.Contains(r.out, "--client-config") || strings.Contains(r.out, "--disk-budget") {
		t.Errorf("the help of topic create: want --client-config and no --disk-budget, got:\n%s", r.out)
	}
}
