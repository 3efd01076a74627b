// Command cross type-checks packages, their tests and everything that they import, from source, for other platforms:
//
//	cross GOOS/GOARCH[,GOOS/GOARCH...] PACKAGE...
//
// In seconds, it finds the errors that a compiler would report in this module's packages. Building for each platform
// takes minutes.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: cross GOOS/GOARCH[,GOOS/GOARCH...] PACKAGE...")
		os.Exit(2)
	}
	debug.SetGCPercent(400) // nearly all that is allocated stays in use
	src := &sources{positions: token.NewFileSet(), files: map[string]*ast.File{}}
	failed := false
	for system := range strings.SplitSeq(os.Args[1], ",") {
		start := time.Now()
		n, err := check(src, system, os.Args[2:])
		if err != nil {
			failed = true
			fmt.Fprintf(os.Stderr, "%s: %v\n", system, err)
			continue
		}
		fmt.Printf("%s: %d packages in %v\n", system, n, time.Since(start).Round(time.Millisecond))
	}
	if failed {
		os.Exit(1)
	}
}

// listed is what go list prints about a package.
type listed struct {
	ImportPath, Dir string
	ForTest         string // the package for whose tests this one is compiled again
	GoFiles         []string
	ImportMap       map[string]string
	Module          *struct {
		Main      bool
		GoVersion string
	}
}

// sources holds the parsed files, most of which are the same for all platforms.
type sources struct {
	positions *token.FileSet
	files     map[string]*ast.File
}

func (s *sources) parse(path string) (*ast.File, error) {
	if f := s.files[path]; f != nil {
		return f, nil
	}
	f, err := parser.ParseFile(s.positions, path, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	s.files[path] = f
	return f, nil
}

// check type-checks packages, their tests and their dependencies for a platform. It returns how many there are.
func check(src *sources, system string, names []string) (packages int, err error) {
	goos, goarch, ok := strings.Cut(system, "/")
	if !ok {
		return 0, errors.New("expected GOOS/GOARCH")
	}
	args := append([]string{"list", "-deps", "-test", "-json=ImportPath,Dir,ForTest,GoFiles,ImportMap,Module"}, names...)
	list := exec.CommandContext(context.Background(), "go", args...)
	list.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return 0, fmt.Errorf("go list: %w", err)
	}
	done := map[string]*types.Package{"unsafe": types.Unsafe}
	var errs []error
	for d := json.NewDecoder(bytes.NewReader(out)); ; packages++ { // dependencies are listed first
		var p listed
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return packages, errors.Join(errs...)
		} else if err != nil {
			return 0, err
		}
		if p.ImportPath == "unsafe" || strings.HasSuffix(p.ImportPath, ".test") { // a generated main package
			continue
		}
		checked, err := p.check(src, goarch, done)
		if err != nil {
			errs = append(errs, err)
		}
		done[p.ImportPath] = checked
	}
}

// importer returns packages that were already checked.
type importer func(path string) (*types.Package, error)

func (f importer) Import(path string) (*types.Package, error) { return f(path) }

// check type-checks one package. Outside this module, it checks only the declarations and ignores errors.
// It does the same for a package that is listed again only because it imports a package under test.
func (p *listed) check(src *sources, goarch string, done map[string]*types.Package) (*types.Package, error) {
	path, _, _ := strings.Cut(p.ImportPath, " ")
	repeated := p.ForTest != "" && strings.TrimSuffix(path, "_test") != p.ForTest
	ours := p.Module != nil && p.Module.Main && !repeated
	var errs []error
	var parsed []*ast.File
	for _, name := range p.GoFiles {
		f, err := src.parse(filepath.Join(p.Dir, name))
		if err != nil {
			return nil, err
		}
		parsed = append(parsed, f)
	}
	cfg := types.Config{
		IgnoreFuncBodies: !ours, Sizes: types.SizesFor("gc", goarch),
		Error: func(err error) { errs = append(errs, err) },
		Importer: importer(func(path string) (*types.Package, error) {
			if mapped, ok := p.ImportMap[path]; ok {
				path = mapped
			}
			if found := done[path]; found != nil {
				return found, nil
			}
			return nil, fmt.Errorf("package %s not found", path)
		}),
	}
	if p.Module != nil && p.Module.GoVersion != "" {
		cfg.GoVersion = "go" + p.Module.GoVersion
	}
	checked, _ := cfg.Check(path, src.positions, parsed, nil) // errs collects this error too
	if !ours {
		return checked, nil
	}
	return checked, errors.Join(errs...)
}
