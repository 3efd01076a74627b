package proc

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// confluentKafka is the tested release.
const confluentKafka = "confluent-kafka==2.16.1"

// Python returns the path of a Python that has confluent-kafka, the client on librdkafka. The first run installs it in
// the user's cache directory.
func Python(t testing.TB) string {
	t.Helper()
	testkit.NeedPrograms(t, "python3")
	return Installed(t, confluentKafka, func(string) [][]string {
		return [][]string{{"python3", "-m", "venv", "--clear", "."},
			{"bin/python", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--only-binary=:all:",
				confluentKafka}}
	}) + "/bin/python"
}

const installTime = 5 * time.Minute

// Installed returns a directory in the user's cache directory. On first use, it runs the commands that prepare returns
// in that directory. If they fail, as without a network, it calls testkit.MissingSoftware.
func Installed(t testing.TB, name string, prepare func(home string) (commands [][]string)) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		testkit.MissingSoftware(t, "%s can't be installed: %v", name, err)
	}
	home := filepath.Join(cache, "kbroker-compat", name)
	testkit.Check(t, os.MkdirAll(home, 0o755))
	// Packages that run at the same time would otherwise clear each other's installation.
	lock := testkit.Must(os.Create(home + ".lock"))
	defer lock.Close()
	testkit.Check(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	done := filepath.Join(home, "installed")
	if _, err := os.Stat(done); err == nil {
		return home
	}
	ctx := testkit.Within(t, installTime)
	for _, command := range prepare(home) {
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Dir = home
		if out, err := cmd.CombinedOutput(); err != nil {
			testkit.MissingSoftware(t, "%s can't be installed: %v: %v\n%s", name, command, err, out)
		}
	}
	testkit.Check(t, os.WriteFile(done, nil, 0o644))
	return home
}
