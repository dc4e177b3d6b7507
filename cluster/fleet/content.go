package fleet

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// content holds the files of one deployment.
type content struct {
	Name   string // on the cluster
	Folder string // in deployments/
	// Environment is "" for a folder without environments, also on a cluster that has environments.
	Environment string
	// Tree identifies the files; see signing.Unit. It is zero for the result of NewDraft.
	Tree  signing.Hash
	files fs.FS
}

// Path returns the path of the deployment's folder in the repository.
func (c content) Path() string { return "deployments/" + c.Folder }

// String returns the name that users write, such as shop or shop@prod.
func (c content) String() string { return signing.QualifiedName(c.Folder, c.Environment) }

func (c content) compile(options desired.Options) (*desired.Deployment, error) {
	return claimcheck.Compile(c.files, c.Name, signing.Unit{Folder: c.Folder, Environment: c.Environment}, options)
}

// compileAccepted compiles content that this release or an earlier release has accepted. It ignores the readers of
// secrets, so that the result can be compared with a compiled draft.
func (c content) compileAccepted() (*desired.Deployment, error) {
	d, err := c.compile(desired.Options{Ungated: true, IgnoreReaders: true})
	if err == nil {
		return d, nil
	}
	if d, errLegacy := c.compile(desired.Options{Ungated: true, Legacy: true, IgnoreReaders: true}); errLegacy == nil {
		return d, nil
	}
	return nil, err
}

// Privileges returns the sorted privileges that the files may need.
func (c content) Privileges() []string {
	privileges := c.missingPrivileges(nil)
	for _, need := range c.RestoreNeeds() {
		privileges = append(privileges, need.Privilege)
	}
	slices.Sort(privileges)
	return slices.Compact(privileges)
}

// RestoreNeeds returns the restores from a named cluster. They need their privilege only while they are new, and only on a
// cluster with environments. The result omits lines in shared files, which would also replace production's data.
func (c content) RestoreNeeds() []desired.Need {
	d, err := c.compileAccepted()
	if err != nil {
		return nil
	}
	ownFolder := path.Join(c.Path(), desired.EnvironmentPath(c.Environment, "")) + "/"
	return slices.DeleteFunc(d.RestoreNeeds, func(need desired.Need) bool {
		return c.Environment != "" && !strings.HasPrefix(need.File, ownFolder)
	})
}

// Draft is a deployment whose files may be unapproved.
type Draft struct {
	content
	// Granted lists the deployment's privileges under the trust.yaml of its Tree.
	Granted []string
	// OnlyIfRunning is set if the folder has environments, but not the cluster's first. The cluster then keeps running the
	// shared files if it ran them before, and otherwise does not have the deployment.
	OnlyIfRunning bool
}

// NewDraft returns the draft for the files of a folder that is in no Tree yet.
func NewDraft(files fs.FS, name, folder, environment string) Draft {
	return Draft{content: content{Name: name, Folder: folder, Environment: environment, files: files}}
}

// Compile compiles the draft as a node compiles a new revision, but checks no privileges.
func (d Draft) Compile() (*desired.Deployment, error) {
	return d.compile(desired.Options{Ungated: true, Strict: true, IgnoreReaders: true})
}

// CompileWithProxyLabels is like Compile, but keeps the labels of other proxies; see desired.Options.KeepProxyLabels.
func (d Draft) CompileWithProxyLabels() (*desired.Deployment, error) {
	return d.compile(desired.Options{Ungated: true, Strict: true, IgnoreReaders: true, KeepProxyLabels: true})
}

// Config returns the draft's merged compose files; see desired.MergedConfig.
func (d Draft) Config() ([]byte, error) {
	return desired.MergedConfig(d.files, d.Name, d.Path(), d.Environment)
}

// MissingPrivileges returns the sorted privileges that the draft needs and is not granted.
func (d Draft) MissingPrivileges() []string { return d.missingPrivileges(d.Granted) }

// missingPrivileges omits the use of another deployment's data, which that deployment's signers approve.
func (c content) missingPrivileges(granted []string) (missing []string) {
	for _, need := range c.needs() {
		allows := func(privileges ...string) bool {
			one := &desired.Deployment{Name: c.Name, Needs: []desired.Need{need}}
			return one.Gate(desired.Options{Privileges: privileges}) == nil
		}
		if need.From == "" && !allows(granted...) && allows(need.Privilege) {
			missing = append(missing, need.Privilege)
		}
	}
	slices.Sort(missing)
	return slices.Compact(missing)
}

// needs returns the privileges that the files need. For invalid files, it returns those that the compiler has reached.
func (c content) needs() (needs []desired.Need) {
	if d, err := c.compileAccepted(); err == nil {
		return d.Needs
	}
	_, err := c.compile(desired.Options{})
	problems, _ := errors.AsType[desired.Problems](err)
	for _, p := range problems {
		if p.Grantable {
			needs = append(needs, desired.Need{Privilege: p.Privilege})
		}
	}
	return needs
}

// Approved is the newest approved revision of a deployment.
type Approved struct{ content }

// Running is a revision of a deployment that has containers.
type Running struct{ content }

// Compile compiles the revision. It checks no privileges, because a revision keeps running if it loses them.
func (r Running) Compile() (*desired.Deployment, error) { return r.compileAccepted() }

// Standalone is a running revision, compiled for use without JACO.
type Standalone struct {
	// Deployment keeps the labels of other proxies, which changes the spec hashes.
	*desired.Deployment
	// OnCluster has the spec hashes of the cluster's replicas.
	OnCluster *desired.Deployment
}

// Standalone compiles the revision under the current and the earlier rules, as far as they accept it. The spec hash of
// a replica shows which of the results the cluster runs.
func (r Running) Standalone(kept desired.KeptDigests) (results []Standalone, err error) {
	for _, options := range []desired.Options{
		{Legacy: true},
		{},
		{IgnoreReaders: true, HashCiphertexts: true, KeptDigests: kept},
		{IgnoreReaders: true, KeptDigests: kept},
	} {
		var s Standalone
		options.Ungated = true
		if s.OnCluster, err = r.compile(options); err != nil {
			continue
		}
		options.KeepProxyLabels = true
		if s.Deployment, err = r.compile(options); err == nil {
			results = slices.Insert(results, 0, s)
		}
	}
	if len(results) == 0 {
		return nil, err
	}
	return results, nil
}
