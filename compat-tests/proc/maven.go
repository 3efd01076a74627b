package proc

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// MavenClasspath returns the class path of some artifacts, each GROUP:ARTIFACT:VERSION, and their dependencies. It
// installs them on first use, as Installed does.
func MavenClasspath(t testing.TB, artifacts ...string) string {
	t.Helper()
	home := Installed(t, strings.ReplaceAll(artifacts[0], ":", "-"), func(home string) [][]string {
		pom := "<project><modelVersion>4.0.0</modelVersion><groupId>test</groupId><artifactId>libraries</artifactId>" +
			"<version>1</version><packaging>pom</packaging><dependencies>"
		for _, artifact := range artifacts {
			parts := strings.Split(artifact, ":")
			pom += fmt.Sprintf("<dependency><groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version></dependency>",
				parts[0], parts[1], parts[2])
		}
		testkit.WriteFile(t, filepath.Join(home, "pom.xml"), pom+"</dependencies></project>")
		return [][]string{{"mvn", "--quiet", "--batch-mode", "dependency:copy-dependencies", "-DoutputDirectory=libs"}}
	})
	return filepath.Join(home, "libs", "*")
}
