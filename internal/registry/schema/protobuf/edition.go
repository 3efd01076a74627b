package protobuf

import (
	"regexp"
	"strings"

	"google.golang.org/protobuf/types/descriptorpb"
)

// supportedEdition is the only edition that the parser knows.
const supportedEdition = "2023"

// EditionError is the error for a file that has another edition.
type EditionError struct{ Edition string }

func (e *EditionError) Error() string {
	return "edition " + e.Edition + " isn't supported, only proto2, proto3 and edition " + supportedEdition
}

var editionStatement = regexp.MustCompile(`(?m)^\s*edition\s*=\s*["'](\d{4})["']`)

// checkEditionOf returns an EditionError if that explains why a text can't be parsed.
func checkEditionOf(text string) error {
	if found := editionStatement.FindStringSubmatch(text); found != nil && found[1] != supportedEdition {
		return &EditionError{found[1]}
	}
	return nil
}

func checkEdition(file *descriptorpb.FileDescriptorProto) error {
	if file.GetEdition() > descriptorpb.Edition_EDITION_2023 {
		return &EditionError{strings.TrimPrefix(file.GetEdition().String(), "EDITION_")}
	}
	return nil
}

// MessageNames returns the full names of the messages of a file that SplitDescriptorSet has returned. The file need not
// compile.
func MessageNames(text string) []string {
	file, _ := unlinked(text) // a file that can't be read has no messages
	return namesIn(file.GetPackage(), file.GetMessageType())
}

func namesIn(scope string, messages []*descriptorpb.DescriptorProto) (names []string) {
	for _, m := range messages {
		name := strings.TrimPrefix(scope+"."+m.GetName(), ".")
		names = append(append(names, name), namesIn(name, m.GetNestedType())...)
	}
	return names
}
