package jsontext

import (
	"fmt"
	"slices"
	"testing"
)

func TestMembers_keeps_order_repeated_names_and_spelling(t *testing.T) {
	for text, want := range map[string][]string{
		`{}`:                                   nil,
		`[ 1.10 , null,"a" ]`:                  {"2 =1.10", "9 =null", `14 ="a"`},
		`{"b": [1, 2], "a" :null, "\u0062":7}`: {"6 b=[1, 2]", "19 a=null", "34 b=7"},
	} {
		var got []string
		for m := range Members([]byte(text)) {
			got = append(got, fmt.Sprintf("%d %s=%s", m.Offset, m.Name, m.Value))
		}
		if !slices.Equal(got, want) {
			t.Errorf("members of %s: got %q, want %q", text, got, want)
		}
	}
}
