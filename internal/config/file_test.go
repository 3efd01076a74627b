package config

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func loadYAML(t *testing.T, content string) *Config {
	t.Helper()
	return mustLoad(t, given{file: map[string]string{"kbroker.yaml": content}})
}

func TestYAML_a_list_of_super_users_has_one_principal_in_each_element(t *testing.T) {
	const want = "User:a;User:CN=b,O=c"
	for _, content := range []string{
		`super.users: [User:a, "User:CN=b,O=c"]`,
		"kafka:\n  super.users:\n    - User: a\n    - User:CN=b,O=c",
		"kafka:\n  Super:\n    Users: [User:a, 'User:CN=b,O=c']",
		"kafka:\n  super.users: " + want,
	} {
		got, _ := loadYAML(t, content).Static.Get(superUsers)
		expect.Equal(t, "super.users of "+content, got, want)
	}
	got, _ := loadYAML(t, "log.cleanup.policy: [compact, delete]").Static.Get("log.cleanup.policy")
	expect.Equal(t, "another list", got, "compact,delete")
}

func TestYAML_a_map_of_users_has_one_user_in_each_entry(t *testing.T) {
	for _, content := range []string{
		`user: {zoe: "one,bob:two", Alice: 007}`,
		"User:\n  zoe: one,bob:two\n  Alice: 007",
		`user: ["zoe:one,bob:two", "Alice:007"]`,
	} {
		c := loadYAML(t, content)
		got := map[string]string{}
		for name, password := range c.Users() {
			got[name] = string(password)
		}
		expect.Equal(t, "the users of "+content, got, map[string]string{"zoe": "one,bob:two", "Alice": "007"})
		first, _ := c.FirstUser()
		expect.Equal(t, "the first user of "+content, first, "zoe")
	}

	_, err := load(t, given{file: map[string]string{"kbroker.yaml": "user: {alice: one, bob: }"}})
	expect.ErrorContains(t, "a user without a password", err, "user 2 is not NAME:PASSWORD")
}
