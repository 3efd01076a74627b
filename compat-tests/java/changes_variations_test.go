package java

import (
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// lineOption is an option with at most one value, or a subcommand.
type lineOption struct {
	name     string
	value    string
	hasValue bool
}

func (o lineOption) with(value string) lineOption { return lineOption{o.name, value, true} }

// property splits the value of an option such as --config NAME=VALUE. Any other value has no name.
func (o lineOption) property() (prefix, value string) {
	if name, value, ok := strings.Cut(o.value, "="); ok {
		return name + "=", value
	}
	return "", o.value
}

// lineOptions is a command line.
type lineOptions []lineOption

// parseOptions splits a line at the words that start with two hyphens.
func parseOptions(t *testing.T, line string) (options lineOptions) {
	t.Helper()
	words, err := splitWords(strings.Join(strings.Fields(line), " "))
	testkit.Check(t, err)
	for _, word := range words {
		if last := len(options) - 1; last >= 0 && !strings.HasPrefix(word, "--") {
			options[last] = options[last].with(word)
		} else {
			options = append(options, lineOption{name: word})
		}
	}
	return options
}

func (options lineOptions) words() (words []string) {
	for _, o := range options {
		words = append(words, o.name)
		if o.hasValue {
			words = append(words, o.value)
		}
	}
	return words
}

func (options lineOptions) String() string {
	words := options.words()
	for i, word := range words {
		if word == "" || strings.Contains(word, " ") {
			words[i] = "'" + word + "'"
		}
	}
	return strings.Join(words, " ")
}

// variation is a command line, and how it was derived from a valid one.
type variation struct {
	how     string
	options lineOptions
}

// variations returns the lines that differ from a valid one in a single option. more has the options to add. One that
// the line has already provides the other value for a repetition and for a list.
func variations(valid, more lineOptions) (all []variation) {
	for i, o := range valid {
		if !strings.HasPrefix(o.name, "--") {
			continue // a subcommand
		}
		replace := func(how string, with ...lineOption) {
			all = append(all, variation{how + " " + o.name, slices.Concat(valid[:i], with, valid[i+1:])})
		}
		replace("drop")
		if !o.hasValue {
			continue
		}
		replace("repeat", o, o)
		replace("empty", o.with(""))
		replace("blank", o.with(" "))
		replace("pad", o.with(" "+o.value+" "))
		if prefix, value := o.property(); prefix != "" {
			replace("empty-value", o.with(prefix))
			replace("pad-value", o.with(prefix+" "+value+" "))
		}
		isOtherValue := func(other lineOption) bool { return other.name == o.name && other.value != o.value }
		if other := slices.IndexFunc(more, isOtherValue); other >= 0 {
			replace("list", o.with(o.value+","+more[other].value))
		}
	}

	for _, o := range more {
		how := "add "
		if slices.ContainsFunc(valid, func(given lineOption) bool { return given.name == o.name }) {
			how = "add-second "
		}
		if !slices.Contains(valid, o) {
			all = append(all, variation{how + o.name, append(slices.Clone(valid), o)})
		}
	}
	return all
}

func TestVariations_change_one_option_each(t *testing.T) {
	var got []string
	for _, v := range variations(parseOptions(t, "run --all --set a=1"), parseOptions(t, "--all --set b=2 --force")) {
		got = append(got, v.how+": "+v.options.String())
	}
	expect.Equal(t, "variations", got, []string{
		"drop --all: run --set a=1",
		"drop --set: run --all",
		"repeat --set: run --all --set a=1 --set a=1",
		"empty --set: run --all --set ''",
		"blank --set: run --all --set ' '",
		"pad --set: run --all --set ' a=1 '",
		"empty-value --set: run --all --set a=",
		"pad-value --set: run --all --set 'a= 1 '",
		"list --set: run --all --set a=1,b=2",
		"add-second --set: run --all --set a=1 --set b=2",
		"add --force: run --all --set a=1 --force",
	})
}
