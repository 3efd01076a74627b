package sdk

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func maven(args ...string) []string {
	return append([]string{"--batch-mode", "--no-transfer-progress", "-Dexec.skip"}, args...)
}

func TestJava(t *testing.T) {
	t.Parallel()
	sh := in(t, "sdk/java", "mvn", "java")
	if testing.Short() {
		out := sh.run("mvn", maven("test", "-Dtest=BillingTest,ConcurrentClassesTest,DefaultsTest,WithContextTest",
			"-Dsurefire.failIfNoSpecifiedTests=false")...)
		contains(t, out, "example.BillingTest", "ConcurrentClassesTest", "example.spring.DefaultsTest",
			"example.embedded.WithContextTest")
		return
	}

	contains(t, sh.run("mvn", maven("test")...), "example.BillingTest",
		"example.spring.AnnotationTest", "example.spring.DefaultsTest", "ServiceConnectionTest$AsField",
		"SpringListenersTest", "example.embedded.WithContextTest", "scenarios took effect")
	killed(sh, "java", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-cp", "target/classes",
		inRepository(t, "compat-tests/sdk/testdata/Killed.java"))
	t.Run("under exec", func(t *testing.T) { checkJavaUnderExec(sh.in(t)) })
	t.Run("with KBROKER_URL", func(t *testing.T) {
		out := sh.in(t).with("KBROKER_URL=http://"+proc.Start(t).HTTP).run("mvn", javaExamples...)
		contains(t, out, "example.BillingTest", "example.spring.AnnotationTest")
	})
	t.Run("in frameworks", func(t *testing.T) { checkJavaFrameworks(sh.in(t)) })
}

// javaExamples has Maven's arguments for the examples of kbroker-junit.
var javaExamples = maven("--file", "pom-junit.xml", "-Dtest=example.**.*Test", "test")

func checkJavaUnderExec(sh shell) {
	checkUnderExec(sh, "java", "-XX:TieredStopAtLevel=1", "-cp", "target/classes",
		inRepository(sh.t, "compat-tests/sdk/testdata/ThreeBrokers.java"))
	out := sh.run(proc.Binary(sh.t), execArgs(append([]string{"mvn"}, javaExamples...)...)...)
	contains(sh.t, out, "example.BillingTest", "EachClientTest", "Skipped: 0\n")
}

// checkJavaFrameworks runs the projects in testdata with the classes that Maven has compiled.
func checkJavaFrameworks(sh shell) {
	version := fmt.Sprintf("0.0.0-test%d", os.Getpid())
	jar := filepath.Join(sh.t.TempDir(), "kbroker-junit.jar")
	sh.run("jar", "--create", "--file", jar, "-C", "target/classes", ".")
	sh.t.Cleanup(func() { uninstallJava("kbroker-junit", version) })
	sh.run("mvn", maven("--non-recursive", "install:install-file", "-Dfile="+jar, "-Dpackaging=jar",
		"-DgroupId=io.github.kbroker", "-DartifactId=kbroker-junit", "-Dversion="+version)...)

	for _, project := range []struct {
		name, directory string
		// versions has pairs of a version in the POM and its replacement.
		versions []string
		tests    int
	}{
		{"Spring Boot 3", "spring", nil, 16},
		{"Spring Boot 4", "spring", []string{"3.5.16", latestBoot, "2025.0.0", "2026.0.0"}, 16},
		{"Cucumber on Spring Boot 3", "cucumber", nil, 1},
		{"Cucumber on Spring Boot 4", "cucumber", []string{"3.5.16", latestBoot,
			"kafka</groupId><artifactId>spring-kafka", "boot</groupId><artifactId>spring-boot-starter-kafka"}, 1},
		{"JUnit 5.14", "junit", nil, 18},
		{"JUnit 6", "junit", []string{"5.14.3", "6.0.3"}, 18},
		{"Quarkus", "quarkus", nil, 3},
		{"Micronaut", "micronaut", nil, 3},
	} {
		sh.t.Run(project.name, func(t *testing.T) {
			sh := sh.in(t)
			sh.dir = t.TempDir()
			sh.run("cp", "-R", inRepository(t, "compat-tests/sdk/testdata/"+project.directory)+"/.", ".")
			pom := testkit.ReadFile(t, filepath.Join(sh.dir, "pom.xml"))
			sh.write("pom.xml", strings.NewReplacer(project.versions...).Replace(pom))
			out := sh.run("mvn", maven("test", "-Dkbroker.version="+version)...)
			contains(t, out, fmt.Sprintf("Tests run: %d, Failures: 0, Errors: 0, Skipped: 0\n", project.tests))
		})
	}
}

// uninstallJava removes one of our artifacts from the local Maven repository.
func uninstallJava(artifact, version string) {
	home, _ := os.UserHomeDir()
	os.RemoveAll(filepath.Join(home, ".m2/repository/io/github/kbroker", artifact, version))
}
