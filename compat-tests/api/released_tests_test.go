package api

import (
	"bufio"
	"bytes"
	"encoding/json"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/tools/go/ast/astutil"
	"golang.org/x/tools/go/packages"
)

// minKeptPercent is how many of a release's tests must still compile. The others use what the changelog lists as
// removed, or internal packages that have changed since.
const minKeptPercent = 75

// releasedTests is a release's kbrokertest tests, as a package of today's module.
type releasedTests struct {
	t         *testing.T
	dir       string
	positions *token.FileSet
	files     map[string]*ast.File // by path
}

// TestReleasedTestsPass runs the last release's own tests of kbrokertest against today's code. It finds changes of
// behavior, which TestPublicAPI can't see.
func TestReleasedTestsPass(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes minutes")
	}
	r := copyTests(t, *release)
	all := r.count()
	for r.dropWhatFailsToCompile() {
	}
	kept := r.count()
	t.Logf("%d of %d tests compile", kept, all)
	if kept*100 < all*minKeptPercent {
		t.Fatal("too few are left; if a package has moved, rewrite its imports in copyTests")
	}
	r.run(knownFailures(t))
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// copyTests copies the tests to a directory beside kbrokertest. Its name starts with an underscore, so that patterns
// such as ./... skip it.
func copyTests(t *testing.T, commit string) *releasedTests {
	from := filepath.Join(checkout(t, commit), "kbrokertest")
	dir, err := filepath.Abs(filepath.Join(root, "_released-"+commit))
	check(t, err)
	check(t, os.RemoveAll(dir))
	check(t, os.CopyFS(dir, os.DirFS(from)))
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	check(t, err)
	r := &releasedTests{t: t, dir: dir, files: map[string]*ast.File{}}
	for _, path := range paths {
		if !strings.HasSuffix(path, "_test.go") {
			check(t, os.Remove(path))
			continue
		}
		r.files[path] = nil
	}
	r.parse()
	return r
}

func (r *releasedTests) parse() {
	r.positions = token.NewFileSet()
	for path := range r.files {
		file, err := parser.ParseFile(r.positions, path, nil, parser.SkipObjectResolution)
		check(r.t, err)
		r.files[path] = file
	}
}

func (r *releasedTests) count() (tests int) {
	for _, file := range r.files {
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && strings.HasPrefix(f.Name.Name, "Test") {
				tests++
			}
		}
	}
	return tests
}

// dropWhatFailsToCompile removes each declaration and import that has a type error, and reports whether there was one.
func (r *releasedTests) dropWhatFailsToCompile() (dropped bool) {
	loaded, err := packages.Load(&packages.Config{Dir: r.dir, Tests: true,
		Mode: packages.NeedName | packages.NeedImports | packages.NeedTypes | packages.NeedSyntax}, ".")
	check(r.t, err)
	failing := map[string][]int{} // lines, by path
	for _, p := range loaded {
		for _, e := range p.TypeErrors {
			at := e.Fset.Position(e.Pos)
			failing[at.Filename] = append(failing[at.Filename], at.Line)
		}
	}
	for path, lines := range failing {
		file := r.files[path]
		fails := func(n ast.Node) bool {
			return slices.ContainsFunc(lines, func(line int) bool {
				return r.positions.Position(n.Pos()).Line <= line && line <= r.positions.Position(n.End()).Line
			})
		}
		imports := slices.DeleteFunc(slices.Clone(file.Imports), func(i *ast.ImportSpec) bool { return !fails(i) })
		before := len(file.Decls)
		file.Decls = slices.DeleteFunc(file.Decls, func(d ast.Decl) bool {
			general, ok := d.(*ast.GenDecl)
			return !(ok && general.Tok == token.IMPORT) && fails(d)
		})
		dropped = dropped || len(imports) > 0 || len(file.Decls) < before
		for _, i := range imports {
			name := ""
			if i.Name != nil {
				name = i.Name.Name
			}
			imported, _ := strconv.Unquote(i.Path.Value)
			astutil.DeleteNamedImport(r.positions, file, name, imported)
		}
		var text bytes.Buffer
		check(r.t, format.Node(&text, r.positions, file))
		check(r.t, os.WriteFile(path, text.Bytes(), 0o600))
	}
	r.parse()
	return dropped
}

// knownFailures returns the patterns of known.tsv: the release's tests that may fail, each with a reason.
func knownFailures(t *testing.T) (patterns []*regexp.Regexp) {
	text, err := os.ReadFile("known.tsv")
	check(t, err)
	for line := range strings.Lines(string(text)) {
		if columns := strings.Split(line, "\t"); len(columns) == 2 {
			patterns = append(patterns, regexp.MustCompile("^(?:"+columns[0]+")(/|$)"))
		}
	}
	return patterns
}

// run runs the tests, and reports each failure that isn't known. A test that fails only because a subtest does is
// judged by that subtest.
func (r *releasedTests) run(known []*regexp.Regexp) {
	cmd := exec.CommandContext(r.t.Context(), "go", "test", "-json", "-count=1", "-vet=off", "-timeout=10m", ".")
	cmd.Dir = r.dir
	out, _ := cmd.Output() // the events say what failed
	output := map[string]string{}
	hasFailedSubtest := map[string]bool{}
	running := map[string]bool{}
	passed := 0
	events := bufio.NewScanner(bytes.NewReader(out))
	for events.Buffer(nil, len(out)+1); events.Scan(); {
		var e struct{ Action, Test, Output string }
		check(r.t, json.Unmarshal(events.Bytes(), &e))
		output[e.Test] += e.Output
		switch e.Action {
		case "run":
			running[e.Test] = true
		case "pass", "skip", "fail":
			delete(running, e.Test)
		}
		if e.Action == "pass" {
			passed++
		}
		if e.Action != "fail" || e.Test == "" {
			continue
		}
		for i, c := range e.Test {
			if c == '/' {
				hasFailedSubtest[e.Test[:i]] = true
			}
		}
		isKnown := slices.ContainsFunc(known, func(p *regexp.Regexp) bool { return p.MatchString(e.Test) })
		if !isKnown && !hasFailedSubtest[e.Test] {
			r.t.Errorf("the released test %s has failed:\n%.3000s", e.Test, output[e.Test])
		}
	}
	if passed == 0 || len(running) > 0 || strings.Contains(string(out), `"Output":"panic: `) {
		r.t.Errorf("the tests didn't run to their end; unfinished: %v\n%.3000s", running, output[""])
	}
}
