package native

import (
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestLines(t *testing.T) {
	for name, c := range map[string]struct {
		in   string
		want []string
	}{
		"nothing":           {"", nil},
		"an empty line":     {"\n", []string{""}},
		"UTF-8 with mark":   {"\ufeffä\r\nb", []string{"ä", "b"}},
		"UTF-16":            {"\xff\xfe\xe4\x00\r\x00\n\x00b\x00", []string{"ä", "b"}},
		"UTF-16 in reverse": {"\xfe\xff\x00\xe4\x00\n\x00b\x00\n", []string{"ä", "b"}},
		"CR":                {"a\r\rb\r", []string{"a", "", "b"}},
		"CR in values":      {"a\rb\nc\rd", []string{"a\rb", "c\rd"}},
		"other bytes":       {"\xff\x00\n\xff\xfe", []string{"\xff\x00", "\xff\xfe"}},
		"one high byte":     {"\xff", []string{"\xff"}},
	} {
		var got []string
		testkit.Check(t, lines(iotest.OneByteReader(strings.NewReader(c.in)), func(line []byte) error {
			got = append(got, string(line))
			return nil
		}))
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
