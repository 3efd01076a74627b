package sdk

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestInstall runs each README's install commands, exactly as they are written, in an empty project next to a clone of
// the last commit. Then it runs the README's example. It takes minutes, since most commands build the binary.
func TestInstall(t *testing.T) {
	if os.Getenv("KBROKER_SDK_INSTALL") == "" {
		t.Skip("set KBROKER_SDK_INSTALL=1")
	}
	for _, language := range []struct {
		name, tool string
		install    func(sh shell, commands string)
	}{{"python", "python3", installPython}, {"node", "npm", installNode}, {"java", "mvn", installJava},
		{"go", "go", installGo}} {
		for _, commands := range codeBlocks(t, language.name, "sh") {
			from := "clone"
			if strings.Contains(commands, "sdk/dist") {
				from = "dist"
			}
			t.Run(language.name+"/"+from, func(t *testing.T) {
				language.install(project(t, language.name, language.tool), commands)
			})
		}
	}
}

// project returns a shell in an empty directory next to a clone. There, make sdk only packs the binary under test.
func project(t *testing.T, language, tool string) shell {
	sh := in(t, ".", tool).with("KBROKER_BIN=")
	sh.dir = t.TempDir()
	binaries := filepath.Join(sh.dir, "binaries")
	system := filepath.Join(binaries, runtime.GOOS+"-"+runtime.GOARCH)
	sh.run("git", "clone", "--quiet", inRepository(t, "."), "kbroker")
	sh.run("mkdir", "-p", "project", system)
	sh.run("cp", proc.Binary(t), system+"/kbroker")
	sh.dir += "/project"
	return sh.with("SDK_SYSTEMS="+runtime.GOOS+"/"+runtime.GOARCH, "SDK_LANGUAGES="+language, "SDK_BINARIES="+binaries,
		"SDK_VERSION="+version)
}

// version is that of the packages until there is a release.
const version = "0.0.0-dev"

// codeBlocks returns the code blocks of one language in a package's README.
func codeBlocks(t *testing.T, dir, language string) (blocks []string) {
	page, err := os.ReadFile(inRepository(t, "sdk/"+dir+"/README.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("sdk/%s/README.md has no %s block", dir, language)
	}
	return blocks
}

func (s shell) script(commands string) string {
	s.t.Helper()
	return s.run("bash", "-euc", commands)
}

func installPython(sh shell, commands string) {
	sh.write("test_orders.py", codeBlocks(sh.t, "python", "python")[0])
	sh.run("python3", "-m", "venv", ".venv")
	sh = sh.with("PATH=" + sh.dir + "/.venv/bin:" + os.Getenv("PATH"))
	sh.script(commands)
	contains(sh.t, sh.script("pytest"), "1 passed")
	contains(sh.t, sh.script(".venv/bin/kbroker version"), "format version")
}

func installNode(sh shell, commands string) {
	sh.write("package.json", "{}")
	sh.write("orders.test.mjs", codeBlocks(sh.t, "node", "js")[0])
	sh.script(commands)
	contains(sh.t, sh.run("node", "--test", "--test-reporter=tap"), "# pass 1")
	contains(sh.t, sh.script("npx --no kbroker version"), "format version")
}

func installGo(sh shell, commands string) {
	bin := sh.t.TempDir()
	sh = sh.with("GOBIN="+bin, "PATH="+bin+":"+os.Getenv("PATH"))
	sh.write("orders_test.go", codeBlocks(sh.t, "go", "go")[0])
	sh.run("go", "mod", "init", "orders")
	sh.script(commands)
	contains(sh.t, sh.run("go", "test", "-v"), "--- PASS")
}

// installJava runs the README's example, and the Spring examples with Spring Boot 4 and JUnit 6.
func installJava(sh shell, commands string) {
	t := sh.t
	goCache := strings.TrimSpace(sh.run("go", "env", "GOCACHE")) // its default is below XDG_CACHE_HOME
	sh = sh.with("XDG_CACHE_HOME="+t.TempDir(), "GOCACHE="+goCache)
	t.Cleanup(func() { // the next run must not find them
		for _, artifact := range []string{"kbroker-junit", "kbroker-embedded-kafka", "kbroker-binary"} {
			uninstallJava(artifact, version)
		}
	})
	sh.script(commands)
	dependency := codeBlocks(t, "java", "xml")[0]
	sh.write("src/test/java/OrdersTest.java", codeBlocks(t, "java", "java")[0])
	sh.write("pom.xml", pom(dependency, "org.apache.kafka:kafka-clients"))
	contains(t, sh.run("mvn", "--batch-mode", "test"), "Tests run: 1, Failures: 0")

	copySpringExamples(sh)
	sh.write("pom.xml", pom(dependency, "org.springframework.boot:spring-boot-starter-kafka",
		"org.springframework.boot:spring-boot-starter-test", "org.springframework.boot:spring-boot-testcontainers"))
	contains(t, sh.run("mvn", "--batch-mode", "test"), "Tests run: 18, Failures: 0")

	// The oldest and the latest Spring Boot, with spring-kafka-test before and after kbroker on the classpath.
	sh.run("rm", "-r", "src/test/java", "target")
	sh.run("mkdir", "src/test/java")
	sh.run("cp", "-R", inRepository(t, "sdk/java/embedded-kafka/src/test/java/example/embedded"), "src/test/java")
	embedded := codeBlocks(t, "java", "xml")[1]
	spring := "<dependency><groupId>org.springframework.kafka</groupId><artifactId>spring-kafka-test</artifactId></dependency>"
	for _, boot := range []string{"3.0.0", latestBoot} {
		for _, dependencies := range []string{spring + embedded, embedded + spring} {
			sh.write("pom.xml", strings.Replace(pom(dependencies), latestBoot, boot, 1))
			contains(t, sh.run("mvn", "--batch-mode", "clean", "test"), "kbroker serves", "Tests run: 4, Failures: 0")
		}
	}
}

// copySpringExamples copies the examples, which are written for Spring Boot 3, into a project with Spring Boot 4. That
// has moved KafkaProperties, and removed a parameter of its methods.
func copySpringExamples(sh shell) {
	tests := inRepository(sh.t, "sdk/java/src/test")
	sh.run("cp", "-R", tests+"/java/example/spring", "src/test/java")
	const profile = "/resources/application-elsewhere.properties"
	sh.write("src/test"+profile, testkit.ReadFile(sh.t, tests+profile))

	const eachClient = "src/test/java/spring/EachClientTest.java"
	toBoot4 := strings.NewReplacer("autoconfigure.kafka", "kafka.autoconfigure", "Properties(null)", "Properties()")
	sh.write(eachClient, toBoot4.Replace(testkit.ReadFile(sh.t, filepath.Join(sh.dir, eachClient))))
}

const latestBoot = "4.2.1"

func pom(dependencies string, others ...string) string {
	for _, other := range append(others, "org.junit.jupiter:junit-jupiter") {
		group, artifact, _ := strings.Cut(other, ":")
		dependencies += fmt.Sprintf("<dependency><groupId>%s</groupId><artifactId>%s</artifactId></dependency>\n", group,
			artifact)
	}
	return fmt.Sprintf(`<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-parent</artifactId>
    <version>%s</version>
  </parent>
  <artifactId>orders</artifactId>
  <properties><argLine>-XX:TieredStopAtLevel=1</argLine></properties>
  <dependencies>%s</dependencies>
</project>`, latestBoot, dependencies)
}
