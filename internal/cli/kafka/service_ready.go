package kafka

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/kbroker/kbroker/internal/base/httpproxy"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/cli/machine"
)

// services maps the other readiness commands of cub to the HTTP path that each one polls.
var services = map[string]string{"sr-ready": "/config", "kr-ready": "/topics", "connect-ready": "/",
	"ksql-server-ready": "/info"}

// serviceReady waits until an HTTP service responds. Startup scripts typically run this check after cub kafka-ready:
//
//	cub sr-ready HOST PORT SECONDS
func serviceReady(ctx context.Context, m machine.Machine, name string, args []string) error {
	if len(args) != 3 {
		return usageErrorf("usage: cub %s HOST PORT SECONDS", name)
	}
	seconds, err := strconv.ParseFloat(args[2], 64)
	if err != nil {
		return usageErrorf("%q is not a number of seconds", args[2])
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(seconds*float64(time.Second)))
	defer cancel()
	url, err := m.URL("http://" + net.JoinHostPort(args[0], args[1]) + services[name])
	if err != nil {
		return err
	}
	for {
		problem := checkHTTP(ctx, url)
		if problem == nil {
			return nil
		}
		if !wake.Sleep(ctx, readyPollInterval) {
			return fmt.Errorf("%s isn't ready: %w", net.JoinHostPort(args[0], args[1]), problem)
		}
	}
}

// checkHTTP returns nil if a GET request for the URL succeeds.
func checkHTTP(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	client := &http.Client{Transport: httpproxy.NewTransport(&http.Transport{DisableKeepAlives: true})}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the server returned %s", response.Status)
	}
	return nil
}
