package main

import "github.com/spf13/pflag"

// acceptFormerName makes a renamed flag also accept its former name, which the help doesn't list. It can be used for
// only one flag per flag set.
func acceptFormerName(flags *pflag.FlagSet, former, current string) {
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == former {
			name = current
		}
		return pflag.NormalizedName(name)
	})
}
