package config

import (
	"cmp"
	"fmt"
	"strings"
)

// bitnamiPrefix is the prefix of the environment variables for Kafka properties in Bitnami's image.
const bitnamiPrefix = "KAFKA_CFG_"

// bitnamiUser is the default user name if only a password is set.
const bitnamiUser = "user"

// bitnamiCredentials lists the user and password variables of current and older versions of Bitnami's image. The first
// pair holds comma-separated lists. If a user appears in several pairs, the password from the first of those pairs
// applies.
var bitnamiCredentials = []struct{ users, passwords string }{
	{"KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS"},
	{"KAFKA_CLIENT_USER", "KAFKA_CLIENT_PASSWORD"},
	{"KAFKA_BROKER_USER", "KAFKA_BROKER_PASSWORD"},
	{"KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD"},
}

// isBitnamiCredential reports whether a variable holds users or passwords.
func isBitnamiCredential(name string) bool {
	for _, l := range bitnamiCredentials {
		if name == l.users || name == l.passwords {
			return true
		}
	}
	return false
}

// ImageUsers returns the users defined by the variables of Bitnami's image, with their passwords. These users can
// authenticate with PLAIN, and get SCRAM credentials at startup. The map is empty unless a listener requires SASL. The
// map must not be changed.
func (c *Config) ImageUsers() map[string]Secret { return c.imageUsers }

// bitnamiUsers reads the users from Bitnami's environment variables. Bitnami's default password is not used, because it
// is public.
func bitnamiUsers(environ map[string]string) (map[string]Secret, error) {
	list := func(s string) []string {
		return strings.FieldsFunc(unquote(s), func(r rune) bool { return strings.ContainsRune(",; \t\r\n", r) })
	}
	all := map[string]Secret{}
	for i, l := range bitnamiCredentials {
		users, passwords := list(cmp.Or(environ[l.users], bitnamiUser)), list(environ[l.passwords])
		switch {
		case len(passwords) == 0 && (i > 0 || environ[l.users] == ""):
			continue
		case i > 0: // these variables hold one user, so a comma in the password is not a separator
			users, passwords = []string{unquote(cmp.Or(environ[l.users], bitnamiUser))}, []string{unquote(environ[l.passwords])}
		case len(users) != len(passwords):
			return nil, fmt.Errorf("environment %s: found %d passwords for %d users. Specify one password for each user in %s, "+
				"separated by commas", l.passwords, len(passwords), len(users), l.users)
		case len(users) > maxUsers:
			return nil, fmt.Errorf("environment %s: there are more than %d users. Create the rest with kafka-configs", l.users,
				maxUsers)
		}
		for j, user := range users {
			all[user] = cmp.Or(all[user], Secret(passwords[j]))
		}
	}
	return all, nil
}
