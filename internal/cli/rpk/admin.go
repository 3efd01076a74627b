package rpk

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/systemroots"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/redpanda"
)

const (
	adminPort        = "9644"
	adminTimeout     = 10 * time.Second
	maxAdminResponse = 1 << 20
	healthInterval   = 250 * time.Millisecond
)

// adminURLs returns the addresses of the Admin API: admin.hosts, or else port 9644 of the brokers' hosts. On this
// machine, the port of localHTTP takes the place of 9644.
func adminURLs(settings map[string]string, localHTTP string) (urls []string) {
	given := settings["admin.hosts"] != ""
	for address := range strings.SplitSeq(cmp.Or(settings["admin.hosts"], settings["brokers"], "127.0.0.1"), ",") {
		scheme, address, found := strings.Cut(strings.TrimSuffix(strings.TrimSpace(address), "/"), "://")
		if !found {
			scheme, address = "", scheme
		}
		if scheme != "https" {
			scheme = "http"
		}
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			host = strings.Trim(address, "[]")
		}
		if err != nil || !given {
			port = adminPort
			if _, local, err := net.SplitHostPort(localHTTP); err == nil && config.IsLoopback(host) {
				port = local
			}
		}
		urls = append(urls, scheme+"://"+net.JoinHostPort(host, port))
	}
	return urls
}

// callAdmin sends a request to the first address of the Admin API that is reachable, and decodes the response.
func (c *call) callAdmin(method, path string, body, response any) error {
	settings, err := c.values()
	if err != nil {
		return err
	}
	var encoded []byte
	if body != nil {
		if encoded, err = json.Marshal(body); err != nil {
			return err
		}
	}
	var failures []error
	for _, url := range adminURLs(settings, c.machine.Getenv(config.Environment("http"))) {
		status, content, err := c.requestAdmin(method, url+path, settings, encoded)
		if err != nil {
			failures = append(failures, err)
			continue
		}
		if status != http.StatusOK {
			var problem struct{ Message string }
			_ = json.Unmarshal(content, &problem) // the body may be plain text
			return fmt.Errorf("%s: %s", url, cmp.Or(problem.Message, strings.TrimSpace(string(content))))
		}
		decoder := json.NewDecoder(bytes.NewReader(content))
		decoder.UseNumber()
		return decoder.Decode(response)
	}
	return fmt.Errorf("can't reach the Admin API; specify its address with -X admin.hosts=HOST:PORT: %w",
		errors.Join(failures...))
}

func (c *call) requestAdmin(method, url string, settings map[string]string, body []byte) (int, []byte, error) {
	ctx, cancel := context.WithTimeout(c.ctx, adminTimeout)
	defer cancel()
	url, err := c.machine.URL(url)
	if err != nil {
		return 0, nil, err
	}
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if settings["user"] != "" {
		request.SetBasicAuth(settings["user"], settings["pass"])
	}
	transport := &http.Transport{TLSClientConfig: systemroots.Apply(nil), DisableKeepAlives: true}
	response, err := transport.RoundTrip(request) // no proxy and no redirects
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(io.LimitReader(response.Body, maxAdminResponse))
	return response.StatusCode, content, err
}

func (c *call) healthCommand() *cobra.Command {
	var watch, untilHealthy bool
	cmd := &cobra.Command{Use: "health", Short: "Show whether the cluster is healthy", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if _, err := c.values(); err != nil {
				return err
			}
			for last := ""; ; {
				var health redpanda.Health
				err := c.callAdmin(http.MethodGet, redpanda.HealthPath, nil, &health)
				if err != nil && !watch && !untilHealthy {
					return err
				}
				if current := fmt.Sprint(health, err); current != last {
					last = current
					c.printHealth(health, err)
				}
				switch {
				case health.Healthy && (untilHealthy || !watch):
					return nil
				case !watch && !untilHealthy:
					return errReported
				}
				if !wake.Sleep(c.ctx, healthInterval) {
					return c.ctx.Err()
				}
			}
		}}
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "Keep running, and print each change.")
	cmd.Flags().BoolVarP(&untilHealthy, "exit-when-healthy", "e", false, "Wait until the cluster is healthy.")
	return cmd
}

func (c *call) printHealth(h redpanda.Health, err error) {
	if err != nil {
		fmt.Fprintf(c.errs, "waiting for the cluster: %s\n", text.Printable(err.Error()))
		return
	}
	fmt.Fprint(c.out, "CLUSTER HEALTH OVERVIEW\n=======================\n")
	c.print(table{{"Healthy:", h.Healthy}, {"Unhealthy reasons:", h.UnhealthyReasons}, {"Controller ID:", h.ControllerID},
		{"All nodes:", h.AllNodes}, {"Nodes down:", h.NodesDown},
		{fmt.Sprintf("Leaderless partitions (%d):", h.LeaderlessCount), h.Leaderless},
		{fmt.Sprintf("Under-replicated partitions (%d):", h.UnderReplicatedCount), h.UnderReplicated}})
}

func (c *call) configCommand() *cobra.Command {
	get := &cobra.Command{Use: "get PROPERTY", Short: "Print a cluster property", Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			var values map[string]any
			if err := c.callAdmin(http.MethodGet, redpanda.ConfigPath, nil, &values); err != nil {
				return err
			}
			value, known := values[args[0]]
			if !known {
				return fmt.Errorf("property %q not found", args[0])
			}
			formatted, _ := redpanda.Format(value)
			fmt.Fprintln(c.out, text.Printable(cmp.Or(formatted, "null")))
			return nil
		}}
	set := &cobra.Command{Use: "set PROPERTY VALUE", Short: "Change a cluster property", Args: cobra.MinimumNArgs(1),
		Example: "  rpk cluster config set auto_create_topics_enabled false\n  rpk cluster config set -- log_retention_ms -1",
		RunE:    func(_ *cobra.Command, args []string) error { return c.setProperties(args) }}
	set.Flags().Bool("no-confirm", false, "Has no effect.")
	return group("config", "Get and set cluster properties", get, set)
}

// setProperties accepts PROPERTY VALUE, or any number of PROPERTY=VALUE.
func (c *call) setProperties(args []string) error {
	if len(args) == 2 && !strings.Contains(args[0], "=") {
		args = []string{args[0] + "=" + args[1]}
	}
	patch := redpanda.ConfigPatch{Upsert: map[string]any{}, Remove: []string{}}
	for _, arg := range args {
		property, value, ok := strings.Cut(arg, "=")
		switch {
		case !ok:
			return fmt.Errorf("%q has no value. Use PROPERTY VALUE or PROPERTY=VALUE", arg)
		case value == "":
			patch.Remove = append(patch.Remove, property)
		default:
			patch.Upsert[property] = redpanda.ParseValue(value)
		}
	}
	var result redpanda.ConfigResult
	if err := c.callAdmin(http.MethodPut, redpanda.ConfigPath, patch, &result); err != nil {
		return err
	}
	for _, property := range result.Ignored {
		c.warn("%s has no effect in kbroker", property)
	}
	fmt.Fprintf(c.out, "Successfully updated configuration. New configuration version is %d.\n", result.Version)
	return nil
}
