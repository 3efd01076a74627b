package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"
)

var (
	// imageDirectories have files in a real container that this one lacks.
	imageDirectories = []string{"/bitnami", "/etc", "/opt", "/usr", "/var"}
	// emulatedDirectories have the programs and the broker's data, which exist here, but not as files.
	emulatedDirectories = []string{"/bin", "/usr/bin", "/opt/kafka/bin", "/opt/bitnami/kafka/bin", "/opt/redpanda/bin",
		"/bitnami/kafka/data", "/var/lib/kafka", "/var/lib/redpanda", "/tmp/kafka-logs", "/tmp/kraft-combined-logs"}
)

func isWithin(name, directory string) bool {
	return directory == "/" || name == directory || strings.HasPrefix(name, directory+"/")
}

// checkComplete rejects the removal of a path if a real container may have more there than this one: in the
// emulated directories, or in the others that are given.
func (p *Process) checkComplete(name string, others []string) error {
	if file, err := p.shell.Files.get(name); err == nil && !file.Mode.IsDir() {
		return nil
	}
	directories := slices.Concat(emulatedDirectories, others)
	for _, variable := range []string{"KAFKA_LOG_DIRS", "KAFKA_LOG_DIR", "KAFKA_CFG_LOG_DIRS"} {
		for directory := range strings.FieldsFuncSeq(p.Getenv(variable), func(r rune) bool { return r == ',' }) {
			directories = append(directories, resolve("/", strings.TrimSpace(directory)))
		}
	}
	if slices.ContainsFunc(directories, func(d string) bool { return isWithin(name, d) || isWithin(d, name) }) {
		return Unsupportedf("%s of %s isn't supported: the image's own files and the broker's data aren't files here",
			p.Args[0], name)
	}
	return nil
}

func mkdir(_ context.Context, p *Process) error {
	given, operands, err := p.options("p", "")
	if err != nil || len(operands) == 0 {
		return p.unsupported()
	}
	return p.eachPath(operands, func(name string) error {
		file, err := p.shell.Files.get(name)
		switch {
		case err != nil:
			return p.shell.Files.Add(map[string]File{name: Directory()})
		case file.Mode.IsDir() && given["p"] != "":
			return nil
		}
		return &fs.PathError{Op: "create", Path: name, Err: syscall.EEXIST}
	})
}

func rm(_ context.Context, p *Process) error {
	given, operands, err := p.options("frR", "")
	if err != nil || len(operands) == 0 && given["f"] == "" {
		return p.unsupported()
	}
	// An empty operand, as from an unset variable, names no file. It would resolve to the working directory.
	var problem error
	if slices.Contains(operands, "") && given["f"] == "" {
		problem = errors.New(`"": no such file or directory`)
	}
	operands = slices.DeleteFunc(operands, func(operand string) bool { return operand == "" })

	incomplete := imageDirectories
	if given["f"] != "" {
		incomplete = nil // the result is the same, whether the image has the file or not
	}
	return cmp.Or(p.eachPath(operands, func(name string) error {
		if err := p.checkComplete(name, incomplete); err != nil {
			return err
		}
		file, err := p.shell.Files.get(name)
		switch {
		case err != nil && given["f"] == "":
			return err
		case file.Mode.IsDir() && given["r"]+given["R"] == "":
			return &fs.PathError{Op: "remove", Path: name, Err: syscall.EISDIR}
		}
		p.shell.Files.remove(name)
		return nil
	}), problem)
}

func mv(_ context.Context, p *Process) error {
	_, operands, err := p.options("f", "")
	if err != nil || len(operands) < 2 || slices.Contains(operands, "") {
		return p.unsupported()
	}
	sources, last := operands[:len(operands)-1], operands[len(operands)-1]
	target, _ := p.shell.Files.get(p.Path(last)) // it may be missing
	intoDirectory := target.Mode.IsDir() || strings.HasSuffix(last, "/")
	if len(sources) > 1 && !intoDirectory {
		return fmt.Errorf("%s isn't a directory", last)
	}

	return p.eachPath(sources, func(name string) error {
		if err := p.checkComplete(name, imageDirectories); err != nil {
			return err
		}
		if intoDirectory {
			return p.shell.Files.move(name, path.Join(p.Path(last), path.Base(name)))
		}
		return p.shell.Files.move(name, p.Path(last))
	})
}
