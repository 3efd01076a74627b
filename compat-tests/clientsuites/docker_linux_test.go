package clientsuites

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Sarama's tests stop and start brokers with "docker compose". Their docker is a link to this test program, which
// forwards its arguments to the process that owns the brokers.

// composeVariable has the URL of the composeServer.
const composeVariable = "CLIENTSUITES_COMPOSE"

var composeCommand = regexp.MustCompile(`^compose (start|stop|logs) (?:--since \S+ )?kafka-(\d)$`)

// composeServer applies "docker compose" commands to brokers.
type composeServer struct {
	mu      sync.Mutex
	brokers brokers
	stopped map[int]bool
}

// serveDocker returns an environment in which the command docker controls the brokers.
func serveDocker(t *testing.T, b brokers) []string {
	server := httptest.NewServer(&composeServer{brokers: b, stopped: map[int]bool{}})
	t.Cleanup(server.Close)
	dir := t.TempDir()
	testkit.Check(t, os.Symlink(testkit.Must(os.Executable()), dir+"/docker"))
	return []string{"PATH=" + dir, composeVariable + "=" + server.URL}
}

func (s *composeServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	output, err := s.apply(r.FormValue("command"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	fmt.Fprint(w, output)
}

func (s *composeServer) apply(command string) (output string, err error) {
	m := composeCommand.FindStringSubmatch(command)
	if m == nil {
		return "", fmt.Errorf("unsupported command: docker %s", command)
	}
	verb, node := m[1], testkit.Must(strconv.Atoi(m[2]))

	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case verb == "logs":
		return s.brokers.log(node)
	case verb == "stop" && !s.stopped[node]:
		s.stopped[node] = true
		return "", s.brokers.stop(node)
	case verb == "start" && s.stopped[node]:
		s.stopped[node] = false
		return "", s.brokers.start(node)
	}
	return "", nil
}

// forwardDockerCommand is the main function of the command docker. It returns the exit code.
func forwardDockerCommand(args []string) int {
	response, err := http.PostForm(os.Getenv(composeVariable), map[string][]string{"command": {strings.Join(args, " ")}})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer response.Body.Close()
	if _, err := io.Copy(os.Stdout, response.Body); err != nil || response.StatusCode != http.StatusOK {
		return 1
	}
	return 0
}
