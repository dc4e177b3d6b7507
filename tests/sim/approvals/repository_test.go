package approvals

import (
	"cmp"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

const firstDate = 1_700_000_000

// commit is a commit of the model.
type commit struct {
	number  int
	id      signing.Hash
	parents []*commit
	signer  string
	files   content
	units   map[unit]content // cache for contentOf
	// shown is the diff that the signer saw. For a merge, it is the difference from git's automatic
	// merge.
	shown []edit
	// lands is the head of the pull request whose merge, squash or rebase ends with this commit.
	// The branch was at onto before.
	lands, onto *commit

	ancestors big.Int // by number, including the commit itself
	copied    big.Int // the ancestors, and the commits that were squashed or rebased into them
}

func (c *commit) String() string { return fmt.Sprintf("c%d", c.number) }

// contains reports whether other is the commit or one of its ancestors.
func (c *commit) contains(other *commit) bool { return c.ancestors.Bit(other.number) == 1 }

// carries is like contains, but also follows squashes and rebases.
func (c *commit) carries(other *commit) bool { return c.copied.Bit(other.number) == 1 }

// pathFrom returns the commits after an ancestor, up to the commit itself. It prefers first parents.
func (c *commit) pathFrom(ancestor *commit) []*commit {
	var path []*commit
	for ; c != ancestor; c = c.parents[slices.IndexFunc(c.parents, func(p *commit) bool { return p.contains(ancestor) })] {
		path = append(path, c)
	}
	slices.Reverse(path)
	return path
}

func (c *commit) signed() bool { return c.signer != unsigned && c.signer != stranger }

func (c *commit) contentOf(u unit) content {
	if c.units[u] == nil {
		c.units[u] = u.contentOf(c.files)
	}
	return c.units[u]
}

// sameAs reports whether a unit has the same content in both commits.
func (c *commit) sameAs(other *commit, u unit) bool {
	return maps.Equal(c.contentOf(u), other.contentOf(u))
}

// tag is an approval tag.
type tag struct {
	id     signing.Hash
	name   string
	signer string
	target *commit
	base   *commit // from the Base trailer, or nil
}

// names reports whether the tag is for a unit. A unit without environments can also be named with
// the cluster's first environment.
func (t *tag) names(u unit) bool {
	scope := strings.Split(t.name, "/")[1]
	return scope == u.scope() || !u.overlay && scope == u.name+"@"+u.environment
}

// repository holds the commits and tags of a history, as the model and as git objects.
type repository struct {
	rules   signing.Rules
	policy  policy
	trust   string
	anchor  content // the files of the first commit
	objects objects
	commits []*commit
	tags    []*tag // the pushed tags
	log     []string
}

// newRepository creates the anchor commit. The model treats the anchor as empty, because the signer
// of the next commit approves the anchor's files.
func newRepository(rules signing.Rules, p policy, files content) *repository {
	r := &repository{rules: rules, policy: p, trust: p.trustFile(), anchor: files, objects: objects{}}
	r.logf("%scluster environments: %v, rules: %d, forge may only merge: %t", p.settings(), p.environments, rules, p.mergesOnly)
	r.commit(fmt.Sprint("anchor with ", diff(nil, files)), "alice", files).files = content{}
	return r
}

func (r *repository) logf(format string, args ...any) {
	r.log = append(r.log, fmt.Sprintf(format, args...))
}

func (r *repository) commit(action, signer string, files content, parents ...*commit) *commit {
	c := &commit{number: len(r.commits), parents: parents, signer: signer, files: files, units: map[unit]content{}}
	c.ancestors.SetBit(&c.ancestors, c.number, 1)
	c.copied.Set(&c.ancestors)
	var ids []signing.Hash
	for _, parent := range parents {
		ids = append(ids, parent.id)
		c.ancestors.Or(&c.ancestors, &parent.ancestors)
		c.copied.Or(&c.copied, &parent.copied)
	}
	switch len(parents) {
	case 0:
	case 1:
		c.shown = diff(parents[0].files, files)
	default:
		c.shown = diff(r.merge(parents[0], parents[1]), files)
	}
	texts := files.render()
	texts["trust.yaml"] = r.trust
	c.id = r.objects.putCommit(r.objects.putTree(texts), ids, signer, c.String(), firstDate+int64(c.number))
	r.commits = append(r.commits, c)
	r.logf("%s %v %s by %s: %v", c, parents, action, cmp.Or(signer, "(unsigned)"), c.shown)
	return c
}

// find returns the commit with an id, or nil.
func (r *repository) find(id string) *commit {
	for _, c := range r.commits {
		if c.id.String() == id {
			return c
		}
	}
	return nil
}

func (r *repository) signTag(name, signer string, target, base *commit) *tag {
	message := "Approve"
	if base != nil {
		message += "\n\nBase: " + base.id.String()
	}
	return r.signMessage(name, signer, message, target, base)
}

func (r *repository) signMessage(name, signer, message string, target, base *commit) *tag {
	id := r.objects.putTag(target.id, name, signer, message, firstDate+int64(len(r.commits)))
	return &tag{id: id, name: name, signer: signer, target: target, base: base}
}

func (r *repository) pushTag(t *tag) {
	r.tags = append(r.tags, t)
	if t.base == nil {
		r.logf("tag %s by %s on %s", t.name, t.signer, t.target)
	} else {
		r.logf("tag %s by %s on %s with Base %s", t.name, t.signer, t.target, t.base)
	}
}

// mergeBases returns the best common ancestors of two commits, newest first.
func (r *repository) mergeBases(a, b *commit) []*commit {
	var bases []*commit
	for _, c := range slices.Backward(r.commits) {
		if a.contains(c) && b.contains(c) && !slices.ContainsFunc(bases, func(base *commit) bool { return base.contains(c) }) {
			bases = append(bases, c)
		}
	}
	return bases
}

// baseFiles returns the files against which git merges two commits. Like git, it merges several
// merge bases first.
func (r *repository) baseFiles(a, b *commit) content {
	bases := r.mergeBases(a, b)
	files := bases[0].files
	for _, base := range bases[1:] {
		files = files.apply(diff(r.baseFiles(bases[0], base), base.files)...)
	}
	return files
}

// merge returns the automatic merge of two commits, which has the edits of both sides.
func (r *repository) merge(ours, theirs *commit) content {
	return ours.files.apply(diff(r.baseFiles(ours, theirs), theirs.files)...)
}

// between returns the commits of git's range from..to, oldest first.
func (r *repository) between(from, to *commit) []*commit {
	return slices.DeleteFunc(slices.Clone(r.commits), func(c *commit) bool { return !to.contains(c) || from.contains(c) })
}
