package kafka

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// option describes a command-line option.
type option struct {
	name string
	// argument is the placeholder of the option's value in the usage text, or "" for a boolean option. A placeholder in
	// square brackets marks an optional value. One that ends with "..." takes several values.
	argument string
	doc      string
}

func (o option) takesValue() bool  { return o.argument != "" }
func (o option) optional() bool    { return strings.HasPrefix(o.argument, "[") }
func (o option) multiValued() bool { return strings.HasSuffix(o.argument, "...") }

// repeatable reports whether the option may have several values.
func (o option) repeatable() bool { return o.multiValued() || strings.HasSuffix(o.doc, "Repeatable.") }

// usage is the error for an invalid command line. Its message is followed by the list of options.
type usage struct {
	text string
	// unsupported is set if the tool lacks an option.
	unsupported bool
}

func (u usage) Error() string { return u.text }

func usageErrorf(format string, args ...any) error { return usage{text: fmt.Sprintf(format, args...)} }

func unsupportedf(format string, args ...any) error {
	return usage{text: fmt.Sprintf(format, args...), unsupported: true}
}

// arguments maps each option of an invocation to its values.
type arguments map[string][]string

// formerNames maps option names from before Kafka 4.0, which scripts still use, to the current names.
var formerNames = map[string]string{"broker-list": "bootstrap-server", "whitelist": "include",
	"messages": "num-records"}

// stray is the key under which the arguments map stores positional arguments.
const stray = ""

// parse parses options like Kafka's tools: --name VALUE or --name=VALUE, with one or two hyphens, in any order.
// Positional arguments are not an error.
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
			return nil, unsupportedf("%s is not a recognized option: specify the brokers with --bootstrap-server HOST:PORT",
				name)
		default:
			return nil, unsupportedf("%s is not a recognized option", name)
		}
		o := known[i]
		switch {
		case !o.takesValue():
			if assigned {
				return nil, usageErrorf("Option %s takes no argument", name)
			}
			value = ""
		case assigned:
		case len(args) > 0 && (!o.optional() || !strings.HasPrefix(args[0], "-")):
			value, args = args[0], args[1:]
		case !o.optional():
			return nil, usageErrorf("Option %s requires an argument", name)
		}
		found[o.name] = append(found[o.name], value)
		// Record --entity-default among the entity names, because its position determines which --entity-type it belongs to.
		if o.name == "entity-default" {
			found["entity-name"] = append(found["entity-name"], "")
		}
		for o.multiValued() && len(args) > 0 && !strings.HasPrefix(args[0], "-") {
			found[o.name], args = append(found[o.name], args[0]), args[1:]
		}
	}
	return found, nil
}

// checkMissingValues rejects an option whose value is another option, which an unset shell variable causes.
func (a arguments) checkMissingValues(known []option) error {
	for _, o := range known {
		for _, value := range a[o.name] {
			if strings.HasPrefix(value, "-") && indexOf(known, strings.TrimLeft(value, "-")) >= 0 {
				return usageErrorf("Option %s requires an argument, but is followed by %s", o.name, value)
			}
		}
	}
	return nil
}

// indexOf returns the index of an option, or -1 if there is none with this name.
func indexOf(known []option, name string) int {
	return slices.IndexFunc(known, func(o option) bool { return o.name == name })
}

func (a arguments) has(name string) bool { return len(a[name]) > 0 }

// text returns the last value of an option, or "" if it is not given.
func (a arguments) text(name string) string {
	if values := a[name]; len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

// list returns all values of an option. The values may be separated by commas, or given by repeating the option.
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

// number returns an option's value as a number, or the given default if the option is absent.
func (a arguments) number(name string, otherwise int64) (int64, error) {
	if !a.has(name) {
		return otherwise, nil
	}
	n, err := strconv.ParseInt(a.text(name), 10, 64)
	if err != nil {
		return 0, usageErrorf("Cannot parse argument '%s' of option %s", a.text(name), name)
	}
	return n, nil
}

// int32 is like number for 32-bit values.
func (a arguments) int32(name string, otherwise int32) (int32, error) {
	n, err := a.number(name, int64(otherwise))
	if err == nil && n != int64(int32(n)) {
		err = usageErrorf("Cannot parse argument '%s' of option %s", a.text(name), name)
	}
	return int32(n), err
}

// checkAction returns an error if an option in needs is missing, or if an option is given that the action doesn't
// accept. An action accepts the options in needs and takes, and the connection options.
func (a arguments) checkAction(action string, needs, takes []string) error {
	for _, name := range mapkeys.Sorted(a) {
		if name != stray && name != action && indexOf(connection, name) < 0 && !slices.Contains(needs, name) &&
			!slices.Contains(takes, name) {
			return usageErrorf("Option \"[%s]\" can't be used with action \"[%s]\"", name, action)
		}
	}
	return a.need(needs...)
}

// need returns an error for the first required option that is missing.
func (a arguments) need(names ...string) error {
	for _, name := range names {
		if !a.has(name) {
			return usageErrorf("Missing required argument \"[%s]\"", name)
		}
	}
	return nil
}

// needOne rejects multiple values for a single-valued option, because all but the last would be ignored.
func (a arguments) needOne(name string) error {
	if len(a[name]) > 1 {
		return usageErrorf("Found multiple arguments for option %s, but you asked for only one", name)
	}
	return nil
}

// checkConflicts rejects conflicting values of single-valued options.
func (a arguments) checkConflicts(known []option) error {
	for _, o := range known {
		if !o.repeatable() && o.doc != ignored && len(slices.Compact(slices.Clone(a[o.name]))) > 1 {
			return a.needOne(o.name)
		}
	}
	return nil
}

// oneAction returns the action option that was given. There must be exactly one.
func (a arguments) oneAction(actions ...string) (string, error) {
	var given []string
	for _, name := range actions {
		if a.has(name) {
			given = append(given, name)
		}
	}
	if len(given) != 1 {
		return "", usageErrorf("Command must include exactly one action: --%s", strings.Join(actions, ", --"))
	}
	return given[0], nil
}

// properties parses values of the form name=value. A blank one, as from an unset shell variable, sets nothing.
func properties(values []string) (map[string]string, error) {
	all := map[string]string{}
	for _, v := range values {
		if strings.TrimSpace(v) == "" {
			continue
		}
		name, value, ok := strings.Cut(v, "=")
		if !ok {
			return nil, usageErrorf("Invalid command line properties: %s", v)
		}
		all[name] = value
	}
	return all, nil
}
