package pin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// site is one place in a deployment's folder that selects an image: the image of a service in a compose file, or a variable
// in images.env.
type site struct {
	file      string // relative to the folder
	variable  string // "" in a compose file
	reference string // with all variables replaced
	users     []user // environments share the compose files, and services can share a variable
	obstacle  string // why the site cannot be pinned, or ""
}

// user is a service that gets its image from a site.
type user struct {
	draft      fleet.Draft
	service    string
	writesData bool
}

// name identifies the site in the output.
func (s *site) name() string {
	if environment := s.users[0].draft.Environment; environment != "" && strings.HasPrefix(s.file, signing.EnvironmentsDir+"/") {
		return s.users[0].service + "@" + environment
	}
	return s.users[0].service
}

// tagged returns the reference without its digest.
func (s *site) tagged() string {
	tagged, _, _ := strings.Cut(s.reference, "@")
	return tagged
}

// pinned returns the digest in the reference, or "".
func (s *site) pinned() string {
	_, digest, _ := strings.Cut(s.reference, "@")
	return digest
}

// repositoryAndTag splits the reference. The tag is "" only if the reference has a digest and no tag.
func (s *site) repositoryAndTag() (repository, tag string) {
	tagged := s.tagged()
	switch before, after, found := strings.CutLast(tagged, ":"); {
	case found && !strings.Contains(after, "/"):
		return before, after
	case s.pinned() != "":
		return tagged, ""
	}
	return tagged, "latest"
}

// folder holds the files of one folder of deployments/ while they are edited.
type folder struct {
	prefix   string        // its path in the repository
	drafts   []fleet.Draft // one for each environment
	files    composeedit.Files
	compiled []*desired.Deployment // the result of compile for files
}

// openFolder returns the folder that a target names, and the sites of the selected services.
func openFolder(clone *worktree.Tree, target string) (*folder, []site, error) {
	deployment, service, err := cli.SplitTarget(target)
	if err != nil {
		return nil, nil, err
	}
	name, environment := signing.SplitQualifiedName(deployment)
	tree, err := cli.OpenFiles(clone.Files)
	if err != nil {
		return nil, nil, err
	}
	drafts, err := tree.AllDrafts()
	if err != nil {
		return nil, nil, err
	}
	f := &folder{prefix: "deployments/" + name}
	for _, key := range slices.Sorted(maps.Keys(drafts)) {
		if draft := drafts[key]; draft.Folder == name && !draft.OnlyIfRunning {
			f.drafts = append(f.drafts, draft)
		}
	}
	f.files = clone.Folder(f.prefix)
	if f.compiled, err = f.compile(f.files); err != nil {
		return nil, nil, err
	}
	sites, err := f.findSites()
	isSelected := func(u user) bool {
		isEnvironment := environment == "" || u.draft.Environment == "" || u.draft.Environment == environment
		return isEnvironment && (service == "" || u.service == service)
	}
	if sites = slices.DeleteFunc(sites, func(s site) bool { return !slices.ContainsFunc(s.users, isSelected) }); err == nil && len(sites) == 0 {
		err = fmt.Errorf("the clone has no deployment or service %s", target)
	}
	return f, sites, err
}

// compile compiles each environment.
func (f *folder) compile(files composeedit.Files) (all []*desired.Deployment, err error) {
	for _, draft := range f.drafts {
		d, err := fleet.NewDraft(files.FS(), draft.Name, draft.Folder, draft.Environment).Compile()
		if err != nil {
			return nil, err
		}
		all = append(all, d)
	}
	return all, nil
}

// findSites returns the sites of all environments, sorted by service.
func (f *folder) findSites() (sites []site, err error) {
	for i, draft := range f.drafts {
		sources, errSources := desired.ImageSources(f.files.FS(), draft.Name, f.prefix, draft.Environment)
		variables, errVariables := desired.ImageVariables(f.files.FS(), draft.Name, f.prefix, draft.Environment)
		if err := cmp.Or(errSources, errVariables); err != nil {
			return nil, err
		}
		for _, source := range sources {
			spec := f.compiled[i].Service(source.Service)
			if spec == nil { // its profile is not enabled
				continue
			}
			s := site{file: strings.TrimPrefix(source.File, f.prefix+"/"), reference: spec.Container.Image}
			if at := slices.IndexFunc(variables, func(v desired.ImageUpdate) bool { return v.Service == spec.Name }); at >= 0 {
				s.file, s.variable, s.obstacle = imagesFile(draft.Environment), variables[at].Variable, variables[at].Conflict
			}
			if spec.Container.PullPolicy == desired.PullNever {
				s.obstacle = "a local image, with pull_policy: never"
			}
			sites = addUser(sites, s, user{draft, spec.Name, len(verified.DataMounts(f.compiled[i], spec)) > 0})
		}
	}
	slices.SortStableFunc(sites, func(a, b site) int { return strings.Compare(a.name(), b.name()) })
	return sites, nil
}

func imagesFile(environment string) string {
	if environment == "" {
		return desired.ImagesFile
	}
	return desired.EnvironmentPath(environment, desired.ImagesFile)
}

// addUser adds a user to the listed site that equals s, or else to s as a new site.
func addUser(sites []site, s site, u user) []site {
	at := slices.IndexFunc(sites, func(o site) bool {
		return o.file == s.file && o.variable == s.variable && (s.variable != "" || o.users[0].service == u.service)
	})
	if at < 0 {
		at, sites = len(sites), append(sites, s)
	}
	sites[at].users, sites[at].obstacle = append(sites[at].users, u), cmp.Or(sites[at].obstacle, s.obstacle)
	return sites
}

// edited returns the files with a digest at a site.
func (f *folder) edited(s *site, digest string) (_ composeedit.Files, err error) {
	files := maps.Clone(f.files)
	if _, tag := s.repositoryAndTag(); s.variable != "" {
		files[s.file] = []byte(desired.SetImageTags(string(files[s.file]), map[string]string{s.variable: tag + "@" + digest}))
	} else if files[s.file], err = composeedit.SetImage(files[s.file], s.users[0].service, s.reference, s.tagged()+"@"+digest); err != nil {
		return nil, skipped{err}
	}
	return files, nil
}

// checkEditable returns an error if write would skip a site. The check saves a request to the registry.
func (f *folder) checkEditable(s *site) error {
	if s.obstacle != "" {
		return skipped{errors.New(s.obstacle)}
	}
	_, err := f.edited(s, "")
	return err
}

// write sets the digest at a site. It applies the edit only if exactly the site's users get the new image.
func (f *folder) write(s *site, digest string) error {
	files, err := f.edited(s, digest)
	if err != nil {
		return err
	}
	compiled, err := f.compile(files)
	if err != nil {
		return err
	}
	changed := 0
	for i, d := range compiled {
		for _, c := range desired.Diff(f.compiled[i], d) {
			isUser := func(u user) bool { return u.draft.Environment == f.drafts[i].Environment && u.service == c.Service }
			if !slices.ContainsFunc(s.users, isUser) || !c.OnlyImage(f.compiled[i], d) {
				return skipped{fmt.Errorf("the edit would also change service %s", c.Service)}
			}
			changed++
		}
	}
	if changed != len(s.users) {
		return skipped{fmt.Errorf("an edit of %s would have no effect", s.file)}
	}
	f.files, f.compiled = files, compiled
	return nil
}
