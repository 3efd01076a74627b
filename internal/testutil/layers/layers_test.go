package layers

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	module = "github.com/kbroker/kbroker/"
	root   = "../../.."
)

// imports returns the imports of each package of the module, for all operating systems.
func imports(t *testing.T) map[string][]string {
	t.Helper()
	all := map[string][]string{}
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil // other tests create and remove directories meanwhile
		}
		name := entry.Name()
		if entry.IsDir() && path != root {
			otherModule, _ := filepath.Glob(filepath.Join(path, "go.mod"))
			if otherModule != nil || name[0] == '.' || name == "testdata" || name == "node_modules" {
				return fs.SkipDir
			}
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			return nil // the compiler reports it
		}
		pkg := strings.TrimPrefix(filepath.ToSlash(filepath.Dir(path)), root+"/")
		list := all[pkg]
		for _, spec := range file.Imports {
			list = append(list, strings.Trim(spec.Path.Value, `"`))
		}
		all[pkg] = list
		return nil
	})
	if err != nil || len(all["storage"]) == 0 {
		t.Fatalf("found %d packages: %v", len(all), err)
	}
	return all
}

func own(imports []string) (paths []string) {
	for _, imported := range imports {
		if path, ok := strings.CutPrefix(imported, module); ok && !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}
	return paths
}

func TestEveryPackageFollowsItsRule(t *testing.T) {
	for pkg, list := range imports(t) {
		if err := Check(pkg, own(list)); err != nil {
			t.Error(err)
		}
	}
}

func TestEveryRuleMatchesAPackage(t *testing.T) {
	all := imports(t)
	for _, r := range rules {
		found := r.packages == "docs" || r.packages == "packaging/..." // these may have only tests
		for pkg := range all {
			found = found || matches(r.packages, pkg)
		}
		if !found {
			t.Errorf("no package matches %s", r.packages)
		}
	}
}

func TestForbiddenImportsFail(t *testing.T) {
	for _, c := range [][2]string{
		{"storage", "cluster"}, {"storage", "storage/dirs"}, {"storage/batch", "storage"},
		{"cluster/quorum", "cluster/replica"}, {"cluster/replica", "cluster/quorum"}, {"cluster", "groupcoord"},
		{"wire/guard", "handlers"}, {"wire", "cluster/metadata"}, {"internal/txncoord", "wire"},
		{"internal/config", "storage"}, {"internal/base/text", "internal/config"},
		{"internal/registry/catalog", "internal/registry"}, {"internal/clusterlink", "internal/broker"},
		{"internal/cli/native", "internal/broker"}, {"kbrokertest", "internal/cli/kafka"},
		{"internal/new", "internal/base/text"},
	} {
		if Check(c[0], []string{c[1]}) == nil {
			t.Errorf("%s may import %s", c[0], c[1])
		}
	}
}

// Users compile kbrokertest in each CI run, so it must not link what only the program needs.
func TestKbrokertestLinksNoHeavyLibraries(t *testing.T) {
	all, seen := imports(t), map[string]bool{}
	var visit func(pkg string)
	visit = func(pkg string) {
		if seen[pkg] {
			return
		}
		seen[pkg] = true
		for _, imported := range all[pkg] {
			for _, heavy := range []string{"github.com/aws/", "github.com/minio/", "github.com/spf13/cobra",
				"github.com/go-zookeeper/"} {
				if strings.HasPrefix(imported, heavy) {
					t.Errorf("kbrokertest links %s through %s", imported, pkg)
				}
			}
		}
		for _, imported := range own(all[pkg]) {
			visit(imported)
		}
	}
	visit("kbrokertest")
}
