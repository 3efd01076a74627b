package kafka

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// option is an option of a tool.
type option struct {
	name string
	// argument is what stands behind the option in the usage text; "" for a switch. In brackets it may be left out, and
	// with ... there may be several.
	argument string
	doc      string
}

func (o option) takes() bool    { return o.argument != "" }
func (o option) optional() bool { return strings.HasPrefix(o.argument, "[") }
func (o option) several() bool  { return strings.HasSuffix(o.argument, "...") }

// repeatable is what help says of an option that may be given with several values.
func (o option) repeatable() bool { return o.several() || strings.HasSuffix(o.doc, "Repeatable.") }

// usage is a wrong command line. Its text is followed by the options.
type usage struct{ text string }

func (u usage) Error() string { return u.text }

func wrong(format string, args ...any) error { return usage{fmt.Sprintf(format, args...)} }

// arguments are the options of one call, with all their values.
type arguments map[string][]string

// formerNames are options by the names that Kafka's tools had before 4.0. Scripts still use them.
var formerNames = map[string]string{"broker-list": "bootstrap-server", "whitelist": "include",
	"messages": "num-records"}

// stray is the name under which arguments has the words that belong to no option.
const stray = ""

// parse reads options as Kafka's tools do: --name VALUE or --name=VALUE, with one hyphen or two, in any order. Words
// that belong to no option are no error.
func parse(known []option, args []string) (arguments, error) {
	found := arguments{}
	for len(args) > 0 {
		name, value, assigned := strings.Cut(strings.TrimLeft(args[0], "-"), "=")
		if !strings.HasPrefix(args[0], "-") {
			found[stray], args = append(found[stray], args[0]), args[1:]
			continue
		}
		if args[0] == "--" {
			found[stray] = append(found[stray], args[1:]...)
			break
		}
		args = args[1:]
		i := max(indexOf(known, name), indexOf(known, formerNames[name]))
		switch {
		case i >= 0:
		case name == "zookeeper" || name == "authorizer-properties" || name == "bootstrap-controller":
			return nil, wrong("%s is not a recognized option: name brokers with --bootstrap-server HOST:PORT", name)
		default:
			return nil, wrong("%s is not a recognized option", name)
		}
		o := known[i]
		switch {
		case !o.takes():
			if assigned {
				return nil, wrong("Option %s takes no argument", name)
			}
			value = ""
		case assigned:
		case len(args) > 0 && (!o.optional() || !strings.HasPrefix(args[0], "-")):
			value, args = args[0], args[1:]
		case !o.optional():
			return nil, wrong("Option %s requires an argument", name)
		}
		found[o.name] = append(found[o.name], value)
		if o.name == "entity-default" { // its place among the names says which type it belongs to
			found["entity-name"] = append(found["entity-name"], "")
		}
		for o.several() && len(args) > 0 && !strings.HasPrefix(args[0], "-") {
			found[o.name], args = append(found[o.name], args[0]), args[1:]
		}
	}
	return found, nil
}

// indexOf returns the place of an option, -1 if there is none of this name.
func indexOf(known []option, name string) int {
	return slices.IndexFunc(known, func(o option) bool { return o.name == name })
}

func (a arguments) has(name string) bool { return len(a[name]) > 0 }

// text returns the last value of an option, "" without it.
func (a arguments) text(name string) string {
	if values := a[name]; len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

// list returns the values of an option that are separated by commas or given several times.
func (a arguments) list(name string) (all []string) {
	for _, v := range a[name] {
		for part := range strings.SplitSeq(v, ",") {
			if part = strings.TrimSpace(part); part != "" {
				all = append(all, part)
			}
		}
	}
	return all
}

// number returns an option's number, or otherwise without the option.
func (a arguments) number(name string, otherwise int64) (int64, error) {
	if !a.has(name) {
		return otherwise, nil
	}
	n, err := strconv.ParseInt(a.text(name), 10, 64)
	if err != nil {
		return 0, wrong("Cannot parse argument '%s' of option %s", a.text(name), name)
	}
	return n, nil
}

// int32 is number for options whose number has 32 bits.
func (a arguments) int32(name string, otherwise int32) (int32, error) {
	n, err := a.number(name, int64(otherwise))
	if err == nil && n != int64(int32(n)) {
		err = wrong("Cannot parse argument '%s' of option %s", a.text(name), name)
	}
	return int32(n), err
}

// only checks that an action has the options that it needs, and beside those of the connection only those it takes.
func (a arguments) only(action string, needs, takes []string) error {
	for _, name := range sortedKeys(a) {
		if name != stray && name != action && indexOf(connection, name) < 0 && !slices.Contains(needs, name) &&
			!slices.Contains(takes, name) {
			return wrong("Option \"[%s]\" can't be used with action \"[%s]\"", name, action)
		}
	}
	return a.need(needs...)
}

// need says which of the options is missing.
func (a arguments) need(names ...string) error {
	for _, name := range names {
		if !a.has(name) {
			return wrong("Missing required argument \"[%s]\"", name)
		}
	}
	return nil
}

// needOne refuses several values of an option that counts once: all but the last would be forgotten.
func (a arguments) needOne(name string) error {
	if len(a[name]) > 1 {
		return wrong("Found multiple arguments for option %s, but you asked for only one", name)
	}
	return nil
}

// unambiguous refuses different values of the options that count once.
func (a arguments) unambiguous(known []option) error {
	for _, o := range known {
		if !o.repeatable() && o.doc != ignored && len(slices.Compact(slices.Clone(a[o.name]))) > 1 {
			return a.needOne(o.name)
		}
	}
	return nil
}

// one returns the only one of several actions that was given.
func (a arguments) one(actions ...string) (string, error) {
	var given []string
	for _, name := range actions {
		if a.has(name) {
			given = append(given, name)
		}
	}
	if len(given) != 1 {
		return "", wrong("Command must include exactly one action: --%s", strings.Join(actions, ", --"))
	}
	return given[0], nil
}

// properties reads values such as name=value.
func properties(values []string) (map[string]string, error) {
	all := map[string]string{}
	for _, v := range values {
		name, value, ok := strings.Cut(v, "=")
		if !ok {
			return nil, wrong("Invalid command line properties: %s", v)
		}
		all[name] = value
	}
	return all, nil
}
