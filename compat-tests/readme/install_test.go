package readme

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestInstallKbrokertest follows the install page in a new module next to a clone.
func TestInstallKbrokertest(t *testing.T) {
	page := testkit.ReadFile(t, "../../docs/running/install.md")
	commands := regexp.MustCompile("(?s)To import `kbrokertest`.*?```sh\n(.*?)```").FindStringSubmatch(page)
	if commands == nil {
		t.Fatal("the page doesn't say how to import kbrokertest")
	}
	dir := filepath.Join(t.TempDir(), "orders")
	testkit.Check(t, os.Mkdir(dir, 0o755))
	testkit.Check(t, os.Symlink(testkit.Must(filepath.Abs("../..")), dir+"/../kbroker"))
	testkit.WriteFile(t, dir+"/orders_test.go", `package orders

import (
	"testing"

	"github.com/kbroker/kbroker/kbrokertest"
)

func TestOrders(t *testing.T) { kbrokertest.Start(t, kbrokertest.Topic("orders", 3)) }
`)
	run(t, dir, "go", "mod", "init", "orders")
	run(t, dir, "bash", "-ec", commands[1])
	prints(t, run(t, dir, "go", "test", "-v"), "--- PASS: TestOrders")
}
