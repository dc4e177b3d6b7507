package desired

import (
	"fmt"
	"strings"
)

// ImageChange describes a service whose image reference is new or has changed.
type ImageChange struct {
	Service  string
	From, To string // From is "" for a new service
}

// ImageChanges returns the image changes between two revisions. Either may be nil.
func ImageChanges(before, after *Deployment) (changes []ImageChange) {
	for i := 0; after != nil && i < len(after.Services); i++ {
		s := &after.Services[i]
		change := ImageChange{Service: s.Name, To: s.Container.Image}
		if before != nil && before.Service(s.Name) != nil {
			change.From = before.Service(s.Name).Container.Image
		}
		if change.From != change.To && s.Container.PullPolicy != PullNever {
			changes = append(changes, change)
		}
	}
	return changes
}

// UnpinnedChanges returns the services whose image reference is new or has changed, and has no digest.
func UnpinnedChanges(before, after *Deployment) (services []string) {
	for _, c := range ImageChanges(before, after) {
		if !strings.Contains(c.To, "@") {
			services = append(services, c.Service)
		}
	}
	return services
}

// UnpinnedNote describes a result of UnpinnedChanges that is not empty.
func UnpinnedNote(services []string) string {
	if len(services) == 1 {
		return "service " + services[0] + " has no digest, so the registry chooses this image"
	}
	return "services " + strings.Join(services, ", ") + " have no digest, so the registry chooses these images"
}

// Warning returns a warning if the tag changes and the digest does not, or "". Docker ignores the tag if there is a digest.
func (c ImageChange) Warning() string {
	from, oldDigest, _ := strings.Cut(c.From, "@")
	to, digest, _ := strings.Cut(c.To, "@")
	if from == to || digest == "" || digest != oldDigest || ImageRepository(from) != ImageRepository(to) {
		return ""
	}
	return fmt.Sprintf("service %s changes from %s to %s, but keeps its digest, so it still runs the old image", c.Service, from, to)
}
