// Package sources reads the program's configuration with viper.
//
// It is separate from config, so that users of kbrokertest don't compile viper and its file formats.
package sources

import (
	"os"

	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"github.com/kbroker/kbroker/internal/config"
)

// Load builds the program's configuration from the flags (config.AddFlags), the environment and the --config file.
// Flags override the environment, which overrides the file, which overrides the profile and the defaults. Errors are a
// single line that names the setting and its valid values.
func Load(flags *pflag.FlagSet) (*config.Config, error) { return LoadFrom(flags, os.Environ()) }

// LoadFrom is like Load, with the environment of another process, as NAME=VALUE. If a name occurs twice, the later
// value applies.
func LoadFrom(flags *pflag.FlagSet, variables []string) (*config.Config, error) {
	return config.Load(NewMerger(), flags, variables)
}

// LoadForTests is like LoadFrom, with the defaults of a test broker.
func LoadForTests(flags *pflag.FlagSet, variables []string) (*config.Config, error) {
	return config.LoadForTests(NewMerger(), flags, variables)
}

// NewMerger returns an empty merger. The default key delimiter "." would split Kafka's property names into nested keys.
func NewMerger() config.Merger { return viper.NewWithOptions(viper.KeyDelimiter("\x00")) }
