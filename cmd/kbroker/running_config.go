package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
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
	hasClientFlag := cmd.Flags().Changed("client-config") || cmd.Flags().Changed("tls-ca")
	if hasClientFlag && !running {
		return httpapi.Settings{}, usageError{errors.New("--client-config and --tls-ca require --running")}
	}
	if !running && !targetsService(cmd) {
		cfg, err := sources.Load(cmd.Flags())
		if err != nil {
			return httpapi.Settings{}, err
		}
		return settingsOf(cfg, all), cfg.StartRefusal
	}

	t, err := settingsTarget(cmd, running)
	if err != nil {
		return httpapi.Settings{}, err
	}
	settings, err := fetchSettings(cmd.Context(), t, all)
	switch {
	case !t.isService:
		return settings, err
	case err == nil:
		fmt.Fprintf(p.errOut, "Showing the configuration of the broker running at %s.\n", text.Printable(t.cfg.HTTP))
		if t.serviceErr != nil {
			fmt.Fprintf(p.errOut, "Cannot read the service's configuration files: %s\n",
				text.Printable(oneLine(t.serviceErr)))
		}
		return settings, nil
	case running || t.serviceErr != nil:
		return settings, err
	}
	fmt.Fprintf(p.errOut, "Showing the service's configuration files in %s, because the broker is unavailable: %s\n",
		serviceDir, text.Printable(oneLine(err)))
	return settingsOf(t.cfg, all), t.cfg.StartRefusal
}

// settingsTarget returns the broker that kbroker config queries. Without --running, that is the systemd service.
func settingsTarget(cmd *cobra.Command, running bool) (target, error) {
	if running {
		return newTarget(cmd, nil)
	}
	defaults, err := config.New(config.Given{})
	if err != nil {
		return target{}, err
	}
	t := configuredTarget(defaults)
	t.useService(cmd)
	return t, nil
}

func settingsOf(cfg *config.Config, all bool) httpapi.Settings {
	s := httpapi.Settings{Settings: cfg.Effective(all)}
	for _, w := range cfg.Warnings {
		s.Warnings = append(s.Warnings, w.String())
	}
	return s
}

// fetchSettings fetches the target's configuration. It sends the password only if the broker asks for it.
func fetchSettings(ctx context.Context, t target, all bool) (s httpapi.Settings, err error) {
	ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	port, err := t.brokerPort(ctx)
	if err != nil {
		return s, err
	}
	address, path := port.URL, fmt.Sprintf("/config?all=%t", all)
	code, body, err := get(ctx, port, path, maxStatusBytes)
	if code == http.StatusUnauthorized {
		var response adminResponse
		response, err = adminClient{port}.call(ctx, http.MethodGet, path, nil, maxStatusBytes)
		code, body = response.status, response.body
	}
	switch {
	case err != nil:
		return s, err
	case code != http.StatusOK:
		return s, fmt.Errorf("%s/config returned HTTP status %d: %.200s", address, code, strings.TrimSpace(string(body)))
	}
	if err := json.Unmarshal(body, &s); err != nil {
		return s, fmt.Errorf("the server at %s is not kbroker: %w", address, err)
	}
	return s, nil
}
