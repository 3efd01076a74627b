package protobuf

import (
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/reporter"
)

// checkNoHyphen rejects a package name with a hyphen. Kafka Connect's converter derives the package from a name such as
// Debezium's topic prefix, so its users never see the schema, and need to know which setting helps.
func checkNoHyphen(packageName string) error {
	if !strings.Contains(packageName, "-") {
		return nil
	}
	return fmt.Errorf("the package name %.200q has a hyphen, which Protobuf does not allow; if the schema comes from "+
		"Kafka Connect's converter, set value.converter.scrub.invalid.names=true, or the same for key.converter",
		packageName)
}

// checkPackageAt applies checkNoHyphen to the package statement in which the parser has found a syntax error. It
// returns nil if the error is in another statement.
func checkPackageAt(syntaxErr error, text string) error {
	at, ok := errors.AsType[reporter.ErrorWithPos](syntaxErr)
	if !ok {
		return nil
	}
	offset := min(at.GetPosition().Offset, len(text))
	start := strings.LastIndexAny(text[:offset], ";\n") + 1
	statement, _, _ := strings.Cut(text[start:], ";")
	name, isPackage := strings.CutPrefix(strings.TrimSpace(statement), "package ")
	if name = strings.TrimSpace(name); !isPackage || strings.ContainsAny(name, " \t\n") {
		return nil
	}
	return checkNoHyphen(name)
}
