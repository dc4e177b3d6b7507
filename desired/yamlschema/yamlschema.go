// Package yamlschema describes the structure of a YAML file, and encodes the description as a JSON
// Schema for editors. A description has the file's fields and their types. It omits the other
// rules that the parser enforces, such as references between fields.
package yamlschema

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
)

// Type is a JSON Schema type.
type Type string

// The types of values.
const (
	Array   Type = "array"
	Boolean Type = "boolean"
	Integer Type = "integer"
	Null    Type = "null"
	Number  Type = "number"
	Object  Type = "object"
	String  Type = "string"
)

// Schema describes one value.
type Schema struct {
	Description string   `json:"description,omitempty"`
	Types       []Type   `json:"type,omitempty"`
	Enum        []string `json:"enum,omitempty"`
	Minimum     *int     `json:"minimum,omitempty"`
	Maximum     *int     `json:"maximum,omitempty"`
	Items       *Schema  `json:"items,omitempty"`
	Required    []string `json:"required,omitempty"`
	// Fields holds the only keys that a mapping may have.
	Fields Fields `json:"properties,omitempty"`
	// Values describes the values of a mapping whose keys the user chooses.
	Values *Schema `json:"-"`
}

// Fields maps the keys of a mapping to their values.
type Fields map[string]Schema

// Of returns the schema of a value that has one of the given types.
func Of(types ...Type) Schema { return Schema{Types: types} }

// Words returns the schema of a string that is one of the given words.
func Words[T ~string](words ...T) Schema {
	s := Of(String)
	for _, word := range words {
		s.Enum = append(s.Enum, string(word))
	}
	return s
}

// Range returns the schema of an integer within the given bounds, inclusive.
func Range(least, most int) Schema {
	return Schema{Types: []Type{Integer}, Minimum: &least, Maximum: &most}
}

// List returns the schema of a list.
func List(item Schema) Schema { return Schema{Types: []Type{Array}, Items: &item} }

// Map returns the schema of a mapping whose keys the user chooses.
func Map(value Schema) Schema { return Schema{Types: []Type{Object}, Values: &value} }

// Mapping returns the schema of a mapping that has only the given fields.
func Mapping(fields Fields, required ...string) Schema {
	return Schema{Types: []Type{Object}, Fields: fields, Required: required}
}

// About returns s with the given description.
func (s Schema) About(description string) Schema {
	s.Description = description
	return s
}

// Names returns the sorted names of the fields.
func (s Schema) Names() []string { return slices.Sorted(maps.Keys(s.Fields)) }

// members is a Schema without its MarshalJSON method.
type members Schema

// encoded is the JSON form of a Schema.
type encoded struct {
	Dialect string `json:"$schema,omitempty"`
	Title   string `json:"title,omitempty"`
	members
	Additional json.RawMessage `json:"additionalProperties,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (s Schema) MarshalJSON() ([]byte, error) { return s.encode(encoded{}) }

func (s Schema) encode(e encoded) (_ []byte, err error) {
	e.members = members(s)
	if s.Fields != nil {
		e.Additional = json.RawMessage("false")
	} else if s.Values != nil {
		if e.Additional, err = json.Marshal(s.Values); err != nil {
			return nil, err
		}
	}
	return json.Marshal(e)
}

// Document returns s as a schema file. It uses draft 7, which editors support best.
func (s Schema) Document(title string) ([]byte, error) {
	data, err := s.encode(encoded{Dialect: "http://json-schema.org/draft-07/schema#", Title: title})
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	if err := json.Indent(&out, append(data, '\n'), "", "  "); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}
