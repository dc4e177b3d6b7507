package secret

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// expand returns one file for each preview environment if the path has secretfile.AllPreviews, and otherwise only f.
func (f *file) expand() (files []*file, err error) {
	if f.environmentFolder() != secretfile.AllPreviews {
		return []*file{f}, nil
	}
	folder, name, _ := strings.Cut(f.path, "/"+signing.EnvironmentsDir+"/"+secretfile.AllPreviews+"/")
	dir := filepath.Join(f.root, folder)
	entries, _ := os.ReadDir(filepath.Join(dir, signing.EnvironmentsDir)) // a missing folder has no previews
	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		isPreview, err := desired.IsPreviewEnvironment(os.DirFS(dir), folder, entry.Name())
		if err != nil {
			return nil, err
		}
		if !isPreview {
			continue
		}
		preview := *f
		preview.path = path.Join(folder, desired.EnvironmentPath(entry.Name(), name))
		if preview.data, err = preview.read(); err != nil {
			return nil, err
		}
		files = append(files, &preview)
	}
	if len(files) == 0 {
		return nil, cli.WithHint(fmt.Errorf("%s has no preview environment", folder), "To add previews, see `jaco bootstrap environment add --help`.")
	}
	return files, nil
}

// checkSameApprovers returns an error if a signer controls only some of the environments that would share a value. Such a
// signer could have added a preview in order to get the value.
func checkSameApprovers(updates []*update) error {
	trust := updates[0].readers.cluster.Trust
	for _, s := range trust.Signers {
		controls := func(u *update) bool {
			at := u.readers.at
			overlay := path.Join("deployments", at.Folder, desired.EnvironmentPath(at.Environment, desired.OverlayFile))
			rules := trust.In(at.Environment)
			return rules.MayApprove(at.Path, s.Name) || rules.MayApprove(overlay, s.Name)
		}
		own := slices.IndexFunc(updates, controls)
		other := slices.IndexFunc(updates, func(u *update) bool { return !controls(u) })
		if own >= 0 && other >= 0 {
			return cli.WithHint(fmt.Errorf("%s may approve %s but not %s, so they cannot share a value",
				s.Name, updates[own].readers.deployments[0].name, updates[other].readers.deployments[0].name),
				"Check that both are meant to be previews. Then name each environment's file, or add --generate.")
		}
	}
	return nil
}
