package config

import (
	"slices"

	"github.com/spf13/pflag"
)

// FlagValues returns the arguments that a flag of AddFlags was given. For any other flag, it returns nil.
func FlagValues(f *pflag.Flag) []string {
	if v, ok := f.Value.(*flagValue); ok && v.given {
		return slices.Clone(v.values)
	}
	return nil
}

// ParseTopic parses one argument of --topic.
func ParseTopic(text string) (SeedTopic, error) { return parseSeedTopic(text) }
