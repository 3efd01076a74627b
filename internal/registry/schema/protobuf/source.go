package protobuf

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/types/descriptorpb"
)

const (
	// maxTokens bounds the number of tokens in a text. The parser needs about 200 bytes for each.
	maxTokens = 500_000
	// maxSyntaxDepth bounds the depth of the syntax tree. Each nesting level of an option's value takes two levels of the
	// tree.
	maxSyntaxDepth = 3 * maxDepth
	// maxCopiedTokens limits the total size of the options in statements that declare several extension ranges, because
	// each range gets its own copy of the options.
	maxCopiedTokens = 10_000
	// maxRescannedBytes limits the number of reserved names, imports and map entries multiplied by the length of the
	// longest line. The parser rescans the line to find the column of each such item.
	maxRescannedBytes = 1 << 27
)

// source is a parsed .proto text. It consists of a descriptor, with names as they were written and uninterpreted
// options, and of the syntax tree, which has the details that a descriptor does not keep.
type source struct {
	file   *descriptorpb.FileDescriptorProto
	result parser.Result
}

// parseSource parses text. Unless strict is set, it also accepts a text that is syntactically valid but breaks protoc's
// other rules.
func parseSource(text string, strict bool) (*source, error) {
	if countTokens(text) > maxTokens {
		return nil, fmt.Errorf("the .proto text has more than %d tokens", maxTokens)
	}
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(ownPath, strings.NewReader(text), handler)
	if err != nil {
		return nil, cmp.Or(checkEditionOf(text), checkPackageAt(err, text), withPosition(err))
	}
	if err := checkTree(tree, text, strict); err != nil {
		return nil, err
	}
	result, err := parser.ResultFromAST(tree, strict, reporter.NewHandler(reporter.NewReporter(unlessTolerated, nil)))
	if err != nil && !errors.Is(err, reporter.ErrInvalidSource) { // ErrInvalidSource means that all errors were tolerated
		return nil, cmp.Or(checkEditionOf(text), withPosition(err))
	}
	file := result.FileDescriptorProto()
	if err := checkSize(file); err != nil {
		return nil, err
	}
	// Clear the JSON names that the parser has derived, so that only explicit json_name options remain.
	eachField(file, func(f *descriptorpb.FieldDescriptorProto) { f.JsonName = nil })
	return &source{file, result}, nil
}

// unlessTolerated returns nil for the errors that Confluent's registry tolerates, and otherwise err.
func unlessTolerated(err reporter.ErrorWithPos) error {
	text := err.Unwrap().Error()
	if strings.Contains(text, "map_entry option should not be set") || strings.Contains(text, "was already imported") {
		return nil
	}
	return err
}

// countTokens returns an upper bound for the number of tokens and comments in a text.
func countTokens(text string) (count int) {
	inWord := false
	for i := 0; i < len(text); i++ {
		c := text[i]
		isWord := c == '_' || (c >= '0' && c <= '9') || (c|0x20 >= 'a' && c|0x20 <= 'z')
		if c > ' ' && (!isWord || !inWord) {
			count++
		}
		inWord = isWord
		switch rest := text[i:]; {
		case strings.HasPrefix(rest, "//"):
			comment, _, _ := strings.Cut(rest, "\n")
			i += len(comment)
		case strings.HasPrefix(rest, "/*"):
			comment, _, _ := strings.Cut(rest[2:], "*/")
			i += len("/*") + len(comment) + 1
		case c == '"' || c == '\'':
			for i++; i < len(text) && text[i] != c && text[i] != '\n'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		}
	}
	return count
}

// withPosition prefixes a parser error with its line and column.
func withPosition(err error) error {
	var at reporter.ErrorWithPos
	if errors.As(err, &at) {
		return fmt.Errorf("line %d, column %d: %w", at.GetPosition().Line, at.GetPosition().Col,
			wrapLibraryError(at.Unwrap()))
	}
	return wrapLibraryError(err)
}

// checkTree rejects a tree that is too deep for recursion or too costly to convert to a descriptor, and also rejects
// invalid field labels that would not be visible in the descriptor.
func checkTree(tree *ast.FileNode, text string, strict bool) error {
	proto2 := tree.Edition == nil && (tree.Syntax == nil || tree.Syntax.Syntax.AsString() == "proto2")
	copied, longestLine, rescanned := 0, 0, int64(0)
	for line := range strings.Lines(text) {
		longestLine = max(longestLine, len(line))
	}
	var visit func(n, parent ast.Node, depth int) error
	visit = func(n, parent ast.Node, depth int) error {
		if depth > maxSyntaxDepth {
			return fmt.Errorf("line %d: the schema is nested deeper than %d levels", tree.NodeInfo(n).Start().Line, maxDepth)
		}
		if f, ok := n.(*ast.FieldNode); ok {
			_, inOneof := parent.(*ast.OneofNode)
			if problem := labelProblem(f, proto2 && !inOneof, tree.Edition != nil); problem != "" && (strict || f.Tag == nil) {
				return fmt.Errorf("line %d: the field %.200s %s", tree.NodeInfo(n).Start().Line, f.Name.Val, problem)
			}
		}
		if r, ok := n.(*ast.ExtensionRangeNode); ok && r.Options != nil {
			tokens := int(r.Options.End() - r.Options.Start())
			copied += min(len(r.Ranges)-1, maxCopiedTokens) * min(tokens, maxCopiedTokens)
			if copied > maxCopiedTokens {
				return fmt.Errorf("line %d: too many extension ranges share their options; declare fewer ranges or options "+
					"in each extensions statement", tree.NodeInfo(n).Start().Line)
			}
		}
		rescanned += int64(columnLookups(n)) * int64(longestLine)
		if rescanned > maxRescannedBytes {
			return errors.New("the schema has too many reserved names, imports or map entries on very long lines; split these " +
				"lines")
		}
		if composite, ok := n.(ast.CompositeNode); ok {
			for _, child := range composite.Children() {
				if err := visit(child, n, depth+1); err != nil {
					return err
				}
			}
		}
		return nil
	}
	return visit(tree, nil, 0)
}

// columnLookups returns how many times the parser computes a column number for the node. It does so even if the node is
// valid.
func columnLookups(n ast.Node) int {
	switch n := n.(type) {
	case *ast.ReservedNode:
		return len(n.Names) + len(n.Identifiers)
	case *ast.ImportNode:
		return 1
	case *ast.IdentNode:
		if n.Val == "map_entry" {
			return 1
		}
	}
	return 0
}

func labelProblem(f *ast.FieldNode, needsLabel, editions bool) string {
	switch {
	case f.Tag == nil:
		return "needs a number"
	case needsLabel && !f.Label.IsPresent():
		return `needs optional, required or repeated, unless the file begins with syntax = "proto3";`
	case editions && f.Label.IsPresent() && !f.Label.Repeated:
		return "cannot be " + f.Label.Val + " in a file that declares an edition; use the option features.field_presence"
	}
	return ""
}

// isMapShorthand reports whether the parser generated the message for a field that is written as map<K, V>.
func (s *source) isMapShorthand(m *descriptorpb.DescriptorProto) bool {
	_, created := s.result.MessageNode(m).(*ast.SyntheticMapEntryNode)
	return created
}

// putMapEntriesLast moves generated map entries after the other nested messages. Each nested message then has the index
// that it has in the text, which is how Java's serializer identifies it.
func (s *source) putMapEntriesLast() {
	eachMessage(s.file.MessageType, func(m *descriptorpb.DescriptorProto) {
		var written, created []*descriptorpb.DescriptorProto
		for _, nested := range m.NestedType {
			if s.isMapShorthand(nested) {
				created = append(created, nested)
			} else {
				written = append(written, nested)
			}
		}
		m.NestedType = append(written, created...)
	})
}

// reservedIn returns the arguments of each "reserved" statement in a message or enum.
func reservedIn(n ast.Node) (statements []string) {
	composite, ok := n.(ast.CompositeNode)
	if !ok {
		return nil
	}
	for _, child := range composite.Children() {
		reserved, ok := child.(*ast.ReservedNode)
		if !ok {
			continue
		}
		var parts []string
		for _, r := range reserved.Ranges {
			switch part := fmt.Sprint(r.StartValue()); {
			case r.Max != nil:
				parts = append(parts, part+" to max")
			case r.EndVal != nil:
				parts = append(parts, fmt.Sprint(part, " to ", r.EndValue()))
			default:
				parts = append(parts, part)
			}
		}
		for _, name := range reserved.Names {
			parts = append(parts, quote(name.AsString()))
		}
		for _, name := range reserved.Identifiers {
			parts = append(parts, name.Val)
		}
		statements = append(statements, strings.Join(parts, ", "))
	}
	return statements
}

// valueOf returns an option's value as it was written.
func (s *source) valueOf(n ast.ValueNode) value {
	switch n := n.(type) {
	case *ast.MessageLiteralNode:
		v := value{kind: messageValue}
		for _, field := range n.Elements {
			v.items = append(v.items, option{field.Name.Value(), s.valueOf(field.Val)})
		}
		v.items = mergeRepeatedKeys(v.items)
		return v
	case *ast.ArrayLiteralNode:
		v := value{kind: listValue}
		for _, item := range n.Elements {
			v.items = append(v.items, option{value: s.valueOf(item)})
		}
		return v
	case ast.StringValueNode:
		return value{text: quote(n.AsString())}
	case *ast.NegativeIntLiteralNode:
		return value{text: "-" + s.valueOf(n.Uint).text}
	case *ast.SignedFloatLiteralNode:
		return value{text: string(n.Sign.Rune) + s.valueOf(n.Float).text}
	case ast.IdentValueNode:
		return value{text: string(n.AsIdentifier())}
	case *ast.UintLiteralNode:
		return value{text: strconv.FormatUint(n.Val, 10)}
	}
	return value{text: s.result.FileNode().NodeInfo(n).RawText()}
}
