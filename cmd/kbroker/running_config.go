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
	"github.com/kbroker/kbroker/internal/httpapi"
)

// settingsTime bounds the wait for a running broker's settings.
const settingsTime = 5 * time.Second

// settingsToShow returns what kbroker config shows: the settings of this machine's service if the command means it,
// those of the broker at --http with running, or else those that a broker would have with the same command line.
func (p program) settingsToShow(cmd *cobra.Command, running, all bool) (httpapi.Settings, error) {
	if !meansService(cmd) {
		cfg, err := config.Load(cmd.Flags())
		if err != nil {
			return httpapi.Settings{}, err
		}
		if running {
			return askSettings(cmd.Context(), cfg, all)
		}
		return settingsOf(cfg, all), nil
	}
	cfg, unreadable := serviceConfig()
	if unreadable != nil { // the service may run all the same, at the default address
		var err error
		if cfg, err = config.New(config.Given{}); err != nil {
			return httpapi.Settings{}, err
		}
	}
	settings, err := askSettings(cmd.Context(), cfg, all)
	switch {
	case err == nil:
		fmt.Fprintf(p.errOut, "These are the settings of the broker that runs at %s.\n", text.Printable(cfg.HTTP))
		if unreadable != nil {
			fmt.Fprintf(p.errOut, "The service's files can't be used: %s\n", text.Printable(oneLine(unreadable)))
		}
		return settings, nil
	case unreadable != nil:
		return settings, unreadable
	case running:
		return settings, err
	}
	fmt.Fprintf(p.errOut, "These are the settings of the service's files in %s, because %s\n", serviceFolder,
		text.Printable(oneLine(err)))
	return settingsOf(cfg, all), nil
}

func settingsOf(cfg *config.Config, all bool) httpapi.Settings {
	s := httpapi.Settings{Settings: cfg.Effective(all)}
	for _, w := range cfg.Warnings {
		s.Warnings = append(s.Warnings, w.String())
	}
	return s
}

// askSettings asks the broker at --http, as the first user of --user if there is one.
func askSettings(ctx context.Context, cfg *config.Config, all bool) (s httpapi.Settings, err error) {
	ctx, cancel := context.WithTimeout(ctx, settingsTime)
	defer cancel()
	address, err := addressToAsk(cfg, nil)
	if err != nil {
		return s, err
	}
	u, err := url.Parse(fmt.Sprintf("%s/config?all=%t", address, all))
	if err != nil {
		return s, err
	}
	code, body, err := get(ctx, cfg, u.String(), maxStatusBytes)
	if user, password := cfg.FirstUser(); err == nil && code == http.StatusUnauthorized && user != "" {
		u.User = url.UserPassword(user, string(password)) // errors of net/http leave it out
		code, body, err = get(ctx, cfg, u.String(), maxStatusBytes)
	}
	switch {
	case err != nil:
		return s, err
	case code == http.StatusUnauthorized:
		return s, fmt.Errorf("%s asks for a login (allowed: one of its users in --user or --user-file)", address)
	case code != http.StatusOK:
		return s, fmt.Errorf("%s/config answers %d: %.200s", address, code, strings.TrimSpace(string(body)))
	}
	if err := json.Unmarshal(body, &s); err != nil {
		return s, fmt.Errorf("%s is no kbroker: %w", address, err)
	}
	return s, nil
}
