package proc

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// JavaProgram compiles a source file on first use, and returns the command that runs its class. script is as for
// Classpath.
func JavaProgram(t testing.TB, script, file string) []string {
	t.Helper()
	classpath, source := Classpath(t, script), testkit.Must(filepath.Abs(file))
	class := strings.TrimSuffix(filepath.Base(file), ".java")
	name := fmt.Sprintf("java-%s-%.6x", class, sha256.Sum256([]byte(classpath+testkit.ReadFile(t, source))))
	classes := Installed(t, name, func(home string) [][]string {
		// This is no installation command, whose failure would only skip the test.
		Run(t, "javac", "-Xlint:all,-path", "-Werror", "-proc:none", "-cp", classpath, "-d", home, source)
		return nil
	})
	return []string{"java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes + ":" + classpath,
		class}
}
