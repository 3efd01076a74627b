package config

import (
	"cmp"
	"fmt"
	"strings"
)

// bitnamiPrefix begins the variables for Kafka's properties in Bitnami's image.
const bitnamiPrefix = "KAFKA_CFG_"

// bitnamiUser is the name of the user if only a password is given.
const bitnamiUser = "user"

// bitnamiLogins are the variables with users and their passwords in Bitnami's image, of today and of older versions.
// The first pair has lists. If a user is in several, the first counts.
var bitnamiLogins = []struct{ users, passwords string }{
	{"KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS"},
	{"KAFKA_CLIENT_USER", "KAFKA_CLIENT_PASSWORD"},
	{"KAFKA_BROKER_USER", "KAFKA_BROKER_PASSWORD"},
	{"KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD"},
}

// isBitnamiLogin reports whether a variable has users or passwords.
func isBitnamiLogin(name string) bool {
	for _, l := range bitnamiLogins {
		if name == l.users || name == l.passwords {
			return true
		}
	}
	return false
}

// ImageUsers returns the users that the variables of Bitnami's image name, with their passwords. They can use PLAIN,
// and get SCRAM credentials at startup. There are none unless a listener requires SASL. The map must not be
// changed.
func (c *Config) ImageUsers() map[string]Secret { return c.imageUsers }

// bitnamiUsers reads the users. Bitnami's default password is not used, because it is public.
func bitnamiUsers(environ map[string]string) (map[string]Secret, error) {
	list := func(s string) []string {
		return strings.FieldsFunc(unquote(s), func(r rune) bool { return strings.ContainsRune(",; \t\r\n", r) })
	}
	all := map[string]Secret{}
	for i, l := range bitnamiLogins {
		users, passwords := list(cmp.Or(environ[l.users], bitnamiUser)), list(environ[l.passwords])
		switch {
		case len(passwords) == 0 && (i > 0 || environ[l.users] == ""):
			continue
		case i > 0: // a single user, whose password may have commas
			users, passwords = []string{unquote(cmp.Or(environ[l.users], bitnamiUser))}, []string{unquote(environ[l.passwords])}
		case len(users) != len(passwords):
			return nil, fmt.Errorf("environment %s: it has %d passwords for %d users. Give one for each of %s, separated by "+
				"commas", l.passwords, len(passwords), len(users), l.users)
		case len(users) > maxUsers:
			return nil, fmt.Errorf("environment %s: there are more than %d users. Add further ones with kafka-configs", l.users,
				maxUsers)
		}
		for j, user := range users {
			all[user] = cmp.Or(all[user], Secret(passwords[j]))
		}
	}
	return all, nil
}
