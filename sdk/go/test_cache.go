package kbroker

import "os"

// variables lists all environment variables that affect this package, or the broker that it starts.
var variables = []string{"KBROKER_BIN", "KBROKER_BOOTSTRAP", "KBROKER_EXEC_RUN", "KBROKER_EXEC_URL",
	"KBROKER_FAIL_ON_WARNINGS", "KBROKER_KAFKA_VERSION", "KBROKER_SCENARIO", "KBROKER_URL"}

// declareInputs makes "go test" discard a cached result when a variable or the setup file changes. Go only records what
// the test's own process reads, and only while tests are running, which excludes TestMain. So each use of the broker
// reads them again.
func (k *Kafka) declareInputs() {
	for _, name := range variables {
		_ = os.Getenv(name)
	}
	if k.options.setup != "" {
		_, _ = os.Stat(k.options.setup)
	}
}
