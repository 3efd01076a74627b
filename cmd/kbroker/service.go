package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
)

// serviceDir is the configuration directory of the systemd service. Tests override it.
var serviceDir = "/etc/kbroker"

// serviceEnvironment holds the variables that packaging/kbroker.service sets before systemd reads the EnvironmentFile.
var serviceEnvironment = []string{"KBROKER_PROFILE=production"}

// loginSettings say who runs a command, and not which broker is meant.
var loginSettings = []string{"user", "user-file"}

// targetsService reports whether a command should use the configuration of the systemd service. That is the case if
// kbroker is installed from an OS package, and no broker flag or environment variable is set, nor that of an exec run.
// The settings in except don't count.
func targetsService(cmd *cobra.Command, except ...string) bool {
	if os.Getenv(execURLVariable) != "" {
		return false
	}
	if _, err := os.Stat(filepath.Join(serviceDir, "server.properties")); errors.Is(err, fs.ErrNotExist) {
		return false
	}

	given := false
	brokerFlags().VisitAll(func(f *pflag.Flag) {
		// A command's own flag may have the name of a broker's, as --topic has.
		hasFlag := cmd.Flags().Changed(f.Name) && config.IsFlag(cmd.Flags().Lookup(f.Name))
		isSet := hasFlag || os.Getenv(config.Environment(f.Name)) != ""
		if isSet && !slices.Contains(except, f.Name) {
			given = true
		}
	})
	return !given && !slices.ContainsFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return config.IsPropertyVariable(name)
	})
}

// serviceErrorKey is the key in a command's context for the reason why it couldn't use the service's files.
type serviceErrorKey struct{}

// setServiceError sets the reason that withServiceError adds. It may be nil.
func setServiceError(cmd *cobra.Command, err error) {
	cmd.SetContext(context.WithValue(cmd.Context(), serviceErrorKey{}, err))
}

// withServiceError adds to a command's failure that it has used the defaults in place of the service's files.
func withServiceError(cmd *cobra.Command, failure error) error {
	if cmd.Context() == nil { // the command line was rejected before the command ran
		return failure
	}
	unusable, _ := cmd.Context().Value(serviceErrorKey{}).(error)
	if unusable == nil {
		return failure
	}
	return fmt.Errorf("%w. The command has used the default settings, because it cannot use the service's files: %w",
		failure, unusable)
}

// serviceConfig loads the configuration from the service's files. It ignores systemd drop-in files.
func serviceConfig() (*config.Config, error) {
	file := filepath.Join(serviceDir, "environment")
	content, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, withSudo(err)
	}
	lines, err := text.Decode(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	flags := brokerFlags()
	if err := flags.Set("config", filepath.Join(serviceDir, "server.properties")); err != nil {
		return nil, err
	}
	cfg, err := sources.LoadFrom(flags, slices.Concat(serviceEnvironment, environmentFile(lines)))
	return cfg, withSudo(err)
}

func withSudo(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w. Run the command with sudo", err)
	}
	return err
}

// environmentFile parses a systemd EnvironmentFile and returns its variables as NAME=VALUE.
func environmentFile(content string) (variables []string) {
	for content != "" {
		line, next, _ := strings.Cut(content, "\n")
		name, _, assigns := strings.Cut(line, "=")
		if trimmed := strings.TrimSpace(name); !assigns || trimmed == "" || strings.ContainsAny(trimmed[:1], "#;") {
			content = next
			continue
		}
		var value string
		value, content = environmentValue(content[len(name)+1:])
		variables = append(variables, strings.TrimSpace(name)+"="+value)
	}
	return variables
}

// environmentValue parses one value. A quote is special only at the start of the value. A quoted value may span several
// lines.
func environmentValue(s string) (value, rest string) {
	s = strings.TrimLeft(s, " \t")
	var b strings.Builder
	var quote byte
	if s != "" && (s[0] == '"' || s[0] == '\'') {
		quote, s = s[0], s[1:]
	}
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case quote != 0 && c == quote:
			more, rest := environmentValue(s[i+1:])
			return b.String() + more, rest
		case quote == 0 && c == '\n':
			return strings.TrimRight(b.String(), " \t\r"), s[i+1:]
		case c == '\\' && i+1 < len(s) && canEscape(quote, s[i+1]):
			i++
			if s[i] != '\n' {
				b.WriteByte(s[i])
			}
		default:
			b.WriteByte(c)
		}
	}
	return strings.TrimRight(b.String(), " \t\r"), ""
}

// canEscape reports whether a backslash escapes c. quote is the quote that both are inside of, or 0 for none.
func canEscape(quote, c byte) bool {
	switch quote {
	case 0:
		return true
	case '"':
		return strings.IndexByte("\"\\`$\n", c) >= 0
	default:
		return false
	}
}
