package cluster

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Limits on the content of one unit, and on the trust files; see docs/deploy/fleet-repository.md. Package desired
// applies the same limits, and refuses to compile a deployment that exceeds them. See also
// limitsAllContent.
const (
	MaxContentBytes = desired.MaxTotalBytes
	MaxContentFiles = desired.MaxFiles
	maxContentDepth = desired.MaxFolders
)

// maxReusableBytes limits the encoded file lists that a Content keeps in memory.
const maxReusableBytes = 64 << 20

// ErrContentTooLarge is returned if the trust files exceed a limit or, under the earliest
// rules, if all deployable files together do. Every node reaches the same result.
var ErrContentTooLarge = errors.New("too large")

// Content is the digest of a position, with the intermediate results that let ReadContent skip the
// unchanged units of a later position. It is immutable.
type Content struct {
	// Digest is the result of ContentDigest.
	Digest [32]byte
	units  map[string]*unitContent
}

// unitContent is the result of reading the files of one unit.
type unitContent struct {
	tree         signing.Hash
	fields       []byte // the unit's part of the digest's input
	files, bytes int
	objects      []signing.Hash // the git objects that were read
}

// ContentDigest returns the SHA-256 of all content that is accepted at a verified commit (p): the
// trust policy, and the approved files of every unit (a deployment or cluster.yaml). Claims include
// this digest so that no content is protected only by git's SHA-1. Any error other than
// ErrContentTooLarge or a malformed object means that a git object is missing.
//
// The digest covers these fields, each prefixed with its length as 8 bytes big-endian:
//   - a domain separator and the commit id;
//   - trust.yaml and every file in keys/, of the policy in force;
//   - the name, revision and files of every unit, sorted by name.
//
// If the cluster has environments, the domain separator lists them, and each unit's revision is
// followed by its folder and environment.
//
// A file is encoded as its path, its mode (4 bytes) and the SHA-256 of its content. Files are in
// git's tree order. A single unit that exceeds the limits can never run. Its files are replaced by
// the string "too-large" and its tree id, and do not count toward the overall limits.
func ContentDigest(src signing.Source, p signing.Position) ([32]byte, error) {
	content, err := ReadContent(src, p, RulesOf(FormatNewest), nil)
	if err != nil {
		return [32]byte{}, err
	}
	return content.Digest, nil
}

// ReadContent computes the ContentDigest of a position, and applies the limits of the given rules.
// The rules do not affect the digest's value. Units that have the same tree in previous, which may
// be nil, are not read again.
func ReadContent(src signing.Source, p signing.Position, rules signing.Rules, previous *Content) (*Content, error) {
	sum := sha256.New()
	w := &contentWriter{src: src, out: sum}
	if err := w.prefix(p); err != nil {
		return nil, fmt.Errorf("digest of content: %w", err)
	}
	content, kept := &Content{units: make(map[string]*unitContent, len(p.Units))}, 0
	for _, name := range slices.Sorted(maps.Keys(p.Units)) {
		unit := p.Units[name]
		w.field([]byte(name))
		w.field(unit.Revision[:])
		if len(p.Environments) > 0 {
			w.field([]byte(signing.QualifiedName(unit.Folder, unit.Environment)))
		}
		if unit.Tree.IsZero() {
			continue
		}
		read, err := previous.unit(src, name, unit.Tree)
		if err == nil && limitsAllContent(rules) {
			err = w.count(name, read.files, read.bytes)
		}
		if err != nil {
			return nil, fmt.Errorf("digest of content: %w", err)
		}
		_, _ = sum.Write(read.fields)
		if kept += len(read.fields); kept <= maxReusableBytes {
			content.units[name] = read
		}
	}
	sum.Sum(content.Digest[:0])
	return content, nil
}

// ContentCheck checks that the state has the git objects of a Content. It remembers the last content
// that passed, because objects stay in the state until they are retired or a raft snapshot is loaded.
// The zero value is ready, and it is safe for concurrent use.
type ContentCheck struct {
	mu      sync.Mutex // guards the fields below
	passed  *Content
	index   uint64  // of the snapshot in which the content passed
	retired Version // of the evidence segments in that snapshot
}

// Stored reports whether the state has all git objects of the units that ReadContent can reuse
// from c.
func (k *ContentCheck) Stored(c *Content, s *Snapshot) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	retired := segments(EvidenceSegment).version(s.tables, allRecords())
	var known map[string]*unitContent
	if retired == k.retired && s.Index() >= k.index {
		known = k.passed.units
	}
	for name, unit := range c.units {
		if known[name] != unit && slices.ContainsFunc(unit.objects, func(id signing.Hash) bool { return !s.HasObject(id) }) {
			return false
		}
	}
	k.passed, k.index, k.retired = c, s.Index(), retired
	return true
}

// unit returns the files of one deployment, or cluster.yaml. It reads them unless c has them. If
// the files exceed the limits, they are encoded as the "too-large" marker and the tree id.
func (c *Content) unit(src signing.Source, name string, tree signing.Hash) (*unitContent, error) {
	if c != nil {
		if known := c.units[name]; known != nil && known.tree == tree {
			return known, nil
		}
	}
	entry := signing.TreeEntry{Mode: modeTree, Name: name, ID: tree}
	if name == signing.ClusterUnit {
		entry.Mode = modeFile
	}
	var fields bytes.Buffer
	recorder := signing.NewRecorder(src)
	w := &contentWriter{src: recorder, out: &fields}
	switch err := w.entry(entry, name, 0); {
	case errors.Is(err, ErrContentTooLarge):
		fields, w.files, w.bytes = bytes.Buffer{}, 0, 0
		w.field([]byte("too-large"))
		w.field(tree[:])
	case err != nil:
		return nil, err
	}
	return &unitContent{tree: tree, fields: fields.Bytes(), files: w.files, bytes: w.bytes, objects: recorder.IDs()}, nil
}

// The git modes of a directory and of a regular file.
const (
	modeTree = 0o40000
	modeFile = 0o100644
)

type contentWriter struct {
	src   signing.Source
	out   io.Writer // a hash or a buffer, so writes cannot fail
	files int
	bytes int
}

// prefix writes the fields before the units: the domain separator, the commit id, and trust.yaml and
// the files in keys/ that are in force.
func (w *contentWriter) prefix(p signing.Position) error {
	w.field([]byte(strings.Join(append([]string{"jaco-content-v1"}, p.Environments...), " ")))
	w.field(p.Commit[:])
	commit, err := signing.ReadCommit(w.src, p.PolicyCommit())
	if err != nil {
		return err
	}
	root, err := signing.ReadTree(w.src, commit.Tree)
	if err != nil {
		return err
	}
	for _, entry := range root {
		if entry.Name == "trust.yaml" || entry.Name == "keys" {
			if err := w.entry(entry, entry.Name, 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// count adds files to the running totals, and returns an error if a limit is exceeded.
func (w *contentWriter) count(path string, files, size int) error {
	w.files += files
	w.bytes += size
	if w.files > MaxContentFiles || w.bytes > MaxContentBytes {
		return fmt.Errorf("%s: %w: a revision may deploy at most %d files and %d MiB", path, ErrContentTooLarge, MaxContentFiles, MaxContentBytes>>20)
	}
	return nil
}

func (w *contentWriter) field(data []byte) {
	var length [8]byte
	binary.BigEndian.PutUint64(length[:], uint64(len(data)))
	_, _ = w.out.Write(length[:])
	_, _ = w.out.Write(data)
}

// entry writes one file, or all files below a directory.
func (w *contentWriter) entry(entry signing.TreeEntry, path string, depth int) error {
	if depth > maxContentDepth {
		return fmt.Errorf("%s: %w: more than %d folders deep", path, ErrContentTooLarge, maxContentDepth)
	}
	if entry.Mode == modeTree {
		entries, err := signing.ReadTree(w.src, entry.ID)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		for _, e := range entries {
			if err := w.entry(e, path+"/"+e.Name, depth+1); err != nil {
				return err
			}
		}
		return nil
	}
	if entry.Mode == signing.ModeSubmodule { // the submodule's commit is not available; a deployment with a submodule does not compile
		w.file(path, entry.Mode, entry.ID[:])
		return nil
	}
	data, err := signing.ReadObject(w.src, entry.ID, signing.BlobObject)
	if errors.Is(err, signing.ErrOversized) {
		return fmt.Errorf("%s: %w: %w", path, ErrContentTooLarge, err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := w.count(path, 1, len(data)); err != nil {
		return err
	}
	sum := sha256.Sum256(data)
	w.file(path, entry.Mode, sum[:])
	return nil
}

func (w *contentWriter) file(path string, mode uint32, sum []byte) {
	w.field([]byte(path))
	w.field(binary.BigEndian.AppendUint32(nil, mode))
	w.field(sum)
}

// UnitDigester computes the ContentDigest of positions that share a commit and have one unit each.
// It reads and hashes the commit's trust files only once.
type UnitDigester struct {
	src    signing.Source
	prefix hash.Cloner // has hashed all fields before the units
}

// NewUnitDigester returns a UnitDigester for positions at the given commit, without environments.
func NewUnitDigester(src signing.Source, commit signing.Hash) (*UnitDigester, error) {
	prefix, ok := sha256.New().(hash.Cloner)
	if !ok {
		return nil, fmt.Errorf("digest of content: clone SHA-256: %w", errors.ErrUnsupported)
	}
	w := &contentWriter{src: src, out: prefix}
	if err := w.prefix(signing.Position{Commit: commit}); err != nil {
		return nil, fmt.Errorf("digest of content: %w", err)
	}
	return &UnitDigester{src: src, prefix: prefix}, nil
}

// Digest returns the ContentDigest of the position whose only unit has the given name, revision and
// tree.
func (d *UnitDigester) Digest(name string, revision, tree signing.Hash) ([32]byte, error) {
	sum, err := d.prefix.Clone()
	if err != nil {
		return [32]byte{}, fmt.Errorf("digest of content: %w", err)
	}
	w := &contentWriter{out: sum}
	w.field([]byte(name))
	w.field(revision[:])
	if !tree.IsZero() {
		unit, err := (*Content)(nil).unit(d.src, name, tree)
		if err != nil {
			return [32]byte{}, fmt.Errorf("digest of content: %w", err)
		}
		_, _ = sum.Write(unit.fields)
	}
	return [32]byte(sum.Sum(nil)), nil
}
