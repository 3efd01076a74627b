package security

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/kbroker/kbroker/internal/auth/oauth"
	"github.com/kbroker/kbroker/internal/auth/sasl"
)

// jaasSection is the name of the JAAS file's section for all listeners. The section for a single listener is named
// LISTENER.KafkaServer, with the listener's name in lower case.
const jaasSection = "KafkaServer"

// loginModules maps each SASL mechanism to the class name of its JAAS login module.
var loginModules = map[string]string{sasl.PLAIN: sasl.PlainModule, sasl.ScramSHA256: sasl.ScramModule,
	sasl.ScramSHA512: sasl.ScramModule, oauth.Name: sasl.OAuthModule}

// jaas returns the login module of a mechanism. It looks in the listener's config first, and then in the JAAS file that
// is specified in the Java options. found is false if neither defines a login module. Errors include the location, but
// no secrets.
func (l saslSettings) jaas(mechanism string) (entry sasl.JAAS, found bool, err error) {
	module := loginModules[mechanism]
	if value, set := l.own(mechanism, jaasSetting); set {
		entry, err := onlyEntry(value, module)
		if err != nil {
			return entry, true, fmt.Errorf("%s: %w", l.ownName(mechanism, jaasSetting), err)
		}
		return entry, true, nil
	}
	entry = sasl.JAAS{Module: module, Options: map[string]string{}}
	entries, err := l.fileEntries()
	if err != nil {
		return entry, false, fmt.Errorf("%s: %w", l.cfg.JAAS().Place, err)
	}
	for _, e := range entries {
		if e.Module != module {
			continue
		}
		found = true
		for name, value := range e.Options {
			if _, before := entry.Options[name]; !before {
				entry.Options[name] = value
			}
		}
	}
	return entry, found, nil
}

// fileEntries returns the listener's login modules in the JAAS file; none without a file.
func (l saslSettings) fileEntries() ([]sasl.JAAS, error) {
	file := l.cfg.JAAS()
	if errors.Is(file.Err, fs.ErrNotExist) && len(l.cfg.ImageUsers()) > 0 {
		return nil, nil // Bitnami's image generates this file, so it may not exist
	}
	if file.Place == "" || file.Err != nil {
		return nil, file.Err
	}
	sections, err := sasl.ParseJAASFile(string(file.Text), func(name string) (string, bool) {
		value, set := file.Properties[name]
		return string(value), set
	})
	if err != nil {
		return nil, err
	}
	own := strings.ToLower(l.listener.Name) + "." + jaasSection
	for _, name := range []string{own, jaasSection} {
		if len(sections[name]) > 0 {
			return sections[name], nil
		}
	}
	return nil, nil
}

// unusableMechanismError reports that no client could authenticate with a mechanism. If the listener has other
// mechanisms, the broker skips this one and logs a warning.
type unusableMechanismError struct{ error }

// noUsers returns the error for a PLAIN mechanism that has no users.
func (l saslSettings) noUsers() error {
	if place := l.cfg.JAAS().Place; place != "" {
		return fmt.Errorf(`%s: no section %s or %s.%s defines PLAIN users; add %s required user_NAME="PASSWORD";`, place,
			jaasSection, strings.ToLower(l.listener.Name), jaasSection, sasl.PlainModule)
	}
	return fmt.Errorf("%s is not set, so no user could authenticate with PLAIN; set it to %s required "+
		`user_NAME="PASSWORD";`,
		l.ownName(sasl.PLAIN, jaasSetting), sasl.PlainModule)
}
