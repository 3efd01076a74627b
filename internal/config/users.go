package config

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/text"
)

// The names of the settings for users without Kafka's JAAS lines.
const (
	ownUser     = "user"
	ownUserFile = "user-file"
)

var userSettings = []ownSetting{
	{name: ownUser, argument: "NAME:PASSWORD", repeatable: true, separator: "\n", secret: true,
		doc: "A user that may log in, by PLAIN or SCRAM. With one, --listen's addresses that have no name ask for a login. " +
			"Repeatable; in the environment one a line. Others on this machine can read a command line, so prefer --" +
			ownUserFile + " there."},
	{name: ownUserFile, argument: "FILE", doc: "A file with such users, one a line."},
}

const (
	maxUserFile = 1 << 20
	// maxUsers is how many users the program's own settings may have. Their passwords are hashed at each start.
	maxUsers = 1000
)

// Users returns the users of --user and --user-file with their passwords. The file was read when the configuration was
// made. The map must not be changed.
func (c *Config) Users() map[string]Secret { return c.users.passwords }

// FirstUser returns the user that was named first; "" if there is none. Commands log in as this one.
func (c *Config) FirstUser() (name string, password Secret) {
	return c.users.first, c.users.passwords[c.users.first]
}

type users struct {
	first     string
	passwords map[string]Secret
}

// usersOf reads the users. No error text contains any part of a password.
func usersOf(own map[string]ownValue) (users, error) {
	all := users{passwords: map[string]Secret{}}
	add := func(v ownValue, name string, lines []string) error {
		for i, line := range lines {
			user, password, ok := strings.Cut(line, ":")
			switch {
			case !ok || user == "" || password == "":
				return v.problem(name, "user %d is not NAME:PASSWORD", i+1)
			case all.passwords[user] != "":
				return v.problem(name, "the user %s is there twice", user)
			case len(all.passwords) == maxUsers:
				return v.problem(name, "there are more than %d users (allowed: more with kafka-configs)", maxUsers)
			}
			if all.first == "" {
				all.first = user
			}
			all.passwords[user] = Secret(password)
		}
		return nil
	}
	if err := add(own[ownUser], ownUser, own[ownUser].values); err != nil {
		return all, err
	}
	if f := own[ownUserFile]; f.joined() != "" {
		lines, err := userLines(f.joined())
		if err != nil {
			return all, f.problem(ownUserFile, "%v", err)
		}
		if err := add(f, ownUserFile, lines); err != nil {
			return all, err
		}
	}
	return all, nil
}

// userLines reads a file with one user a line. Empty lines and those that begin with # don't count.
func userLines(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxUserFile {
		return nil, fmt.Errorf("%s is not a file of at most %d KiB", path, maxUserFile>>10)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	plain, err := text.Decode(content)
	if err != nil {
		return nil, err
	}
	lines := split(plain, "\n")
	return slices.DeleteFunc(lines, func(s string) bool { return strings.HasPrefix(s, "#") }), nil
}

// checkUsers refuses users that no listener would ask for: whoever names users wants nobody else in.
func (b *builder) checkUsers(c *Config) error {
	if len(b.users.passwords) == 0 {
		return b.checkEmptyUserFile(c)
	}
	v, name := b.own[ownUser], ownUser
	if len(v.values) == 0 {
		v, name = b.own[ownUserFile], ownUserFile
	}
	switch open := listenersWithout(c.Listeners, Protocol.SASL); len(open) {
	case len(c.Listeners):
		return v.problem(name, "no listener asks for a login (allowed: with a listener of %s or %s, or --%s without a name)",
			SASLPlaintext, SASLSSL, ownListen)
	case 0:
	default:
		b.warn(v.origin, "these listeners ask for no password all the same: %s", strings.Join(open, ", "))
	}
	return nil
}

// checkEmptyUserFile keeps a file without users, such as a secret that isn't filled in yet, from letting everybody in.
func (b *builder) checkEmptyUserFile(c *Config) error {
	file := b.own[ownUserFile]
	switch {
	case file.joined() == "":
	case len(listenersWithout(c.Listeners, Protocol.SASL)) == len(c.Listeners):
		return file.problem(ownUserFile, "%s has no user, so clients would need no login (allowed: a NAME:PASSWORD in "+
			"each line, or leave the setting out)", file.joined())
	default:
		b.warn(file.origin, "%s has no user", file.joined())
	}
	return nil
}

// protocolOf returns the protocol of the addresses of --listen that have no name.
func protocolOf(encrypted, login bool) Protocol {
	switch {
	case encrypted && login:
		return SASLSSL
	case login:
		return SASLPlaintext
	case encrypted:
		return SSL
	}
	return Plaintext
}
