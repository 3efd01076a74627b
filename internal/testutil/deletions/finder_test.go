package deletions

import (
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	module = "github.com/kbroker/kbroker/"
	root   = "../../.."
)

// destructive lists, by package, the functions and methods that remove or overwrite stored bytes.
var destructive = map[string][]string{
	"os":                   {"Remove", "RemoveAll", "Truncate", "O_TRUNC"},
	"storage/vfs":          {"Remove", "RemoveAll", "Truncate"},
	"internal/objectstore": {"Delete"},
	"storage/dirs":         {"Delete", "discardDir"},
	"storage": {"TruncateTo", "TruncateWithProgress",
		"Reset", "ResetAsFollower", "ResetTo", "AdvanceLogStart", "ApplyRetention", "RetainLocal",
		"DropOldest", "Clean", "Repair", "AcceptLoss", "GiveUp",
		"truncate", "truncateLogFile", "truncateDurably", "restartAt",
		"dropOldest", "swapIn", "removeFiles", "removeSegments", "removeReserved", "setAside", "renameToCut",
		"removeAfter", "Rewind", "FinishRewind"},
	"cluster/replica": {"truncateTo"},
}

// notProduct are the directories whose code never runs on users' data.
var notProduct = []string{"bench", "compat-tests", "docs", "packaging", "sdk", "internal/sim", "internal/testutil",
	"internal/objectstore/storetest"}

// finder type-checks the module's packages from source. To be quick, it leaves out most other packages, so the types
// of some expressions stay unknown.
type finder struct {
	files    *token.FileSet
	std      types.Importer
	packages map[string]*types.Package
	// callers has the functions that use something destructive, as "package.Type.Method" or "package.Function".
	callers map[string][]string
}

func findCallers(t *testing.T) map[string][]string {
	testkit.NeedGo(t)
	// A binary that was built with -trimpath doesn't know where the standard library's source is.
	goroot := testkit.Must(exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output())
	build.Default.GOROOT = strings.TrimSpace(string(goroot))
	files := token.NewFileSet()
	f := &finder{files: files, std: importer.ForCompiler(files, "source", nil), packages: map[string]*types.Package{},
		callers: map[string][]string{}}
	testkit.Must(f.std.Import("sync/atomic"))
	testkit.Check(t, filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() || name == root {
			return nil //nolint:nilerr // other tests create and remove directories meanwhile
		}
		dir := strings.TrimPrefix(filepath.ToSlash(name), root+"/")
		if base := entry.Name(); slices.Contains(notProduct, dir) || base[0] == '.' || base == "testdata" ||
			base == "node_modules" {
			return fs.SkipDir
		}
		_, err = f.Import(module + dir)
		return err
	}))
	return f.callers
}

// Import implements types.Importer.
func (f *finder) Import(name string) (*types.Package, error) {
	if p := f.packages[name]; p != nil {
		return p, nil
	}
	dir, own := strings.CutPrefix(name, module)
	if !own {
		if name == "sync/atomic" || name == "iter" { // values of the module's types pass through these
			return f.std.Import(name)
		}
		p := types.NewPackage(name, path.Base(name))
		p.MarkComplete()
		return p, nil
	}
	names, _ := filepath.Glob(filepath.Join(root, dir, "*.go"))
	var checked, others []*ast.File
	for _, file := range names {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		parsed, err := parser.ParseFile(f.files, file, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		if here, _ := build.Default.MatchFile(filepath.Split(file)); here {
			checked = append(checked, parsed)
		} else {
			others = append(others, parsed)
		}
	}
	// The files for other operating systems come last, so that only their duplicate declarations are rejected.
	all := append(checked, others...)
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Importer: f, Error: func(error) {}}
	f.packages[name], _ = config.Check(name, f.files, all, info)
	if !slices.ContainsFunc(notProduct, func(skipped string) bool { return strings.HasPrefix(dir+"/", skipped+"/") }) {
		for _, file := range all {
			f.inspect(dir, file, info)
		}
	}
	return f.packages[name], nil
}

func (f *finder) inspect(dir string, file *ast.File, info *types.Info) {
	for _, declaration := range file.Decls {
		caller := path.Base(dir) + "." + nameOf(declaration)
		add := func(used string) {
			if !slices.Contains(f.callers[caller], used) {
				f.callers[caller] = append(f.callers[caller], used)
			}
		}
		ast.Inspect(declaration, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok && x.Name == "os" && slices.Contains(destructive["os"], n.Sel.Name) {
					add("os." + n.Sel.Name)
				} else if info.Uses[n.Sel] == nil && isUnambiguous(n.Sel.Name) {
					add(n.Sel.Name)
				}
			case *ast.Ident:
				if used, ok := info.Uses[n].(*types.Func); ok && isDestructive(used) {
					add(n.Name)
				}
			}
			return true
		})
	}
}

// isUnambiguous reports whether a method counts as destructive even if its receiver's type is unknown or an interface.
func isUnambiguous(name string) bool {
	return slices.Contains([]string{"RemoveAll", "TruncateTo", "ResetTo", "AdvanceLogStart", "RetainLocal"}, name)
}

func isDestructive(f *types.Func) bool {
	if f.Pkg() == nil || strings.Contains(f.FullName(), ".OffsetMap)") {
		return false
	}
	return isUnambiguous(f.Name()) || slices.Contains(destructive[strings.TrimPrefix(f.Pkg().Path(), module)], f.Name())
}

// nameOf returns the name of a function, with its receiver's type if it is a method.
func nameOf(declaration ast.Decl) string {
	function, ok := declaration.(*ast.FuncDecl)
	if !ok {
		return "var"
	}
	if function.Recv == nil {
		return function.Name.Name
	}
	receiver, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(function.Recv.List[0].Type), "*"), "[")
	return receiver + "." + function.Name.Name
}
