package execrun

import (
	"slices"
	"strings"
)

// Flags holds the values of the broker flags that were given, by name. The path of a setup file is absolute.
type Flags map[string][]string

// satisfies reports whether a broker with these flags can serve a member that wants the given ones.
func (f Flags) satisfies(wanted Flags) bool {
	for name, values := range wanted {
		for _, value := range values {
			canBeCreated := name == "topic" && !f.decides(name, value)
			if !canBeCreated && !slices.Contains(f[name], value) {
				return false
			}
		}
	}
	return true
}

// inheritedBy returns those of the run's flags that a member's own broker gets in addition to the wanted ones. The
// other flags concern addresses, files or credentials, which two brokers can't share.
func (f Flags) inheritedBy(wanted Flags) Flags {
	inherited := Flags{}
	for _, name := range []string{"kafka-version", "setup", "topic", "set", "override"} {
		for _, value := range f[name] {
			if !wanted.decides(name, value) && !isPerBroker(subject(name, value)) {
				inherited[name] = append(inherited[name], value)
			}
		}
	}
	return inherited
}

// decides reports whether these flags say anything about the subject of the given flag.
func (f Flags) decides(name, value string) bool {
	for ownName, ownValues := range f {
		for _, ownValue := range ownValues {
			if subject(ownName, ownValue) == subject(name, value) {
				return true
			}
		}
	}
	return false
}

const propertySubject = "property "

// subject names what a flag's value configures: one topic, one property, or the flag as a whole.
func subject(name, value string) string {
	switch name {
	case "topic":
		topic, _, _ := strings.Cut(value, ":")
		return "topic " + strings.TrimSpace(topic)
	case "set", "override":
		property, _, _ := strings.Cut(value, "=")
		return propertySubject + strings.TrimSpace(property)
	}
	return name
}

// isPerBroker reports whether a subject is a property for addresses or directories.
func isPerBroker(subject string) bool {
	property, isProperty := strings.CutPrefix(subject, propertySubject)
	if !isProperty {
		return false
	}
	return strings.Contains(property, "listener") || strings.Contains(property, "log.dir")
}
