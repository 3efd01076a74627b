package main

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
)

// target is the broker that an operations command addresses.
type target struct {
	// cfg has the broker's settings that the command was given. With client properties, it has no variables.
	cfg  *config.Config
	file connection.File
	// flags has the client's own flags, the user that the command was given, and its argument.
	flags connection.Flags
	// hasHTTPFlag is set if the command line itself has the setting, which then overrides file.
	hasHTTPFlag bool
	// isService is set for the systemd service. If its files are unusable, serviceErr says why, and cfg has the defaults.
	isService  bool
	serviceErr error
	// hasServiceUser is set if the command was given no user, and logs in as the first one of the service.
	hasServiceUser bool
}

// addClientFlags adds the connection flags that no broker has.
func addClientFlags(cmd *cobra.Command) {
	usage := "Client properties `FILE` with kbroker.http.url, and the sasl.* and ssl.* settings."
	if connectionKind(cmd) != connection.HealthCheck {
		usage += " " + connection.SavedUsage
	}
	cmd.Flags().String("client-config", "", usage)
	cmd.Flags().String("tls-ca", "", connection.CAUsage)
	setFlagGroup(cmd.Flags().Lookup("client-config"), connectionFlagsTitle)
	setFlagGroup(cmd.Flags().Lookup("tls-ca"), connectionFlagsTitle)
}

// connectionKind returns the kind of an operations command.
func connectionKind(cmd *cobra.Command) connection.Kind {
	if cmd.Name() == "healthcheck" {
		return connection.HealthCheck
	}
	return connection.Operations
}

// newTarget returns the broker that a command addresses. args has at most its HTTP address.
func newTarget(cmd *cobra.Command, args []string) (t target, err error) {
	flags := cmd.Flags()
	t.hasHTTPFlag = flags.Changed("http")
	t.flags = connection.Flags{ClientConfig: cmd.Flag("client-config").Value.String(),
		CAFile: cmd.Flag("tls-ca").Value.String(), CommandLine: flags}
	t.flags.Warn = func(format string, args ...any) { cmd.PrintErrln(text.Printable(fmt.Sprintf(format, args...))) }
	if len(args) > 0 {
		t.flags.HTTP = args[0]
	}

	if flags.Changed("command-config") && t.flags.ClientConfig != "" {
		return t, usageError{errors.New("--client-config and --command-config cannot be used together")}
	}
	if t.file, err = t.flags.ChooseFile(connectionKind(cmd)); err != nil {
		return t, err
	}
	if t.cfg, err = sources.LoadFrom(flags, t.variables(cmd, args)); err != nil {
		return t, err
	}
	if slices.ContainsFunc(loginSettings, flags.Changed) || t.file.Path == "" {
		t.flags.User = firstUser(t.cfg)
	}

	if len(args) == 0 && t.file.Path == "" && targetsService(cmd, loginSettings...) {
		t.useService(cmd)
	}
	return t, nil
}

// useService replaces the default settings with those of the systemd service, if its files are usable.
func (t *target) useService(cmd *cobra.Command) {
	t.isService = true
	cfg, err := serviceConfig()
	if err != nil {
		t.serviceErr = err
		setServiceError(cmd, err)
		return
	}
	t.cfg = cfg
	if t.flags.User == "" {
		t.flags.User = firstUser(cfg)
		t.hasServiceUser = t.flags.User != ""
	}
}

// firstUser returns the first user of a broker's settings as NAME:PASSWORD, or "".
func firstUser(cfg *config.Config) string {
	user, password := cfg.FirstUser()
	if user == "" {
		return ""
	}
	return user + ":" + string(password)
}

// variables returns the environment variables that describe the target.
func (t target) variables(cmd *cobra.Command, args []string) []string {
	if t.file.Path != "" {
		return nil // they describe a broker on this machine, whose password must not go to the file's
	}

	// Inside kbroker exec, the target is the run's broker, unless the user names another one.
	ofRun, err := url.Parse(os.Getenv(execURLVariable))
	hasFlag := len(args) > 0 || t.hasHTTPFlag || cmd.Flags().Changed("config")
	hasVariable := os.Getenv(config.Environment("http"))+os.Getenv(config.Environment("http")+"_FILE") != ""
	if hasFlag || hasVariable || err != nil || ofRun.Host == "" {
		return os.Environ()
	}
	// The other variables belong to the application under test, and needn't be valid for a broker.
	return []string{config.Environment("http") + "=" + ofRun.Host}
}

// usesConfiguredHTTP reports whether the HTTP address is that of cfg, and not the argument or the file's.
func (t target) usesConfiguredHTTP() bool {
	return t.flags.HTTP == "" && (t.hasHTTPFlag || t.file.Path == "")
}

// clientFlags returns all that the command was told about its connection.
func (t target) clientFlags() connection.Flags {
	f := t.flags
	f.TLS = t.cfg.TLS().On
	if !isDefault(t.cfg, "http-tls") {
		f.HTTPTLS = new(t.cfg.TLS().HTTP)
	}
	return f
}

func (t target) localBroker() connection.LocalBroker {
	return connection.LocalBroker{CAFile: tlskeys.CAFileIn(t.cfg.DataDirs[0])}
}

// httpPort returns the target's HTTP port, without connecting to it.
func (t target) httpPort() (connection.HTTPPort, error) {
	f := t.clientFlags()
	if t.usesConfiguredHTTP() {
		address, err := boundHTTP(t.cfg.HTTP)
		if err != nil {
			return connection.HTTPPort{}, err
		}
		if address == "" {
			return connection.HTTPPort{}, errors.New("HTTP is disabled in this configuration. Use --http HOST:PORT to " +
				"query a broker that has an HTTP listener")
		}
		if t.cfg.HTTPHasScheme() && !t.cfg.TLS().HTTP {
			address = connection.PlainHTTP + address
		}
		f.HTTP = address
	}

	port, err := f.HTTPPort(t.localBroker())
	if errors.Is(err, connection.ErrInvalidAddress) {
		err = usageError{err}
	}
	return port, err
}

// configuredTarget returns the target that a broker's settings describe, for a command without connection flags.
func configuredTarget(cfg *config.Config) target {
	t := target{cfg: cfg, flags: connection.Flags{User: firstUser(cfg)}}
	_, _ = t.flags.ChooseFile(connection.HealthCheck) // there is no file to read
	return t
}
