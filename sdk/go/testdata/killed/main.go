// Command killed starts a broker and a cluster, and waits to be killed.
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"testing"

	kbroker "github.com/kbroker/kbroker/sdk/go"
)

// endless is a test that never ends.
type endless struct{ testing.TB }

func (endless) Helper()                           {}
func (endless) Cleanup(func())                    {}
func (endless) Fatalf(format string, args ...any) { log.Fatalf(format, args...) }

func main() {
	kafka := kbroker.Start(endless{})
	kafka.Cluster(endless{}, 3)
	fmt.Println(kafka.URL())
	_, _ = io.Copy(io.Discard, os.Stdin)
}
