package brokers

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestMirrorDifference_excuses_only_deleted_and_rolled_back_keys_of_an_unverified_mirror(t *testing.T) {
	const lacksValue = `lacks the value "2" of key a`
	source, withDeleted := map[string]string{"a": "2"}, map[string]string{"a": "2", "b": "1"}
	rolledBack := map[string][]string{"a": {"", "1", "2"}}
	for name, c := range map[string]struct {
		replica       map[string]string
		unverified    bool
		earlierValues map[string][]string
		want          string
	}{
		"the same keys":                                {source, false, nil, ""},
		"a deleted key":                                {withDeleted, false, nil, "keeps the deleted key b"},
		"a deleted key and a warning":                  {withDeleted, true, nil, ""},
		"a lost key and a warning":                     {nil, true, nil, lacksValue},
		"an old value and a warning":                   {map[string]string{"a": "1"}, true, nil, lacksValue},
		"a lost key after a rollback":                  {nil, false, rolledBack, lacksValue},
		"a lost key after a rollback, and a warning":   {nil, true, rolledBack, ""},
		"an old value after a rollback, and a warning": {map[string]string{"a": "1"}, true, rolledBack, ""},
		"the rolled back value, and a warning":         {map[string]string{"a": "3"}, true, rolledBack, lacksValue},
	} {
		expect.Equal(t, name, mirrorDifference(source, c.replica, c.unverified, c.earlierValues), c.want)
	}
}
