package pin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// chooser selects digests. By default it keeps the image that runs, so that pinning never updates a database.
type chooser struct {
	registry Registry
	newest   bool
	status   *status.Status // nil if newest is set
}

// choice is the digest for a site.
type choice struct {
	digest   string
	source   string // for display
	replaces string // the digest that the site had, or ""
}

// newestAdvice is appended to errors about an image that the cluster cannot identify.
const newestAdvice = "to pin the image that the tag points to now, add --newest"

func (c *chooser) choose(ctx context.Context, s *site) (choice, error) {
	if c.newest {
		return c.fromRegistry(ctx, s)
	}
	if s.pinned() != "" {
		if c.hasNewTag(s) {
			return c.fromRegistry(ctx, s)
		}
		return choice{digest: s.pinned(), source: "already pinned"}, nil
	}
	running, err := c.runningDigests(s)
	switch {
	case err != nil:
		return choice{}, err
	case len(running) == 0:
		return c.fromRegistry(ctx, s)
	case len(running) > 1:
		var images []string
		for _, digest := range slices.Sorted(maps.Keys(running)) {
			images = append(images, status.ShortDigest(digest)+" in "+running[digest])
		}
		return choice{}, fmt.Errorf("it runs several images (%s); %s", strings.Join(images, ", "), newestAdvice)
	}
	return c.confirm(ctx, s, slices.Collect(maps.Keys(running))[0])
}

func (c *chooser) fromRegistry(ctx context.Context, s *site) (choice, error) {
	repository, tag := s.repositoryAndTag()
	if tag == "" {
		return choice{digest: s.pinned(), source: "already pinned, without a tag"}, nil
	}
	digest, err := c.registry.Digest(ctx, repository, tag)
	return choice{digest: digest, source: "registry", replaces: s.pinned()}, err
}

// confirm accepts a running digest only if the site's repository has it, because a node could name any image.
func (c *chooser) confirm(ctx context.Context, s *site, digest string) (choice, error) {
	repository, tag := s.repositoryAndTag()
	if current, err := c.registry.Digest(ctx, repository, tag); err == nil && current == digest {
		return choice{digest: digest, source: "running"}, nil
	}
	if _, err := c.registry.Digest(ctx, repository, digest); err != nil {
		return choice{}, fmt.Errorf("look up the running image %s: %w", status.ShortDigest(digest), err)
	}
	return choice{digest: digest, source: "running; the tag has moved"}, nil
}

// hasNewTag reports whether the user has changed the tag of a pinned image, but not its digest.
func (c *chooser) hasNewTag(s *site) bool {
	return slices.ContainsFunc(s.users, func(u user) bool {
		_, service := c.find(u)
		return service != nil && desired.ImageChange{From: service.Image, To: s.reference}.Warning() != ""
	})
}

// runningDigests returns the digests with which the site's reference runs, each with one place. The result is empty for a new
// deployment or tag.
func (c *chooser) runningDigests(s *site) (map[string]string, error) {
	running := map[string]string{}
	for _, u := range s.users {
		d, service := c.find(u)
		isElsewhere := d == nil && u.draft.Environment != "" && !slices.Contains(c.status.Cluster.Environments, u.draft.Environment)
		if isElsewhere {
			return nil, fmt.Errorf("%s is not on this cluster, and may run another image; %s", u.draft, newestAdvice)
		}
		if d == nil {
			continue
		}
		var replicas []status.Replica
		if service != nil {
			replicas = lastReplicas(service, s.reference)
			if len(replicas) == 0 && service.Image == s.reference && u.writesData {
				return nil, fmt.Errorf("no replica of %s shows which image has written its data; %s", u.draft, newestAdvice)
			}
		}
		for i := 0; i < len(d.Services) && len(replicas) == 0; i++ { // a job that has not run yet must fit the other services
			replicas = lastReplicas(&d.Services[i], s.reference)
		}
		for _, r := range replicas {
			if r.RegistryDigest() == "" {
				return nil, skipped{errors.New("the image was built or loaded on node " + r.Node)}
			}
			running[r.RegistryDigest()] = u.draft.String() + " on " + r.Node
		}
	}
	return running, nil
}

// lastReplicas returns the running replicas of a service that use a reference. If none runs, it returns the ended replicas.
func lastReplicas(service *status.Service, reference string) []status.Replica {
	replicas := slices.DeleteFunc(slices.Clone(service.Replicas), func(r status.Replica) bool { return r.Image != reference || r.Digest == "" })
	hasEnded := func(r status.Replica) bool { return r.Phase.Final() }
	if running := slices.DeleteFunc(slices.Clone(replicas), hasEnded); len(running) > 0 {
		return running
	}
	return replicas
}

// find returns the deployment and the service of a user on the cluster. Either may be nil.
func (c *chooser) find(u user) (*status.Deployment, *status.Service) {
	for i := range c.status.Deployments {
		d := &c.status.Deployments[i]
		if d.DisplayName() != u.draft.String() && (u.draft.Environment != "" || d.Name != u.draft.Folder) {
			continue
		}
		if at := slices.IndexFunc(d.Services, func(s status.Service) bool { return s.Name == u.service }); at >= 0 {
			return d, &d.Services[at]
		}
		return d, nil
	}
	return nil, nil
}
