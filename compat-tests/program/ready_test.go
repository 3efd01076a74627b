package program

import (
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The port refuses connections until a produce would succeed. So the first client that connects can produce.
func TestReady_the_first_connection_can_produce(t *testing.T) {
	dir := t.TempDir()
	addr, http := "127.0.0.1:"+freePort(t), "127.0.0.1:"+freePort(t)
	i := invocation{args: []string{"--listen", addr, "--http", http, "--data-dir", "data", "--topic", "t:1"}, dir: dir}
	for n := range 50 {
		i.args = append(i.args, "--topic", fmt.Sprintf("other%d:10", n))
	}
	for _, life := range []string{"a new cluster", "after kill -9", "after kill -9 again"} {
		if c, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr); err == nil {
			c.Close()
			t.Fatalf("%s: the port is open before the process has started", life)
		}
		p := i.launch(t)
		var c net.Conn
		for deadline := time.Now().Add(patience); ; { // without a pause, to connect at the first possible moment
			var err error
			if c, err = new(net.Dialer).DialContext(t.Context(), "tcp", addr); err == nil {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s: no connection: %v\n%s", life, err, p.log)
			}
		}
		r := produceOf("t", -1, []byte(life))
		if code := errorOf(over(t, c).ask(r)); code != 0 {
			t.Errorf("%s: the first produce got error %d", life, code)
		}
		p.end(t, syscall.SIGKILL)
	}
}

// When /ready says yes, the port is open. Until then, /ready says no or doesn't answer.
func TestReady_over_HTTP_comes_after_the_port(t *testing.T) {
	t.Parallel()
	addr, http := "127.0.0.1:"+freePort(t), "127.0.0.1:"+freePort(t)
	i := invocation{args: []string{"--listen", addr, "--http", http, "--data-dir", "memory:"}}
	for n := range 50 {
		i.args = append(i.args, "--topic", fmt.Sprintf("t%d:10", n))
	}
	p := i.launch(t)
	seen := map[int]int{}
	for deadline := time.Now().Add(patience); ; {
		status, body := get(t, "GET", "http://"+http+"/ready", "")
		seen[status]++
		if status == 200 {
			break
		}
		if status != 0 && status != 503 || time.Now().After(deadline) {
			t.Fatalf("/ready answers %d %s\n%s", status, body, p.log)
		}
	}
	if code := errorOf(dial(t, addr).ask(produceOf("t0", 1, []byte("x")))); code != 0 {
		t.Errorf("a produce once /ready said yes got error %d", code)
	}
	if status, _ := get(t, "GET", "http://"+http+"/live", ""); status != 200 {
		t.Errorf("/live answers %d", status)
	}
}

func TestHealthcheck_says_whether_the_broker_is_ready(t *testing.T) {
	t.Parallel()
	addr, http := "127.0.0.1:"+freePort(t), "127.0.0.1:"+freePort(t)
	check := func(args ...string) (code int, errOut string) {
		t.Helper()
		code, out, errOut := invocation{args: append([]string{"healthcheck"}, args...)}.finish(t)
		if out != "" {
			t.Errorf("it prints %q", out)
		}
		return code, errOut
	}
	over := map[string][]string{"HTTP": {"--http", http}, "Kafka": {"--http", "off", "--listen", addr}}
	for name, args := range over {
		if code, errOut := check(args...); code != 1 || strings.Count(errOut, "\n") != 1 {
			t.Errorf("over %s before the start: exit code %d, %q", name, code, errOut)
		}
	}
	p := start(t, "--listen", addr, "--http", http)
	for name, args := range over {
		if code, errOut := check(args...); code != 0 || errOut != "" {
			t.Errorf("over %s: exit code %d, %q", name, code, errOut)
		}
	}
	// As in a container, the broker's settings come from the environment.
	if code, _, errOut := (invocation{args: []string{"healthcheck"},
		env: []string{"KBROKER_HTTP=0.0.0.0:" + http[strings.LastIndexByte(http, ':')+1:]}}).finish(t); code != 0 {
		t.Errorf("with the environment of a container: exit code %d, %q", code, errOut)
	}
	p.end(t, syscall.SIGTERM)
	for name, args := range over {
		if code, _ := check(args...); code != 1 {
			t.Errorf("over %s after the stop: exit code %d", name, code)
		}
	}
	if code, _ := check("--nope"); code != 2 {
		t.Errorf("usage: exit code %d", code)
	}
}
