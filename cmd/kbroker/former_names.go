package main

import "github.com/spf13/pflag"

// acceptFormerName makes a renamed flag also accept its former name, which the help doesn't list. Call it only once per
// flag set, because a second call replaces the first.
func acceptFormerName(flags *pflag.FlagSet, former, current string) {
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == former {
			name = current
		}
		return pflag.NormalizedName(name)
	})
}
