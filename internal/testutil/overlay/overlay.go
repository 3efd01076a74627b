// Package overlay compiles a package's tests with changed source files, without modifying them (go build -overlay).
package overlay

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Build describes one test binary.
type Build struct {
	// Dir is the directory of the package.
	Dir string
	// Files has the contents of the files to replace or add, by absolute path or relative to Dir.
	Files map[string][]byte
	// Work is a directory for temporary files, and Binary is the absolute path of the result.
	Work, Binary string
	// Unoptimized compiles the packages that the files affect without optimization, which pays if the binary runs only
	// briefly. The files must have absolute paths.
	Unoptimized bool
}

// Compile builds the binary. The error has the compiler's output.
func (b Build) Compile(ctx context.Context) error {
	replace := map[string]string{}
	for path, content := range b.Files {
		replace[path] = filepath.Join(b.Work, fmt.Sprint(len(replace), "_", filepath.Base(path)))
		if err := os.WriteFile(replace[path], content, 0o600); err != nil {
			return err
		}
	}
	encoded, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	list := filepath.Join(b.Work, "overlay.json")
	if err := os.WriteFile(list, encoded, 0o600); err != nil {
		return err
	}

	args := []string{"test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", list, "-o", b.Binary}
	if b.Unoptimized {
		affected, err := b.affected(ctx)
		if err != nil {
			return err
		}
		for _, pkg := range affected {
			args = append(args, "-gcflags="+pkg+"=-N -l -dwarf=false")
		}
	}
	_, err = Go(ctx, b.Dir, append(args, ".")...)
	return err
}

// affected returns the packages of the binary that have one of the files, or depend on one that has.
func (b Build) affected(ctx context.Context) (packages []string, err error) {
	listed, err := Go(ctx, b.Dir, "list", "-deps", "-f", "{{.Dir}}\t{{.ImportPath}}\t{{join .Imports `\t`}}", ".")
	if err != nil {
		return nil, err
	}
	changed := map[string]bool{}
	for path := range b.Files {
		changed[filepath.Dir(path)] = true
	}
	isAffected := func(pkg string) bool { return slices.Contains(packages, pkg) }
	for line := range strings.Lines(listed) { // a package follows its imports
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if changed[fields[0]] || slices.ContainsFunc(fields[2:], isAffected) {
			packages = append(packages, fields[1])
		}
	}
	return packages, nil
}

// Go runs the go command in a directory, and returns its output.
func Go(ctx context.Context, dir string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", args[0], err, &stderr)
	}
	return string(out), nil
}
