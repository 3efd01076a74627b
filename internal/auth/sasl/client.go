package sasl

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Password holds a client's credentials for PLAIN or SCRAM.
type Password struct {
	// Mechanisms lists the mechanisms to try, in order. PLAIN sends the password. SCRAM doesn't send it, and also
	// authenticates the server.
	Mechanisms     []string
	User, Password string
}

// ClientPassword reads the credentials from a Kafka client's JAAS entry. mechanism is the value of sasl.mechanism,
// which may be empty. Errors never contain secrets.
func ClientPassword(e JAAS, mechanism string) (Password, error) {
	p := Password{User: e.Options["username"], Password: e.Options["password"]}
	switch e.Module {
	case PlainModule:
		p.Mechanisms = []string{PLAIN}
	case ScramModule:
		p.Mechanisms = []string{ScramSHA256, ScramSHA512}
	default:
		return p, errors.New("unsupported login module: kbroker doesn't run Java classes; use " + PlainModule + " or " +
			ScramModule)
	}
	if mechanism != "" {
		if !slices.Contains(p.Mechanisms, mechanism) {
			return p, fmt.Errorf("the JAAS login module doesn't support %s; set sasl.mechanism to one of %s", mechanism,
				strings.Join(p.Mechanisms, ", "))
		}
		p.Mechanisms = []string{mechanism}
	}
	switch {
	case p.User == "" || p.Password == "":
		return p, errors.New(`the user name or password is missing; add username="NAME" password="PASSWORD"`)
	case strings.EqualFold(e.Options["tokenauth"], "true"):
		return p, errors.New("delegation tokens aren't supported by this client; use a user name and password")
	}
	return p, nil
}
