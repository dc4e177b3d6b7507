package node

import (
	"errors"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// pulledImagesFile is the file in the data directory that lists the images that jacod pulled.
const pulledImagesFile = "images.json"

// pulledImages reads and writes pulledImagesFile.
type pulledImages struct{ directory string }

var _ agent.PulledImages = pulledImages{}

// pulledImagesList is the content of pulledImagesFile.
type pulledImagesList struct {
	Images []agent.PulledImage `json:"images"`
}

// Load implements agent.PulledImages.
func (p pulledImages) Load() ([]agent.PulledImage, error) {
	list, err := datadir.LoadNote[pulledImagesList](p.directory, pulledImagesFile)
	return list.Images, err
}

// Save implements agent.PulledImages. It overwrites a corrupt file, but not a file written by a
// newer jacod.
func (p pulledImages) Save(images []agent.PulledImage) error {
	if _, err := p.Load(); errors.Is(err, datadir.ErrNewerFile) {
		return err
	}
	return datadir.SaveNote(p.directory, pulledImagesFile, pulledImagesList{images})
}
