package protobuf

import (
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/types/descriptorpb"
)

// writtenValues holds the values of the options that no imported file defines, exactly as they appear in the .proto
// text.
type writtenValues map[*descriptorpb.UninterpretedOption]value

func (s *source) writtenValues() writtenValues {
	values := writtenValues{}
	eachOptions(s.file, func(_ string, options optionsMessage) {
		for _, o := range options.GetUninterpretedOption() {
			values[o] = s.valueOf(s.result.OptionNode(o).GetValue())
		}
	})
	return values
}

// asList returns the items of a list, or else the value as the only item.
func (v value) asList() []option {
	if v.kind == listValue {
		return v.items
	}
	return []option{{value: v}}
}

// mergeRepeatedKeys merges the values of each repeated key into one list, at the position of the key's first
// occurrence.
func mergeRepeatedKeys(fields []option) (joined []option) {
	at := make(map[string]int, len(fields))
	for _, f := range fields {
		i, repeated := at[f.name]
		if !repeated {
			at[f.name], joined = len(joined), append(joined, f)
			continue
		}
		joined[i].value = value{kind: listValue, items: append(joined[i].value.asList(), f.value.asList()...)}
	}
	return joined
}

// expanded returns an option such as (a).b.c = 1 in the form (a) = {b: {c: 1}}.
func expanded(o *descriptorpb.UninterpretedOption, v value) option {
	for _, part := range slices.Backward(o.Name[1:]) {
		key := part.GetNamePart()
		if part.GetIsExtension() {
			key = "[" + strings.TrimPrefix(key, ".") + "]"
		}
		v = value{kind: messageValue, items: []option{{key, v}}}
	}
	return option{optionName(&descriptorpb.UninterpretedOption{Name: o.Name[:1]}), v}
}

// merged joins message values that set parts of the same option. Nested messages are merged, too.
func merged(parts []value) value {
	var names []string
	byName := map[string][]value{}
	for _, part := range parts {
		for _, f := range part.items {
			if byName[f.name] == nil {
				names = append(names, f.name)
			}
			byName[f.name] = append(byName[f.name], f.value)
		}
	}
	whole := value{kind: messageValue}
	for _, name := range names {
		values, joined := byName[name], value{kind: listValue}
		switch {
		case len(values) == 1:
			joined = values[0]
		case !slices.ContainsFunc(values, func(v value) bool { return v.kind != messageValue }):
			joined = merged(values)
		default:
			for _, v := range values {
				joined.items = append(joined.items, v.asList()...)
			}
		}
		whole.items = append(whole.items, option{name, joined})
	}
	return whole
}

// normalizedOptions returns all options of a declaration with their values normalized: the interpreted options, and
// those that no imported file defines.
func (w writtenValues) normalizedOptions(all []option, undefined []*descriptorpb.UninterpretedOption) []option {
	var names []string
	parts := map[string][]value{}
	for _, o := range undefined {
		if len(o.Name) == 1 || len(o.Name) > maxDepth/2 {
			all = append(all, option{optionName(o), w[o]})
			continue
		}
		e := expanded(o, w[o])
		if parts[e.name] == nil {
			names = append(names, e.name)
		}
		parts[e.name] = append(parts[e.name], e.value)
	}
	for i, o := range all {
		if parts[o.name] != nil && o.value.kind == messageValue {
			all[i].value = merged(append([]value{o.value}, parts[o.name]...))
			delete(parts, o.name)
		}
	}
	for _, name := range names {
		if parts[name] != nil {
			all = append(all, option{name, merged(parts[name])})
		}
	}
	for i := range all {
		all[i].value = all[i].value.normalized()
	}
	return all
}

// normalized returns v with its keys sorted, each single-item list replaced by its item, and each number in its
// shortest form.
func (v value) normalized() value {
	if v.kind == listValue && len(v.items) == 1 {
		return v.items[0].value.normalized()
	}
	if digits := strings.TrimPrefix(v.text, "-"); strings.ContainsAny(digits, ".eE") && digits[0] <= '9' {
		if f, err := strconv.ParseFloat(v.text, 64); err == nil {
			v.text = floatLiteral(f, 64)
		}
	}
	v.items = slices.Clone(v.items)
	for i := range v.items {
		v.items[i].value = v.items[i].value.normalized()
	}
	if v.kind == messageValue {
		slices.SortStableFunc(v.items, func(a, b option) int { return strings.Compare(a.name, b.name) })
	}
	return v
}
