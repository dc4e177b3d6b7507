package cluster

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// TestEveryFieldHasAFormat compares the table with log.proto. The table is edited manually.
func TestEveryFieldHasAFormat(t *testing.T) {
	formats := maps.Clone(fieldFormats())
	if lines := strings.Count(fieldTable, "\n"); lines != len(formats) {
		t.Errorf("log_fields.txt has %d lines, but %d names", lines, len(formats))
	}
	check := func(d protoreflect.Descriptor) {
		if format := formats[fieldName(d)]; format == 0 || format > FormatNewest {
			t.Errorf("add %s and its first format to log_fields.txt", fieldName(d))
		}
		delete(formats, fieldName(d))
	}
	file := (&jacov1.Entry{}).ProtoReflect().Descriptor().ParentFile()
	for i := range file.Messages().Len() {
		message := file.Messages().Get(i)
		if message.Messages().Len() > 0 || message.Enums().Len() > 0 {
			t.Errorf("message %s has nested types, which this test does not check", message.Name())
		}
		for j := range message.Fields().Len() {
			check(message.Fields().Get(j))
		}
	}
	for i := range file.Enums().Len() {
		values := file.Enums().Get(i).Values()
		for j := range values.Len() {
			check(values.Get(j))
		}
	}
	if len(formats) > 0 {
		t.Errorf("log.proto lost fields that old logs may contain: %v", slices.Sorted(maps.Keys(formats)))
	}
}

// TestFormatOfEveryField sets each field of each command on its own. FormatOf must return the
// highest format among that field and the fields that contain it, if the encoder writes the field again.
func TestFormatOfEveryField(t *testing.T) {
	commands := (&jacov1.Entry{}).ProtoReflect().Descriptor().Oneofs().ByName("command").Fields()
	for i := range commands.Len() {
		for _, path := range leafPaths([]protoreflect.FieldDescriptor{commands.Get(i)}) {
			name := strings.Join(each(path, protoreflect.FieldDescriptor.TextName), ".")
			accepted := false
			for _, value := range sampleValues(t, path[len(path)-1]) {
				entry, err := DecodeAudited(wire(t, entryWith(path, value)))
				if err != nil {
					continue // the sample does not suit the field
				}
				accepted = true
				data, err := Encode(entry)
				written := &jacov1.Entry{}
				if err != nil || proto.Unmarshal(data, written) != nil {
					t.Fatalf("%s: cannot encode the entry again: %v", name, err)
				}
				want := FormatRelease1
				for _, field := range path {
					want = max(want, fieldFormats()[fieldName(field)])
				}
				if enum := path[len(path)-1].Enum(); enum != nil {
					want = max(want, fieldFormats()[fieldName(enum.Values().ByNumber(value.Enum()))])
				}
				if got := FormatOf(entry.Command); got != want && isSet(written.ProtoReflect(), path) {
					t.Errorf("%s: FormatOf returns %d, but the entry needs format %d", name, got, want)
					break
				}
			}
			if !accepted {
				t.Errorf("%s: the decoder accepts no sample value; add one to sampleValues", name)
			}
		}
	}
}

// isNested reports whether a field holds a message of log.proto.
func isNested(field protoreflect.FieldDescriptor) bool {
	return field.Message() != nil && field.Message().ParentFile() == field.ParentFile()
}

// leafPaths extends path to every field below it that is a scalar or a timestamp.
func leafPaths(path []protoreflect.FieldDescriptor) [][]protoreflect.FieldDescriptor {
	last := path[len(path)-1]
	if !isNested(last) {
		return [][]protoreflect.FieldDescriptor{path}
	}
	var paths [][]protoreflect.FieldDescriptor
	for i := range last.Message().Fields().Len() {
		paths = append(paths, leafPaths(append(slices.Clone(path), last.Message().Fields().Get(i)))...)
	}
	return paths
}

// sampleValues returns non-zero values for a field, including every value of an enum.
func sampleValues(t *testing.T, field protoreflect.FieldDescriptor) []protoreflect.Value {
	var samples []any
	switch field.Kind() {
	case protoreflect.BoolKind:
		samples = []any{true}
	case protoreflect.Int64Kind:
		samples = []any{int64(1)}
	case protoreflect.Uint32Kind:
		samples = []any{uint32(1)}
	case protoreflect.Uint64Kind:
		samples = []any{uint64(1)}
	case protoreflect.StringKind:
		samples = []any{"a", "10.64.0.0/20"}
	case protoreflect.BytesKind:
		for _, size := range []int{16, 20, 32} {
			samples = append(samples, slices.Repeat([]byte{1}, size))
		}
	case protoreflect.EnumKind:
		for i := 1; i < field.Enum().Values().Len(); i++ {
			samples = append(samples, field.Enum().Values().Get(i).Number())
		}
	case protoreflect.MessageKind:
		samples = []any{timestamppb.New(start).ProtoReflect()}
	default:
		t.Fatalf("%s: add samples of kind %s", fieldName(field), field.Kind())
	}
	return each(samples, protoreflect.ValueOf)
}

// entryWith returns an entry in which only the field at path is set.
func entryWith(path []protoreflect.FieldDescriptor, value protoreflect.Value) *jacov1.Entry {
	entry := &jacov1.Entry{}
	m, leaf := entry.ProtoReflect(), path[len(path)-1]
	for _, field := range path[:len(path)-1] {
		if field.IsList() {
			m = m.Mutable(field).List().AppendMutable().Message()
		} else {
			m = m.Mutable(field).Message()
		}
	}
	if leaf.IsList() {
		m.Mutable(leaf).List().Append(value)
	} else {
		m.Set(leaf, value)
	}
	return entry
}

// isSet reports whether the field at path is set in m. It follows the first element of each list.
func isSet(m protoreflect.Message, path []protoreflect.FieldDescriptor) bool {
	switch field := path[0]; {
	case len(path) == 1 || !m.Has(field):
		return m.Has(field)
	case field.IsList():
		return isSet(m.Get(field).List().Get(0).Message(), path[1:])
	default:
		return isSet(m.Get(field).Message(), path[1:])
	}
}
