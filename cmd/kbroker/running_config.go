package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// settingsTimeout is the timeout for fetching the configuration of a running broker.
const settingsTimeout = 5 * time.Second

// settingsToShow returns the configuration that kbroker config prints. On a packaged installation with no broker flags
// or environment variables set, that is the configuration of the systemd service. Otherwise, if running is true, it is
// the configuration of the broker at --http. If running is false, it is computed from the command line.
func (p program) settingsToShow(cmd *cobra.Command, running, all bool) (httpapi.Settings, error) {
	if !targetsService(cmd) {
		if running {
			cfg, err := queriedConfig(cmd, nil)
			if err != nil {
				return httpapi.Settings{}, err
			}
			return fetchSettings(cmd.Context(), cfg, all)
		}
		cfg, err := sources.Load(cmd.Flags())
		if err != nil {
			return httpapi.Settings{}, err
		}
		return settingsOf(cfg, all), cfg.StartRefusal
	}
	cfg, unreadable := serviceConfig()
	// If the service's files can't be read, query the default HTTP address, because the service probably listens there.
	if unreadable != nil {
		var err error
		if cfg, err = config.New(config.Given{}); err != nil {
			return httpapi.Settings{}, err
		}
	}
	settings, err := fetchSettings(cmd.Context(), cfg, all)
	switch {
	case err == nil:
		fmt.Fprintf(p.errOut, "Showing the configuration of the broker running at %s.\n", text.Printable(cfg.HTTP))
		if unreadable != nil {
			fmt.Fprintf(p.errOut, "Cannot read the service's configuration files: %s\n", text.Printable(oneLine(unreadable)))
		}
		return settings, nil
	case unreadable != nil:
		return settings, unreadable
	case running:
		return settings, err
	}
	fmt.Fprintf(p.errOut, "Showing the service's configuration files in %s, because the broker is unavailable: %s\n",
		serviceDir, text.Printable(oneLine(err)))
	return settingsOf(cfg, all), cfg.StartRefusal
}

func settingsOf(cfg *config.Config, all bool) httpapi.Settings {
	s := httpapi.Settings{Settings: cfg.Effective(all)}
	for _, w := range cfg.Warnings {
		s.Warnings = append(s.Warnings, w.String())
	}
	return s
}

// fetchSettings fetches the configuration of the broker at --http. If authentication is required, it uses the first
// --user.
func fetchSettings(ctx context.Context, cfg *config.Config, all bool) (s httpapi.Settings, err error) {
	ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	address, err := brokerURL(ctx, cfg, nil)
	if err != nil {
		return s, err
	}
	u, err := url.Parse(fmt.Sprintf("%s/config?all=%t", address, all))
	if err != nil {
		return s, err
	}
	code, body, err := get(ctx, cfg, u.String(), maxStatusBytes)
	if user, password := cfg.FirstUser(); err == nil && code == http.StatusUnauthorized && user != "" {
		if err := checkPassword(cfg, address); err != nil {
			return s, err
		}
		// The password is safe in the URL, because net/http omits it from error messages.
		u.User = url.UserPassword(user, string(password))
		code, body, err = get(ctx, cfg, u.String(), maxStatusBytes)
	}
	switch {
	case err != nil:
		return s, err
	case code == http.StatusUnauthorized:
		return s, fmt.Errorf("%s requires authentication. Pass --user or --user-file", address)
	case code != http.StatusOK:
		return s, fmt.Errorf("%s/config returned HTTP status %d: %.200s", address, code, strings.TrimSpace(string(body)))
	}
	if err := json.Unmarshal(body, &s); err != nil {
		return s, fmt.Errorf("the server at %s is not kbroker: %w", address, err)
	}
	return s, nil
}
