package agentstore

import (
	"cmp"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"

	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// pulledImagesFile is the file in the data directory that lists the images that jacod pulled.
const pulledImagesFile = "images.json"

// PulledImages reads and writes pulledImagesFile.
type PulledImages struct{ DataDir string }

var _ images.PulledImages = PulledImages{}

// pulledImagesList is the content of pulledImagesFile.
type pulledImagesList struct {
	Images []images.PulledImage `json:"images"`
}

// Load implements images.PulledImages.
func (p PulledImages) Load() ([]images.PulledImage, error) {
	list, err := datadir.LoadNote[pulledImagesList](p.DataDir, pulledImagesFile)
	return list.Images, err
}

// Save implements images.PulledImages. It overwrites a corrupt file, but not a file written by a
// newer jacod.
func (p PulledImages) Save(images []images.PulledImage) error {
	if _, err := p.Load(); errors.Is(err, datadir.ErrNewerFile) {
		return err
	}
	return datadir.SaveNote(p.DataDir, pulledImagesFile, pulledImagesList{images})
}

// specImagesDirectory is the folder of the data directory that lists the images for rollbacks. It has
// one file for each deployment.
const specImagesDirectory = "spec-images"

// SpecImages reads and writes specImagesDirectory.
type SpecImages struct{ DataDir string }

var _ images.SpecImages = SpecImages{}

// specImagesList is the content of a file in specImagesDirectory.
type specImagesList struct {
	Images []images.SpecImage `json:"images"`
}

// Load implements images.SpecImages.
func (s SpecImages) Load() (images []images.SpecImage, err error) {
	folder := filepath.Join(s.DataDir, specImagesDirectory)
	entries, err := os.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == ".json" {
			list, loadErr := datadir.LoadNote[specImagesList](folder, entry.Name())
			images, err = append(images, list.Images...), cmp.Or(err, loadErr)
		}
	}
	return images, err
}

// Save implements images.SpecImages. It overwrites a corrupt file, but not a file written by a newer
// jacod.
func (s SpecImages) Save(deployment string, images []images.SpecImage) error {
	folder, name := filepath.Join(s.DataDir, specImagesDirectory), url.PathEscape(deployment)+".json"
	if !datadir.HasCurrentVersion(folder, name) {
		if _, err := datadir.LoadNote[specImagesList](folder, name); errors.Is(err, datadir.ErrNewerFile) {
			return err
		}
	}
	if len(images) == 0 {
		return os.RemoveAll(filepath.Join(folder, name))
	}
	err := os.Mkdir(folder, 0o700)
	if err == nil {
		err = atomicfile.Disk{}.SyncDirectory(s.DataDir)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return datadir.SaveNote(folder, name, specImagesList{images})
}
