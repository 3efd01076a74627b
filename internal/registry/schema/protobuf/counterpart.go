package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/kbroker/kbroker/internal/base/text"
)

// maxListedMessages is the maximum number of messages that an error lists.
const maxListedMessages = 100

// Counterpart returns the message indexes of the message that stands for another schema's message: the one with the
// same full name, or else with the same name in another package, or else the only one with the same short name.
func (s *Schema) Counterpart(fullName string) ([]int, error) {
	if local, ok := strings.CutPrefix(fullName, string(s.file.Package())+"."); ok {
		if path := s.pathTo(local); path != nil {
			return path, nil
		}
	}
	// The full name doesn't show where its package ends, so try the shortest package first.
	for rest, ok := fullName, len(fullName) <= maxNameBytes; ok; _, rest, ok = strings.Cut(rest, ".") {
		if path := s.pathTo(rest); path != nil {
			return path, nil
		}
	}

	all, short := messagesIn(s.file.Messages()), protoreflect.FullName(fullName).Name()
	same := slices.DeleteFunc(slices.Clone(all), func(m protoreflect.MessageDescriptor) bool { return m.Name() != short })
	switch len(same) {
	case 0:
		return nil, fmt.Errorf("the schema has no message %.200q, only %s", fullName, listMessages(all))
	case 1:
		return s.Indexes(string(same[0].FullName()))
	}
	return nil, fmt.Errorf("the schema has no message %.200q, and several with that short name: %s", fullName,
		listMessages(same))
}

// messagesIn returns messages, each followed by its nested messages. It omits map entries.
func messagesIn(scope protoreflect.MessageDescriptors) (all []protoreflect.MessageDescriptor) {
	for i := range scope.Len() {
		if m := scope.Get(i); !m.IsMapEntry() {
			all = append(append(all, m), messagesIn(m.Messages())...)
		}
	}
	return all
}

func listMessages(messages []protoreflect.MessageDescriptor) string {
	names := make([]string, len(messages))
	for i, m := range messages {
		names[i] = string(m.FullName())
	}
	return text.Some(names, maxListedMessages)
}
