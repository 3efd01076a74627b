package httpproxy

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The test opens no connection.
func TestOnlyHostsOutsideTheLocalNetworkUseTheProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		probes := 0
		r := &Rule{configured: http.ProxyURL(&url.URL{Host: "proxy:3128"}),
			dial: func(ctx context.Context, _, address string) (net.Conn, error) {
				probes++
				switch address {
				case "registry.corp.test:8081":
					conn, _ := net.Pipe()
					return conn, nil
				case "starting.corp.test:https":
					return nil, &net.OpError{Err: syscall.ECONNREFUSED}
				case "10.0.0.1:9000":
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return nil, &net.DNSError{IsNotFound: true}
			}}
		check := func(wantProbes int) {
			t.Helper()
			for target, direct := range map[string]bool{
				"http://keycloak:8080": true, "http://169.254.1.1": true, "http://[fe80::1]": true, "http://0.0.0.0:1": true,
				"http://registry.corp.test:8081": true, "https://starting.corp.test": true,
				"http://10.0.0.1:9000": false, "https://login.test": false, "https://s3.invalid": false,
			} {
				request := testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodGet, target, nil))
				if proxy := testkit.Must(r.Proxy(request)); (proxy == nil) != direct {
					t.Errorf("%s: the proxy is %v", target, proxy)
				}
			}
			if probes != wantProbes {
				t.Errorf("%d probes, want %d", probes, wantProbes)
			}
		}
		check(4)
		check(4)
		time.Sleep(decisionLifetime)
		check(8)
		for i := range 2 * maxDecisions {
			r.isLocal(t.Context(), &url.URL{Host: fmt.Sprint("login.test:", i)})
		}
		if len(r.decisions) > maxDecisions {
			t.Errorf("%d decisions are kept", len(r.decisions))
		}
	})
}

func TestLocalAddresses(t *testing.T) {
	own := []net.Addr{&net.IPNet{IP: net.ParseIP("192.0.2.7"), Mask: net.CIDRMask(24, 32)}}
	for address, want := range map[string]bool{"10.1.2.3": true, "172.17.0.2": true, "100.64.0.1": true, "fd00::1": true,
		"127.0.0.1": true, "192.0.2.9": true, "198.51.100.1": false, "2001:db8::1": false} {
		if isLocalAddress(netip.MustParseAddr(address), own) != want {
			t.Errorf("%s: want local=%v", address, want)
		}
	}
	if rejectRemoteAddress("tcp", "127.0.0.1:1", nil) != nil || rejectRemoteAddress("tcp", "[2001:db8::1]:1", nil) == nil {
		t.Error("the dialer doesn't tell local addresses from others")
	}
}

func TestErrorsNameTheProxy(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/service" {
			w.Header().Set("Content-Type", "application/json")
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	defer proxy.Close()
	address := testkit.Must(url.Parse(strings.Replace(proxy.URL, "//", "//me:xyzzy@", 1)))
	client := &http.Client{Transport: (&Rule{configured: http.ProxyURL(address)}).transport(&http.Transport{})}
	get := func(target string) error {
		response, err := client.Do(testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodGet, target, nil)))
		if err == nil {
			err = response.Body.Close()
		}
		return err
	}
	testkit.Check(t, get("http://login.invalid/service")) // the service's own error is for the caller to read
	testkit.Check(t, get(proxy.URL))                      // a direct request
	failures := []error{get("http://login.invalid/"), get("https://login.invalid/")}
	proxy.Close()
	for _, err := range append(failures, get("http://login.invalid/")) {
		if got := fmt.Sprint(err); !strings.Contains(got, "the proxy "+proxy.URL) ||
			!strings.Contains(got, "add login.invalid to NO_PROXY") || strings.Contains(got, "xyzzy") {
			t.Errorf("got %s", got)
		}
	}
}

// Go's default client and transport would use the proxy for local hosts too.
func TestNoOtherPackageChoosesAProxy(t *testing.T) {
	defaults := regexp.MustCompile(`http\.(ProxyFromEnvironment|DefaultClient|DefaultTransport|Get\(|Post\(|Head\()`)
	for _, dir := range []string{"../..", "../../../cmd", "../../../cluster"} {
		testkit.Check(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
			if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "httpproxy") {
				return nil
			}
			source, err := os.ReadFile(path)
			if found := defaults.Find(source); found != nil {
				t.Errorf("%s uses %s. Use httpproxy.NewTransport", path, found)
			}
			return err
		}))
	}
}
