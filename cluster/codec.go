package cluster

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// Encode encodes e for the raft log. Equal entries produce equal bytes. Invalid UTF-8 is replaced
// in human-readable text, but is an error in keys. A time outside the years 1 to 9999 is also an
// error.
func Encode(e Entry) ([]byte, error) {
	w := &encoder{}
	m := &jacov1.Entry{Time: w.time(e.Time), Actor: w.actor(e.Actor)}
	if e.Command == nil {
		return nil, fmt.Errorf("encode entry: %w: no command", ErrInvalid)
	}
	e.Command.encode(w, m)
	if w.err != nil {
		return nil, fmt.Errorf("encode entry: %w", w.err)
	}
	return marshal(m)
}

// Decode is the inverse of Encode. It returns ErrUnknownCommand for an unknown command, field or
// enum value, which a newer version may have written. It returns ErrInvalid for data that is
// malformed in every version.
func Decode(data []byte) (Entry, error) {
	e, err := DecodeAudited(data)
	if err != nil {
		return Entry{}, err
	}
	switch e.Command.(type) {
	case *objectDigests, *certificateDigests:
		return Entry{}, fmt.Errorf("%w: entry: the audit log's form of a command", ErrInvalid)
	}
	return e, nil
}

// DecodeAudited is like Decode, but also accepts the audit log's form of a command, in which
// digests replace the payloads.
func DecodeAudited(data []byte) (Entry, error) {
	m := &jacov1.Entry{}
	if err := unmarshal(data, m); err != nil {
		return Entry{}, err
	}
	r := &decoder{}
	e := Entry{Time: r.time(m.GetTime()), Actor: r.actor(m.GetActor()), Command: r.command(m)}
	if r.err != nil {
		return Entry{}, fmt.Errorf("entry: %w", r.err)
	}
	return e, nil
}

// objectDigests is the audit log's form of PutObjects.
type objectDigests struct {
	Objects []objectDigest
}

type objectDigest struct {
	ID     [20]byte
	Type   uint8
	Size   uint64
	SHA256 [32]byte
}

// Kind implements Command.
func (*objectDigests) Kind() CommandKind { return KindPutObjects }

func marshal(m proto.Message) ([]byte, error) {
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", m.ProtoReflect().Descriptor().Name(), err)
	}
	return data, nil
}

// unmarshal decodes data into m and rejects unknown fields. It omits the text of protobuf errors,
// because that text differs between builds.
func unmarshal(data []byte, m proto.Message) error {
	name := m.ProtoReflect().Descriptor().Name()
	if err := proto.Unmarshal(data, m); err != nil {
		return fmt.Errorf("%w: malformed %s", ErrInvalid, name)
	}
	if unknown := unknownField(m.ProtoReflect()); unknown != "" {
		return fmt.Errorf("%w: unknown field in %s", ErrUnknownCommand, unknown)
	}
	return nil
}

// unknownField returns the name of the first message that has an unknown field, searching m and its
// nested messages. It returns "" if there is none.
func unknownField(m protoreflect.Message) protoreflect.Name {
	if len(m.GetUnknown()) > 0 {
		return m.Descriptor().Name()
	}
	var found protoreflect.Name
	m.Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if fd.Message() == nil {
			return true
		}
		if !fd.IsList() {
			found = unknownField(v.Message())
			return found == ""
		}
		for i := range v.List().Len() {
			if found = unknownField(v.List().Get(i).Message()); found != "" {
				return false
			}
		}
		return true
	})
	return found
}

// EncodeMeta returns the form in which snapshots and bundles store a Meta.
func EncodeMeta(meta Meta) ([]byte, error) {
	w := &encoder{}
	body, err := marshal(w.meta(meta))
	return body, errors.Join(w.err, err)
}

// MetaFormat returns the log format in an encoded Meta, even if this version cannot decode the rest. It returns 0
// for malformed data.
func MetaFormat(body []byte) uint32 {
	m := &jacov1.Meta{}
	if proto.Unmarshal(body, m) != nil {
		return 0
	}
	return m.GetFormat()
}

// DecodeMeta is the inverse of EncodeMeta.
func DecodeMeta(body []byte) (Meta, error) {
	m, r := &jacov1.Meta{}, &decoder{}
	if err := unmarshal(body, m); err != nil {
		return Meta{}, err
	}
	meta := r.meta(m)
	return meta, r.err
}

// errAuditForm is the result of applying the audit log's form of a command, which Decode rejects.
var errAuditForm = fmt.Errorf("%w: the audit log's form of a command", ErrUnknownCommand)

func (*objectDigests) apply(*applier) error      { return errAuditForm }
func (*certificateDigests) apply(*applier) error { return errAuditForm }
