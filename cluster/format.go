package cluster

import (
	_ "embed"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// The log formats, which version the raft log's entries and the stored records. A format is used
// only once every member can read it; see SetFormat. Never renumber them.
//
// A cluster switches directly to the newest format of its release, so code that writes to the log needs
// to distinguish only these formats.
const (
	// FormatRelease1 is the format of release 0.1, and of any log without a SetFormat.
	FormatRelease1 uint32 = 1
	// FormatRelease2 adds volume records, moves and failover, backups, jobs and rollbacks.
	FormatRelease2 uint32 = 8
	// FormatRelease3 adds the lineage of volumes, key rotation, typed reasons, the state of routed ports, logins,
	// environments, the retirement of evidence, and the tags that restart, retry or run a command.
	FormatRelease3 uint32 = 13
	// FormatRelease4 adds signing.RulesChanges, listings of backup targets and the records of host paths.
	FormatRelease4 uint32 = 14
	// FormatRelease5 adds signing.RulesRelease5, and the earlier releases of a deployment.
	FormatRelease5 uint32 = 15
	// FormatRelease6 adds signing.RulesRelease6, the last writer of each volume and host path, and the backing of volumes.
	FormatRelease6 uint32 = 16
	// FormatRelease7 adds signing.RulesRelease7, rollbacks that only a person can end, and a Hold beside a rollback.
	FormatRelease7 uint32 = 17
	// FormatRelease8 adds signing.RulesRelease8, downgrades, EventBooted, CheckState, CheckChange, Volume.Empty,
	// HostPath.IsFile and CodeMissingURLs.
	FormatRelease8 uint32 = 18
	// FormatNewest is the newest format that this version can read.
	FormatNewest = FormatRelease8
)

// The formats between the releases. Apply must keep using these numbers, because they appear in the texts of
// refusals, which the audit chain hashes.
const (
	formatVolumes      uint32 = 2
	formatMoves        uint32 = 3
	formatRollback     uint32 = 4
	formatJobs         uint32 = 5
	formatBackups      uint32 = 6
	formatCopies       uint32 = 7
	formatLineage      uint32 = 9
	formatRevocation   uint32 = 10
	formatTypedReasons uint32 = 11
	formatServing      uint32 = 12
)

// KindSetFormat is the kind of SetFormat.
const KindSetFormat CommandKind = "format-raised"

// SetFormat raises the log format. A format that is not above the current format changes nothing. A
// node that does not know the format stops applying entries. The command itself belongs to
// formatVolumes.
type SetFormat struct {
	Format uint32
}

// Kind implements Command.
func (*SetFormat) Kind() CommandKind { return KindSetFormat }

func (c *SetFormat) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	m := *metas().get(t.tables, single)
	if c.Format <= m.format() {
		return nil
	}
	if m.format() < FormatRelease3 && c.Format >= FormatRelease3 {
		m.ActionsFrom = t.proposed
	}
	m.Format, m.ModifyIndex = c.Format, t.index
	t.changed = true
	return metas().put(t.tables, m)
}

// needFormat returns an error that wraps ErrConflict if the cluster's log format is older than the
// given format.
func (t *applier) needFormat(want uint32) error {
	if m := metas().get(t.tables, single); m == nil || m.format() < want {
		return fmt.Errorf("%w: it needs format %d of the log, which is not in force", ErrConflict, want)
	}
	return nil
}

// hasLineage reports whether the cluster's log format is formatLineage or newer.
func (t *applier) hasLineage() bool { return t.needFormat(formatLineage) == nil }

// format returns the cluster's current log format.
func (m *Meta) format() uint32 { return max(m.Format, FormatRelease1) }

// Format returns the cluster's current log format, or FormatRelease1 if the cluster is not
// initialized.
func (s *Snapshot) Format() uint32 {
	if m, ok := find(s, metas(), single); ok {
		return m.format()
	}
	return FormatRelease1
}

// fieldTable lists each field and enum value of log.proto, such as "Node.cause", with its first format.
//
//go:embed log_fields.txt
var fieldTable string

var fieldFormats = sync.OnceValue(func() map[string]uint32 {
	formats := map[string]uint32{}
	for line := range strings.Lines(fieldTable) {
		name, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		format, _ := strconv.ParseUint(number, 10, 32) // TestEveryFieldHasAFormat checks the table
		formats[name] = uint32(format)
	}
	return formats
})

func fieldName(d protoreflect.Descriptor) string {
	return string(d.Parent().Name()) + "." + string(d.Name())
}

// FormatOf returns the lowest format in which c can be read.
func FormatOf(c Command) uint32 {
	m := &jacov1.Entry{}
	c.encode(&encoder{}, m)
	return formatOfMessage(m.ProtoReflect())
}

// formatOfMessage returns the highest format of the fields and enum values that are set in or below m.
func formatOfMessage(m protoreflect.Message) uint32 {
	format := FormatRelease1
	visit := func(field protoreflect.FieldDescriptor, v protoreflect.Value) {
		if field.Message() != nil {
			format = max(format, formatOfMessage(v.Message()))
		} else if field.Enum() != nil {
			format = max(format, fieldFormats()[fieldName(field.Enum().Values().ByNumber(v.Enum()))])
		}
	}
	for field, value := range m.Range {
		format = max(format, fieldFormats()[fieldName(field)])
		if !field.IsList() {
			visit(field, value)
			continue
		}
		for i := range value.List().Len() {
			visit(field, value.List().Get(i))
		}
	}
	return format
}

// Permits returns an error that wraps ErrFormat if a member might be unable to read c. Such a
// command must not be proposed. SetFormat is always permitted, because the leader checks it against
// the heartbeats of all members. So is the first InitCluster with environments, which precedes
// SetFormat while the proposer is the only member.
func (s *State) Permits(c Command) error {
	have := s.Read().Format()
	if _, raises := c.(*SetFormat); raises || have >= FormatNewest {
		return nil
	}
	if first, is := c.(*InitCluster); is && len(first.Meta.Environments) > 0 && s.Read().Meta() == nil {
		return nil
	}
	if want := FormatOf(c); want > have {
		return fmt.Errorf("%s: %w: the command needs log format %d, but the cluster uses format %d", c.Kind(), ErrFormat, want, have)
	}
	return nil
}

// Format returns the log format in force.
func (s *State) Format() uint32 { return s.Read().Format() }

// recordPrefix is the size of a snapshot record's header: its kind and length.
const recordPrefix = 1 + 4

// maxSetFormat is an upper bound on the size of an encoded SetFormat entry.
const maxSetFormat = 1024

// RaisesFormat returns the format of an encoded SetFormat entry, or 0 for any other entry.
func RaisesFormat(data []byte) uint32 {
	if len(data) > maxSetFormat {
		return 0
	}
	m := &jacov1.Entry{}
	if proto.Unmarshal(data, m) != nil {
		return 0
	}
	return m.GetSetFormat().GetFormat()
}

// SnapshotFormat returns the log format of a snapshot, given its first bytes. known is false if
// more bytes are needed. Data that is not a snapshot is reported as FormatRelease1, and fails later
// when it is loaded.
func SnapshotFormat(head []byte) (format uint32, known bool) {
	rest := head
	if n := min(len(rest), len(snapshotMagic)); string(rest[:n]) != snapshotMagic[:n] {
		return FormatRelease1, true
	} else if n < len(snapshotMagic) {
		return 0, false
	}
	rest = rest[len(snapshotMagic):]
	for {
		if len(rest) < recordPrefix {
			return 0, false
		}
		kind, size := recordKind(rest[0]), int(binary.BigEndian.Uint32(rest[1:]))
		switch {
		case kind > recordMeta || size > MaxRecord:
			return FormatRelease1, true
		case len(rest) < recordPrefix+size:
			return 0, false
		}
		if kind == recordMeta {
			m := &jacov1.Meta{}
			if proto.Unmarshal(rest[recordPrefix:recordPrefix+size], m) != nil {
				return FormatRelease1, true
			}
			return max(m.GetFormat(), FormatRelease1), true
		}
		rest = rest[recordPrefix+size:]
	}
}
