package brokers

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestMirrorDifference_excuses_only_deleted_keys_and_only_while_the_status_warns_of_them(t *testing.T) {
	source := map[string]string{"a": "2"}
	for name, c := range map[string]struct {
		replica    map[string]string
		unverified bool
		want       string
	}{
		"the same keys":               {source, false, ""},
		"a deleted key":               {map[string]string{"a": "2", "b": "1"}, false, "keeps the deleted key b"},
		"a deleted key and a warning": {map[string]string{"a": "2", "b": "1"}, true, ""},
		"a lost key and a warning":    {nil, true, `lacks the value "2" of key a`},
		"an old value and a warning":  {map[string]string{"a": "1"}, true, `lacks the value "2" of key a`},
	} {
		expect.Equal(t, name, mirrorDifference(source, c.replica, c.unverified), c.want)
	}
}
