// Command cross type-checks a program and everything that it imports, from source, for other platforms. Its arguments
// are GOOS/GOARCH pairs and then the package. In seconds, it finds the errors that a compiler would report in this
// module's packages. Building for each platform takes minutes.
package main

import (
	"bytes"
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
	"strings"
	"time"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: cross GOOS/GOARCH... PACKAGE")
		os.Exit(2)
	}
	failed := false
	for _, system := range os.Args[1 : len(os.Args)-1] {
		start := time.Now()
		n, err := check(system, os.Args[len(os.Args)-1])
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
	GoFiles         []string
	ImportMap       map[string]string
	Module          *struct {
		Main      bool
		GoVersion string
	}
}

// check type-checks a package and its dependencies for a platform. It returns how many packages there are.
func check(system, name string) (packages int, err error) {
	goos, goarch, ok := strings.Cut(system, "/")
	if !ok {
		return 0, errors.New("expected GOOS/GOARCH")
	}
	//nolint:noctx // it ends with this program
	list := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Module", name)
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
		if p.ImportPath == "unsafe" {
			continue
		}
		checked, err := p.check(goarch, done)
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
func (p *listed) check(goarch string, done map[string]*types.Package) (*types.Package, error) {
	ours := p.Module != nil && p.Module.Main
	var errs []error
	files := token.NewFileSet()
	var parsed []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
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
	checked, _ := cfg.Check(p.ImportPath, files, parsed, nil) // errs collects this error too
	if !ours {
		return checked, nil
	}
	return checked, errors.Join(errs...)
}
