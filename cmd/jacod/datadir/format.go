package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
)

// FormatFile records the highest log format that the data directory may contain. The file is
// written before any data in that format, and read before any other file. An older jacod therefore
// never acts on data that it only partly understands. A directory without the file is in
// cluster.FormatRelease1.
const FormatFile = "format.json"

// Format is the content of FormatFile.
type Format struct {
	Format uint32 `json:"format"`
	Jacod  string `json:"jacod"` // jacod version that first wrote this format
}

// LoadFormat reads the data directory's format.
func LoadFormat(dataDir, version string) (Format, error) {
	f := Format{Format: cluster.FormatRelease1}
	path := filepath.Join(dataDir, FormatFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err != nil {
		return f, fmt.Errorf("read the data directory's format: %w", err)
	}
	if err := json.Unmarshal(data, &f); err != nil || f.Format < cluster.FormatRelease1 {
		return f, fmt.Errorf("%s is damaged: remove the file, unless a jacod newer than %s has run on this node; containers keep running", path, version)
	}
	return f, nil
}

// CheckFormat returns an error if this jacod cannot read the data directory's format.
func CheckFormat(dataDir, version string) error {
	f, err := LoadFormat(dataDir, version)
	if err != nil || f.Format <= cluster.FormatNewest {
		return err
	}
	return fmt.Errorf("the data directory %s was written by jacod %s, and this jacod (%s) cannot read it: install jacod %s or newer; containers keep running",
		dataDir, f.Jacod, version, f.Jacod)
}

// SaveFormat writes FormatFile atomically.
func SaveFormat(dataDir string, f Format) error {
	data, err := json.Marshal(f)
	if err != nil {
		return fmt.Errorf("encode the data directory's format: %w", err)
	}
	if err := atomicfile.Write(filepath.Join(dataDir, FormatFile), append(data, '\n')); err != nil {
		return fmt.Errorf("write the data directory's format: %w", err)
	}
	return nil
}

// fileVersion is the value of the "version" field in the data directory's JSON files. A file
// without the field is version 1. Adding a field does not change the version. Files with a newer
// version are rejected.
const fileVersion = 1

// WithVersion inserts the version field into an encoded JSON object.
func WithVersion(object []byte) []byte {
	return append(fmt.Appendf(nil, `{"version":%d,`, fileVersion), object[1:]...)
}

// CheckVersion returns an error that wraps ErrNewerFile if an encoded object has a newer version
// than this build reads.
func CheckVersion(object []byte) error {
	var file struct {
		Version int `json:"version"`
	}
	if err := json.Unmarshal(object, &file); err != nil {
		return err
	}
	if file.Version > fileVersion {
		return fmt.Errorf("%w (file version %d, supported version %d)", ErrNewerFile, file.Version, fileVersion)
	}
	return nil
}

// ErrNewerFile is returned for a file that this build cannot read.
var ErrNewerFile = errors.New("the file was written by a newer jacod: install that version or a later one")
