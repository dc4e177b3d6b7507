// Package stackexport converts the running deployments of a cluster to plain Compose folders.
//
// Each folder has one compose file, generated from the compiled revisions. All content comes from the
// caller's git objects. The cluster's status only selects revisions and locates data.
//
// An external volume alone would not protect the data, because a node may keep an old copy under the same
// name. Each service therefore also mounts an empty marker volume per volume and host path. The script
// leave.sh creates a marker only on the engine that has the live copy, once JACO's containers are gone.
package stackexport

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// Input holds the inputs of Export.
type Input struct {
	Status *status.Status
	// Revisions reads the revisions that Status names.
	Revisions fleet.Cluster
	// Decrypt decrypts a file of a deployment with the user's key.
	Decrypt func(deployment string, file desired.EncryptedFile) (*sops.Plaintext, error)
	// SharedNetworks are the networks of cluster.yaml.
	SharedNetworks []desired.SharedNetwork
	// ID distinguishes the marker volumes from those of other exports. It has only letters and digits.
	ID string
}

// File is one file of an export. It may contain secrets.
type File struct {
	Path string // relative to the export's folder, with slashes
	Data string
	Mode fs.FileMode
}

// Result is an export that is not yet written.
type Result struct {
	// Files is empty if no deployment was exported. It has leave.sh only if LeftOut is empty, because that
	// script stops every deployment.
	Files []File
	// Report lists the folders, the data, the routes and the differences from JACO. It contains no secret.
	Report string
	// LeftOut lists the deployments that could not be exported.
	LeftOut []string
}

// project is the export of one deployment.
type project struct {
	name     string
	base     *revision // supplies the routes, and the services without replicas
	services []*service
	data     []*dataset
	backups  []status.Backup
	files    []File
	owners   []fileOwner
	notes    []string
}

// leftOut is a deployment that could not be exported.
type leftOut struct {
	name string
	err  error
}

var errNeverRan = errors.New("the deployment has never run")

// Export converts each deployment, or leaves it out if its revision, data or secrets are unavailable. It skips previews.
func Export(in Input) *Result {
	var selected, projects []*project
	var failures []leftOut
	var skipped []string // a note for each deployment that needs no export
	result := &Result{}
	for i := range in.Status.Deployments {
		d := &in.Status.Deployments[i]
		if d.Preview != nil {
			if d.Preview.PullRequest != "" {
				skipped = append(skipped, d.Name+" is a preview, and is not exported; close it first, or its volumes stay on the nodes")
			}
			continue
		}
		switch p, err := selectDeployment(&in, d); {
		case errors.Is(err, errNeverRan):
			skipped = append(skipped, d.Name+" has never run, and is not exported")
		case err != nil:
			failures, result.LeftOut = append(failures, leftOut{d.Name, err}), append(result.LeftOut, d.Name)
		default:
			selected = append(selected, p)
		}
	}
	claims := findProxyClaims(selected)
	for _, p := range selected {
		if err := p.writeComposeFile(&in, selected, claims); err != nil {
			failures, result.LeftOut = append(failures, leftOut{p.name, err}), append(result.LeftOut, p.name)
		} else {
			projects, result.Files = append(projects, p), append(result.Files, p.files...)
		}
	}
	result.Report = formatReport(projects, skipped, failures, listUnusedData(in.Status, projects, result.LeftOut), in.Status.Nodes)
	if len(projects) == 0 {
		return result
	}
	result.Files = append(result.Files, File{"README.txt", result.Report, 0o600})
	if len(failures) == 0 {
		result.Files = append(result.Files, File{scriptFile, formatScript(&in, projects), 0o700})
	}
	return result
}

// selectDeployment finds the revisions and the data of a deployment.
func selectDeployment(in *Input, d *status.Deployment) (*project, error) {
	if err := desired.CheckName(d.Name); err != nil {
		return nil, err
	}
	p, err := selectServices(in, d)
	if err != nil {
		return nil, err
	}
	if err := p.checkNoTransfer(in.Status); err != nil {
		return nil, err
	}
	for _, s := range p.services {
		if err := p.locateData(in, d, s); err != nil {
			return nil, fmt.Errorf("service %s: %w", s.Name, err)
		}
	}
	return p, nil
}

// addNote records a difference from JACO for the report.
func (p *project) addNote(note string) {
	if !slices.Contains(p.notes, note) {
		p.notes = append(p.notes, note)
	}
}
