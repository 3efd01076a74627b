package main

import (
	"net/url"
	"os"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
)

// queriedConfig returns the configuration of the broker that a command addresses. Inside kbroker exec, that is the
// run's broker, unless the user names another one.
func queriedConfig(cmd *cobra.Command, args []string) (*config.Config, error) {
	httpVariable := config.Environment("http")
	isNamed := len(args) > 0 || cmd.Flags().Changed("http") || cmd.Flags().Changed("config") ||
		os.Getenv(httpVariable) != ""
	ofRun, err := url.Parse(os.Getenv(execURLVariable))
	if isNamed || err != nil || ofRun.Host == "" {
		return sources.Load(cmd.Flags())
	}

	// The other variables belong to the application under test, and needn't be valid for a broker.
	return sources.LoadFrom(cmd.Flags(), []string{httpVariable + "=" + ofRun.Host})
}
