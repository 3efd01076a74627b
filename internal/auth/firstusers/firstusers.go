// Package firstusers stores SCRAM users that are created before a broker's first startup, so that clients can
// authenticate as soon as it is up. kafka-storage format --add-scram and kafka-configs --zookeeper write them to
// the metadata directory, and the broker imports them when it starts.
//
// The file is a JSON array of User, with byte slices in base64. It contains SCRAM credentials, but no passwords.
package firstusers

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/auth/sasl"
)

// fileName is the name of the file with the users.
const fileName = "first-users.json"

// maxFile limits the size of the file, in bytes.
const maxFile = 1 << 20

// minIterations and maxIterations are Kafka's bounds for the SCRAM iteration count.
const minIterations, maxIterations = 4096, 16384

// User is a user's credential for one SCRAM mechanism.
type User struct {
	Name       string `json:"name"`
	Mechanism  string `json:"mechanism"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"storedKey"`
	ServerKey  []byte `json:"serverKey"`
	Iterations int    `json:"iterations"`
}

// Parse parses the argument of kafka-storage --add-scram, such as SCRAM-SHA-512=[name=alice,password=secret] (Kafka's
// ScramParser). newSalt generates a salt if the argument has none. Errors don't quote the value of the password
// property.
func Parse(text string, newSalt func() []byte) (User, error) {
	mechanism, list, _ := strings.Cut(strings.TrimSpace(text), "=")
	u := User{Mechanism: strings.TrimSpace(mechanism), Iterations: sasl.ScramIterations}
	list, opened := strings.CutPrefix(strings.TrimSpace(list), "[")
	list, closed := strings.CutSuffix(list, "]")
	if u.Mechanism != sasl.ScramSHA256 && u.Mechanism != sasl.ScramSHA512 {
		return User{}, fmt.Errorf("unknown SCRAM mechanism %s; use %s or %s", u.Mechanism, sasl.ScramSHA256,
			sasl.ScramSHA512)
	}
	if !opened || !closed {
		return User{}, errors.New("expected a list of user properties, as in " + u.Mechanism +
			"=[name=NAME,password=PASSWORD]")
	}
	var password, salted string
	for part := range strings.SplitSeq(list, ",") {
		name, value, _ := strings.Cut(part, "=")
		if len(value) > 1 && strings.HasPrefix(value, `"`) && strings.HasSuffix(value, `"`) {
			value = value[1 : len(value)-1]
		}
		var err error
		switch name = strings.TrimSpace(name); name {
		case "name":
			u.Name = value
		case "password":
			password = value
		case "saltedpassword":
			salted = value
		case "salt":
			u.Salt, err = base64.StdEncoding.DecodeString(value)
		case "iterations":
			if u.Iterations, err = strconv.Atoi(value); u.Iterations < minIterations || u.Iterations > maxIterations {
				err = errors.New("out of range")
			}
		default:
			if password != "" { // the name isn't shown, because it may be the rest of the password
				return User{}, errors.New("an unknown user property follows the password; a password can't contain a comma")
			}
			err = errors.New("unknown")
		}
		if err != nil {
			return User{}, fmt.Errorf(
				"invalid user property %s; use name, password or saltedpassword, with salt and saltedpassword in base64 and "+
					"iterations from %d to %d", name, minIterations, maxIterations)
		}
	}
	switch {
	case u.Name == "":
		return User{}, errors.New("the SCRAM user has no name; add name=NAME")
	case (password == "") == (salted == ""):
		return User{}, fmt.Errorf("user %s: specify exactly one of password and saltedpassword", u.Name)
	case salted != "" && len(u.Salt) == 0:
		return User{}, fmt.Errorf("user %s: saltedpassword requires salt", u.Name)
	}
	if len(u.Salt) == 0 {
		u.Salt = newSalt()
	}
	key, err := base64.StdEncoding.DecodeString(salted)
	if password != "" {
		key, err = sasl.SaltedPassword(u.Mechanism, password, u.Salt, u.Iterations)
	}
	if err != nil {
		return User{}, fmt.Errorf("user %s: invalid password; a saltedpassword must be in base64", u.Name)
	}
	c := sasl.NewCredential(u.Mechanism, key, u.Salt, u.Iterations)
	u.StoredKey, u.ServerKey = c.StoredKey, c.ServerKey
	return u, nil
}

// New returns a user with a password.
func New(name, mechanism, password string, salt []byte, iterations int) (User, error) {
	if iterations < minIterations || iterations > maxIterations {
		return User{}, fmt.Errorf("user %s: iterations is %d, but must be from %d to %d", name, iterations, minIterations,
			maxIterations)
	}
	key, err := sasl.SaltedPassword(mechanism, password, salt, iterations)
	if err != nil {
		return User{}, fmt.Errorf("user %s: invalid password", name)
	}
	c := sasl.NewCredential(mechanism, key, salt, iterations)
	return User{Name: name, Mechanism: mechanism, Salt: salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey,
		Iterations: iterations}, nil
}

// Add is like Save, but keeps the stored credentials for other names and mechanisms.
func Add(dir string, users []User) error {
	stored, err := Read(dir)
	if err != nil {
		return err
	}
	stored = slices.DeleteFunc(stored, func(s User) bool {
		return slices.ContainsFunc(users, func(u User) bool { return u.Name == s.Name && u.Mechanism == s.Mechanism })
	})
	return Save(dir, append(stored, users...))
}

// Save writes the users into a metadata directory, which it creates if necessary. The given users replace any that are
// already stored there.
func Save(dir string, users []User) error {
	content, err := json.Marshal(users)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	name := filepath.Join(dir, fileName)
	if err := os.WriteFile(name+".new", content, 0o600); err != nil {
		return err
	}
	return os.Rename(name+".new", name)
}

// Read returns the users stored in a metadata directory.
func Read(dir string) (users []User, err error) {
	name := filepath.Join(dir, fileName)
	info, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil && info.Size() > maxFile {
		return nil, fmt.Errorf("%s is larger than %d MiB", name, maxFile>>20)
	}
	content, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(content, &users); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return users, nil
}

// Remove deletes the users stored in a metadata directory.
func Remove(dir string) error { return os.Remove(filepath.Join(dir, fileName)) }
