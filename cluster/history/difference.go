package history

import (
	"context"
	"slices"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Difference describes how a revision differs from the last earlier revision that was neither invalid nor rolled back.
// It contains no values other than image references.
type Difference struct {
	// Compared is false if the files of either revision are unavailable or invalid.
	Compared bool
	Services []ServiceChange
}

// ServiceChange is one kind of difference in one service.
type ServiceChange struct {
	desired.Change
	// OldImage and NewImage are set in a service's first change if its image differs. OldImage is
	// empty for an added service, and NewImage for a removed service.
	OldImage, NewImage string
}

// comparison is the key of a cached Difference.
type comparison struct {
	deployment    string
	before, after signing.Hash
}

// maxDifferences limits the number of cached differences.
const maxDifferences = 2000

// comparer describes the revisions of one page.
type comparer struct {
	index      *Index
	sources    Sources
	deployment string
	compiled   map[signing.Hash]*desired.Deployment
}

// describe returns the details of a revision. The parameter earlier lists the preceding revisions,
// newest first.
func (c *comparer) describe(ctx context.Context, e *entry, earlier []entry) Revision {
	r := Revision{Commit: e.commit, CommitText: c.sources.Evidence.CommitText(e.commit), At: e.at, Outcome: e.outcome}
	if e.outcome.Failure() {
		r.Reason = e.reason
	}
	if e.accepted != nil {
		r.Signers, r.NoReturn = e.accepted.Signers, e.accepted.NoReturn
	}
	if e.outcome == Invalid {
		return r
	}
	before := &entry{}
	if i := slices.IndexFunc(earlier, func(e entry) bool { return e.outcome != Invalid && e.outcome != RolledBack }); i >= 0 {
		before = &earlier[i]
	}
	r.Oldest, r.Difference = before.commit.IsZero(), c.difference(ctx, before, e)
	return r
}

// difference compares two revisions. It caches the result unless the files could not be read.
func (c *comparer) difference(ctx context.Context, before, after *entry) Difference {
	x, key := c.index, comparison{c.deployment, before.commit, after.commit}
	x.mu.Lock()
	result, found := x.differences[key]
	x.mu.Unlock()
	if found {
		return result
	}
	from, err := c.compile(ctx, before)
	if err != nil {
		return result
	}
	to, err := c.compile(ctx, after)
	if err != nil {
		return result
	}
	if from != nil && to != nil {
		result = compare(from, to)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.differences == nil || len(x.differences) >= maxDifferences {
		x.differences = map[comparison]Difference{}
	}
	x.differences[key] = result
	return result
}

// compile returns the desired state of a revision, or nil if it is invalid. The zero entry has no
// services.
func (c *comparer) compile(ctx context.Context, e *entry) (*desired.Deployment, error) {
	switch known, found := c.compiled[e.commit]; {
	case found:
		return known, nil
	case e.commit.IsZero():
		return &desired.Deployment{}, nil
	case e.accepted != nil:
		return e.accepted.Desired, nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	}
	d, err := c.sources.Compile(c.deployment, e.commit)
	if err == nil {
		c.compiled[e.commit] = d
	}
	return d, err
}

func compare(from, to *desired.Deployment) Difference {
	result := Difference{Compared: true}
	seen := map[string]bool{}
	for _, change := range desired.Diff(from, to) {
		s := ServiceChange{Change: change}
		if before, after := imageOf(from, change.Service), imageOf(to, change.Service); before != after && !seen[change.Service] {
			s.OldImage, s.NewImage = before, after
		}
		seen[change.Service] = true
		result.Services = append(result.Services, s)
	}
	return result
}

func imageOf(d *desired.Deployment, service string) string {
	if s := d.Service(service); s != nil {
		return s.Container.Image
	}
	return ""
}
