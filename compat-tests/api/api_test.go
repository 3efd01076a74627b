// Package api compares the public Go API with that of the last release. It is a separate module, so that users of
// kbrokertest don't depend on its tools.
package api

import (
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

const root = "../.."

// public lists the directories of the public packages.
var public = []string{"kbrokertest", "sdk/go"}

var release = flag.String("release", "", "the last release's commit; make api passes it")

// load type-checks a package from source, which is much faster than compiling it and its dependencies.
func load(t *testing.T, dir string) *types.Package {
	t.Helper()
	loaded, err := packages.Load(&packages.Config{Dir: dir, Env: append(os.Environ(), "CGO_ENABLED=0"),
		Mode:      packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax,
		ParseFile: parseDeclarations}, ".")
	if err != nil {
		t.Fatal(err)
	}
	for p := range packages.Postorder(loaded) {
		for _, err := range p.Errors {
			if !strings.HasSuffix(err.Msg, "and not used") { // imports that only the dropped bodies use
				t.Fatal(err)
			}
		}
	}
	return loaded[0].Types
}

// parseDeclarations parses a file and replaces each function body with an endless loop, which fits any signature.
func parseDeclarations(fset *token.FileSet, name string, src []byte) (*ast.File, error) {
	file, err := parser.ParseFile(fset, name, src, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, declaration := range file.Decls {
		if f, ok := declaration.(*ast.FuncDecl); ok && f.Body != nil {
			f.Body.List = []ast.Stmt{&ast.ForStmt{Body: &ast.BlockStmt{}}}
		}
	}
	return file, nil
}

// checkout returns a directory with a commit's files. If the repository has moved since, they get today's module path.
func checkout(t *testing.T, commit string) string {
	t.Helper()
	if commit == "" {
		t.Fatal("-release is missing; run make api")
	}
	dir := t.TempDir()
	const script = `set -o pipefail; git archive "$0" | tar -x -C "$1" && cd "$1" || exit
		old=$(sed -n 's/^module //p' go.mod)
		[ "$old" = "$2" ] || find . \( -name '*.go' -o -name go.mod \) -exec perl -pi -e "s|$old|$2|g" {} +`
	cmd := exec.CommandContext(t.Context(), "bash", "-c", script, commit, dir, module)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("checking out %s, which needs the full git history: %v\n%s", commit, err, out)
	}
	return dir
}

func incompatible(old, current *types.Package) (changes []string) {
	for _, c := range apidiff.Changes(flatten(old).pkg, flatten(current).pkg).Changes {
		if !c.Compatible {
			changes = append(changes, c.Message)
		}
	}
	return changes
}

// announced returns the names that the changelog's latest breaking changes have in code spans.
func announced(changelog string) (names []string) {
	_, section, _ := strings.Cut(changelog, "\n### Breaking changes")
	section = regexp.MustCompile(`\n#{1,3} `).Split(section, 2)[0]
	for _, span := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(section, -1) {
		names = append(names, span[1])
	}
	return names
}

// changedName returns the subject of an apidiff message, such as Control.Wait for "(*Control).Wait: removed".
func changedName(change string) string {
	name, _, _ := strings.Cut(change, ": ")
	name, _, _ = strings.Cut(name, ", method set of ")
	return strings.NewReplacer("(", "", ")", "", "*", "").Replace(name)
}

func TestPublicAPI(t *testing.T) {
	changelog, err := os.ReadFile(filepath.Join(root, "CHANGELOG.md"))
	check(t, err)
	released := checkout(t, *release)
	for _, dir := range public {
		current := load(t, filepath.Join(root, dir))
		t.Run(dir+" names every type that it exposes", func(t *testing.T) {
			for _, name := range unnamed(current) {
				t.Errorf("%s is reachable from the API, but the package has no name for it", name)
			}
		})
		t.Run(dir+" is compatible with the last release", func(t *testing.T) {
			for _, change := range incompatible(load(t, filepath.Join(released, dir)), current) {
				if name := changedName(change); !slices.Contains(announced(string(changelog)), name) {
					t.Errorf("incompatible change of the API: %s. If it is intended, list `%s` among the breaking changes in "+
						"CHANGELOG.md", change, name)
				}
			}
		})
	}
}

func TestOnlyTheLatestBreakingChangesAreAnnounced(t *testing.T) {
	got := announced("## 2\n`A`\n### Breaking changes\n#### Go\n| `B.C` and `D` |\n## 1\n### Breaking changes\n`E`\n")
	if want := []string{"B.C", "D"}; !slices.Equal(got, want) {
		t.Errorf("announced names are %q, want %q", got, want)
	}
}

// example builds a package that exposes a type of an internal package.
func example(t *testing.T, internal string) *types.Package {
	t.Helper()
	dir := t.TempDir()
	for name, content := range map[string]string{
		"go.mod":        "module " + module + "\ngo 1.26\n",
		"p.go":          "package p\nimport \"" + module + "/internal\"\nfunc F() []internal.T { return nil }",
		"internal/t.go": "package internal\n" + internal,
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return load(t, dir)
}

func TestChangesToExposedInternalTypesAreFound(t *testing.T) {
	old := example(t, "type T struct{ A int; b int }\nfunc (T) M() {}")
	if got := unnamed(old); len(got) != 1 {
		t.Errorf("unnamed types are %v, want internal.T", got)
	}
	for source, want := range map[string]string{
		"type T struct{ A, C int; d string }\nfunc (T) M() {}": "",
		"type T struct{ b int }\nfunc (T) M() {}":              "A: removed",
		"type T struct{ A int; b []int }\nfunc (T) M() {}":     "old is comparable, new is not",
		"type T struct{ A int; b int }":                        "removed",
	} {
		got := strings.Join(incompatible(old, example(t, source)), "\n")
		if !strings.Contains(got, want) || (want == "") != (got == "") {
			t.Errorf("%s: changes are %q, want %q", source, got, want)
		}
	}
}
