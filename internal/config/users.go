package config

import (
	"fmt"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/kbroker/kbroker/internal/base/text"
)

// The names of the settings that define users without JAAS.
const (
	ownUser     = "user"
	ownUserFile = "user-file"
)

var userSettings = []ownSetting{
	{name: ownUser, argument: "NAME:PASSWORD", repeatable: true, separator: "\n", secret: true,
		doc: "Create a user for SASL/PLAIN and SASL/SCRAM, and require authentication on each --listen address that has no " +
			"NAME:// prefix. Repeatable. In KBROKER_USER, put one user on each line. Command lines are visible to other local " +
			"users, so prefer --" + ownUserFile + " on shared machines."},
	{name: ownUserFile, argument: "FILE", doc: "Like --user, but read the users from this file, one NAME:PASSWORD per " +
		"line."},
}

const (
	maxUserFile = 1 << 20
	// maxUsers limits the users of --user and --user-file, because their passwords are hashed at every start.
	maxUsers = 1000
)

// Users returns the users of --user and --user-file with their passwords. The file was read when the configuration was
// loaded. The map must not be changed.
func (c *Config) Users() map[string]Secret { return c.users.passwords }

// FirstUser returns the first user, or "" if there is none. Commands authenticate as this user.
func (c *Config) FirstUser() (name string, password Secret) {
	return c.users.first, c.users.passwords[c.users.first]
}

type users struct {
	first     string
	passwords map[string]Secret
}

// readUsers reads the users. No error or warning contains any part of a password.
func (b *builder) readUsers() (users, error) {
	all := users{passwords: map[string]Secret{}}
	add := func(v ownValue, name string, lines []string) error {
		for i, line := range lines {
			user, password, ok := strings.Cut(line, ":")
			switch {
			case !ok || user == "" || password == "":
				return v.problem(name, "user %d is not NAME:PASSWORD", i+1)
			case all.passwords[user] != "":
				return v.problem(name, "the user %s is listed twice", user)
			case len(all.passwords) == maxUsers:
				return v.problem(name, "there are more than %d users. Create the rest with kbroker user", maxUsers)
			}
			if all.first == "" {
				all.first = user
			}
			all.passwords[user] = Secret(password)
		}
		return nil
	}
	if err := add(b.own[ownUser], ownUser, b.own[ownUser].values); err != nil {
		return all, err
	}
	if f := b.own[ownUserFile]; f.joined() != "" {
		lines, err := b.userLines(f.joined())
		if err != nil {
			return all, f.problem(ownUserFile, "%v", err)
		}
		if err := add(f, ownUserFile, lines); err != nil {
			return all, err
		}
	}
	return all, nil
}

// userLines reads a file with one user per line. It skips empty lines and lines that start with #.
func (b *builder) userLines(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxUserFile {
		return nil, fmt.Errorf("%s must be a regular file of at most %d KiB", path, maxUserFile>>10)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	plain, err := text.Decode(content)
	if err != nil {
		return nil, err
	}

	var lines []string
	for i, line := range strings.Split(plain, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		if !utf8.ValidString(line) {
			b.warn(Origin{Kind: FromFile, Name: path, Line: i + 1}, "this user's name or password isn't valid UTF-8, so "+
				"most clients can't log in with it. Save the file as UTF-8")
		}
		lines = append(lines, line)
	}
	return lines, nil
}

// checkUsers returns an error if users are defined but no listener uses SASL or requires a certificate, because clients
// would not have to authenticate. With certificates alone, the users serve only to protect HTTP.
func (b *builder) checkUsers(c *Config) error {
	if len(b.users.passwords) == 0 {
		return b.checkEmptyUserFile(c)
	}
	v, name := b.own[ownUser], ownUser
	if len(v.values) == 0 {
		v, name = b.own[ownUserFile], ownUserFile
	}
	var open []string
	for _, l := range c.Listeners {
		if !l.Protocol.SASL() && !b.requiresCertificate(l) {
			open = append(open, l.Name)
		}
	}
	switch len(open) {
	case len(c.Listeners):
		return v.problem(name, "users are defined, but no listener requires authentication. Add a %s or %s listener, "+
			"set %s=required for an %s listener, or pass --%s as HOST:PORT without NAME://",
			SASLPlaintext, SASLSSL, clientAuth, SSL, ownListen)
	case 0:
	default:
		b.warn(v.origin, "these listeners still accept clients without a password: %s", strings.Join(open, ", "))
	}
	return nil
}

// requiresCertificate reports whether a listener accepts only clients with a certificate.
func (b *builder) requiresCertificate(l Listener) bool {
	layers := Layers{Static: &Static{settings: b.kafka}} // checkProperties has validated the values
	return layers.RequiresCertificate(l)
}

// checkEmptyUserFile prevents an empty file, such as an unpopulated secret, from disabling authentication.
func (b *builder) checkEmptyUserFile(c *Config) error {
	file := b.own[ownUserFile]
	switch {
	case file.joined() == "":
	case len(listenersWithout(c.Listeners, Protocol.SASL)) == len(c.Listeners):
		return file.problem(ownUserFile, "%s contains no users, so authentication would be disabled. Add one "+
			"NAME:PASSWORD per line, or omit the setting", file.joined())
	default:
		b.warn(file.origin, "%s contains no users", file.joined())
	}
	return nil
}

// protocolOf returns the security protocol for --listen addresses without a NAME:// prefix.
func protocolOf(encrypted, sasl bool) Protocol {
	switch {
	case encrypted && sasl:
		return SASLSSL
	case sasl:
		return SASLPlaintext
	case encrypted:
		return SSL
	}
	return Plaintext
}
