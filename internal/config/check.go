package config

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// valueError is the error for an invalid value. Its message is the same as Kafka's.
type valueError struct {
	Name, Value string
	// Problem describes what is wrong with the value. Whole is the entire message, for errors that don't follow Kafka's
	// usual pattern.
	Problem, Whole string
}

func (e *valueError) Error() string {
	if e.Whole != "" {
		return e.Whole
	}
	if e.Problem == "" {
		return fmt.Sprintf("Invalid value %s for configuration %s", e.Value, e.Name)
	}
	return fmt.Sprintf("Invalid value %s for configuration %s: %s", e.Value, e.Name, e.Problem)
}

// Check validates a value. The error is a *valueError.
func (k *Key) Check(value string) error {
	p, problem := parse(k.Type, value)
	if problem != "" {
		return &valueError{Name: k.Name, Value: value, Problem: problem}
	}
	if problem := k.rule().check(k, p); problem != nil {
		problem.Name = k.Name
		if problem.Value == "" {
			problem.Value = k.normal(value)
			if k.Type == TypeList {
				problem.Value = "[" + strings.Join(p.list, ", ") + "]"
			}
		}
		return problem
	}
	return nil
}

// rule is the parsed form of Key.Valid.
type rule struct {
	min, max       string // numeric bounds, empty if there is none
	orElse         string // a number that is allowed outside the bounds
	oneOf          []string
	ignoreCase     bool
	nonEmpty       bool // set if an empty string or list is invalid
	throttled      bool // set if the value lists replicas as PARTITION:BROKER
	durationPrefix string
}

// configProviders is the only LIST setting of a broker whose entries Kafka doesn't check.
const configProviders = "config.providers"

// throttledReplicas is the text in Key.Valid that marks a list of throttled replicas.
const throttledReplicas = "[partitionId]:[brokerId]"

// rule parses k.Valid.
func (k *Key) rule() (r rule) {
	v := k.Valid
	switch v {
	case "":
		return r
	case "non-null string":
		return r
	case "non-empty string", "non-empty list":
		r.nonEmpty = true
		return r
	}
	if strings.Contains(v, throttledReplicas) {
		r.throttled = true
		return r
	}
	v, r.ignoreCase = strings.CutPrefix(v, "(case insensitive) ")
	v, r.orElse, _ = strings.Cut(v, " or ")
	inner := strings.TrimSuffix(strings.TrimPrefix(v, "["), "]")
	switch k.Type {
	case TypeInt, TypeShort, TypeLong, TypeDouble:
		if low, high, ok := strings.Cut(inner, ",..."); ok {
			r.min, r.max = low, strings.TrimPrefix(high, ",")
			return r
		}
	case TypeBoolean, TypeString, TypeList, TypeClass, TypePassword:
	}
	r.oneOf = strings.Split(inner, ", ")
	if i := slices.IndexFunc(r.oneOf, func(s string) bool { return strings.HasPrefix(s, "by_duration:") }); i >= 0 {
		r.durationPrefix = "by_duration:"
		r.oneOf = slices.Delete(r.oneOf, i, i+1)
	}
	return r
}

func (r rule) check(k *Key, p parsed) *valueError {
	switch k.Type {
	case TypeInt, TypeShort, TypeLong, TypeDouble:
		return r.checkNumber(k, p)
	case TypeList:
		return r.checkList(k, p)
	case TypeString:
		return r.checkString(k, p.text)
	case TypeBoolean, TypeClass, TypePassword:
	}
	return nil
}

func (r rule) checkNumber(k *Key, p parsed) *valueError {
	number := float64(p.long)
	if k.Type == TypeDouble {
		number = p.double
	}
	below := func(bound string) bool { b, err := strconv.ParseFloat(bound, 64); return err == nil && number < b }
	above := func(bound string) bool { b, err := strconv.ParseFloat(bound, 64); return err == nil && number > b }
	if r.orElse != "" {
		if strconv.FormatInt(p.long, 10) != r.orElse && (below(r.min) || above(r.max)) {
			return &valueError{Problem: fmt.Sprintf("Value must be between %s and %s or equal to %s", r.min, r.max, r.orElse)}
		}
		return nil
	}
	if r.min != "" && below(r.min) {
		return &valueError{Problem: "Value must be at least " + r.min}
	}
	if r.max != "" && above(r.max) {
		return &valueError{Problem: "Value must be no more than " + r.max}
	}
	return nil
}

func (r rule) checkString(k *Key, s string) *valueError {
	if r.nonEmpty && s == "" {
		return &valueError{Problem: "String must be non-empty"}
	}
	if len(r.oneOf) == 0 || slices.Contains(r.oneOf, s) {
		return nil
	}
	if r.ignoreCase {
		if slices.ContainsFunc(r.oneOf, func(allowed string) bool { return strings.EqualFold(allowed, s) }) {
			return nil
		}
		return &valueError{Problem: "String must be one of (case insensitive): " + strings.Join(r.oneOf, ", ")}
	}
	if r.durationPrefix != "" {
		return r.checkDuration(k, s)
	}
	return &valueError{Problem: "String must be one of: " + strings.Join(r.oneOf, ", ")}
}

// checkDuration validates the by_duration form of share.auto.offset.reset, which takes a non-negative ISO 8601
// duration.
func (r rule) checkDuration(k *Key, s string) *valueError {
	duration, ok := strings.CutPrefix(s, r.durationPrefix)
	if _, valid := ISODuration(duration); !ok || !valid {
		return &valueError{Problem: fmt.Sprintf(
			"Invalid value `%s` for configuration %s. The value must be either 'earliest', 'latest' or of the format "+
				"'by_duration:<PnDTnHnMn.nS>'.", s, k.Name)}
	}
	return nil
}

var throttledReplica = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^([0-9]+:[0-9]+)?$`)
})

func (r rule) checkList(k *Key, p parsed) *valueError {
	if r.throttled {
		whole := len(p.list) == 1 && p.list[0] == "*"
		if !whole && slices.ContainsFunc(p.list, func(s string) bool { return !throttledReplica().MatchString(s) }) {
			return &valueError{Problem: k.Name +
				" must be the literal '*' or a list of replicas in the following format: " +
				"[partitionId]:[brokerId],[partitionId]:[brokerId],..."}
		}
		return nil
	}
	if k.Name == configProviders { // Kafka doesn't check the entries of this list
		return nil
	}
	if k.Scope == Broker && len(p.list) != len(k.distinct(p.list)) {
		return &valueError{Whole: "Configuration '" + k.Name + "' values must not be duplicated."}
	}
	if r.nonEmpty && len(p.list) == 0 {
		return &valueError{Whole: "Configuration '" + k.Name +
			"' must not be empty. Valid values include: any non-empty value"}
	}
	for _, s := range p.list {
		if s == "" {
			return &valueError{Whole: "Configuration '" + k.Name + "' values must not be empty."}
		}
		if len(r.oneOf) > 0 && !slices.Contains(r.oneOf, s) {
			return &valueError{Value: s, Problem: "String must be one of: " + strings.Join(r.oneOf, ", ")}
		}
	}
	return nil
}
