package main

import (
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

// targetsService reports whether a command should use the configuration of the systemd service. That is the case if
// kbroker is installed from an OS package, and no broker flag or environment variable is set, nor that of an exec run.
func targetsService(cmd *cobra.Command) bool {
	if os.Getenv(execURLVariable) != "" {
		return false
	}
	if _, err := os.Stat(filepath.Join(serviceDir, "server.properties")); errors.Is(err, fs.ErrNotExist) {
		return false
	}
	ofBroker, given := brokerFlags(), false
	ofBroker.VisitAll(func(f *pflag.Flag) {
		given = given || cmd.Flags().Changed(f.Name) || os.Getenv(config.Environment(f.Name)) != ""
	})
	return !given && !slices.ContainsFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return config.IsPropertyVariable(name)
	})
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
