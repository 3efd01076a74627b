package main

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
)

// Containers on the host's network share the image's default HTTP port. A broker that finds it in use takes a free one,
// and writes "PORT PID" to a port file, where the commands in its container find it. The image's start script creates
// the file, which is empty until the port is open. Its second line has the listeners without TLS and SASL, because a
// tool that has started first lacks the settings that scripts give the broker.

const (
	// imageHTTP is the image's default for --http.
	imageHTTP, imageHTTPPort = "0.0.0.0:9644", 9644
	// portFileVariable holds the descriptor of the port file. The broker may run as a user who couldn't open the file.
	portFileVariable = "IMAGE_PORT_FILE_DESCRIPTOR"
)

var errNoHTTPPortYet = errors.New("this container's broker has not opened its HTTP port yet")

// allowImageHTTPFallback lets a broker that the image's script has started fall back from the default HTTP port.
func allowImageHTTPFallback(cfg *config.Config, log *slog.Logger, options *broker.Options) {
	descriptor, err := strconv.ParseUint(os.Getenv(portFileVariable), 10, 16)
	if err != nil {
		return
	}
	file := os.NewFile(uintptr(descriptor), "port file")
	log = logger.New(log.Handler(), cfg.LogLevel).Logger(logger.Root)
	var plaintext []string
	for _, l := range cfg.Listeners {
		if l.Protocol == config.Plaintext {
			plaintext = append(plaintext, l.AddressFrom("127.0.0.1"))
		}
	}

	record := func(port int) {
		// The width is fixed, because a broker that restarts to join a cluster overwrites its earlier port.
		content := fmt.Appendf(nil, "%5d %d\n%s\n", port, os.Getpid(), strings.Join(plaintext, " "))
		if _, err := file.WriteAt(content, 0); err != nil {
			log.Warn("cannot record the HTTP port, so health checks in this container will fail", "error", err)
		}
	}
	if cfg.HTTP != imageHTTP {
		record(imageHTTPPort) // commands follow their own settings
		return
	}

	options.FallbackHTTP = "0.0.0.0:0"
	options.HTTPBound = func(address net.Addr) {
		port := address.(*net.TCPAddr).Port
		if port != imageHTTPPort {
			log.Warn("the default HTTP port is in use, so a free port is used; set KBROKER_HTTP to choose one",
				"default", imageHTTPPort, "port", port)
		}
		record(port)
	}
}

func readPortFile() ([]byte, error) {
	host, _ := os.Hostname() // without it, no file is found
	return os.ReadFile("/dev/shm/kbroker-" + cmp.Or(os.Getenv("HOSTNAME"), host) + ".http")
}

// boundHTTP returns the address at which the container's broker listens in place of the image's default. It returns any
// other address unchanged.
func boundHTTP(address string) (string, error) {
	if address != imageHTTP {
		return address, nil
	}
	content, err := readPortFile()
	if err != nil {
		return address, nil // no start script has run here
	}

	var port uint16
	if _, err := fmt.Sscan(string(content), &port); err == nil {
		return fmt.Sprintf("0.0.0.0:%d", port), nil
	}
	if os.Getenv("IN_INIT_SCRIPT") != "" {
		return address, nil // the script may have started a temporary broker by itself
	}
	return address, errNoHTTPPortYet
}

// useBoundHTTP points KBROKER_HTTP at the container's broker, for all commands that default to that variable.
func useBoundHTTP() {
	variable := config.Environment("http")
	if bound, _ := boundHTTP(os.Getenv(variable)); bound != os.Getenv(variable) {
		_ = os.Setenv(variable, bound) // the name is valid
	}
}
