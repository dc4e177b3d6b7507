package desired

import (
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// The fields with which a service confirms a change that endangers data.
const (
	LeaveDataField   = "x-jaco-leave-data"
	ShareWritesField = "x-jaco-share-writes"
)

// DataDirectoryVariable is the environment variable that names the directory of a PostgreSQL server's files.
const DataDirectoryVariable = "PGDATA"

// readPathList reads a field of a service whose value is an absolute path or a list of them. The result is sorted.
func readPathList(b *builder, svc types.ServiceConfig, field string) []string {
	value := svc.Extensions[field]
	if value == nil {
		return nil
	}
	items, isList := value.([]any)
	if !isList {
		items = []any{value}
	}
	var paths []string
	for _, item := range items {
		text, _ := item.(string)
		if !path.IsAbs(text) || len(text) > MaxHostPath {
			b.failf([]string{"services", svc.Name, field}, "must be a list of absolute paths, such as [/data]")
			return nil
		}
		paths = append(paths, path.Clean(text))
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// SharesWrites reports whether x-jaco-share-writes covers a host path.
func (s *Service) SharesWrites(hostPath string) bool {
	return slices.ContainsFunc(s.ShareWrites, func(dir string) bool { return PathWithin(hostPath, dir) })
}

// ImageRepository returns an image reference without its tag and digest, and without the defaults of Docker Hub. For
// example, the result for docker.io/library/postgres:17 is postgres.
func ImageRepository(image string) string {
	image, _, _ = strings.Cut(image, "@")
	name, _ := splitImage(image)
	return strings.TrimPrefix(strings.TrimPrefix(name, "docker.io/"), "library/")
}

// ChangedContainers returns the services of next that are new, or whose container differs from that in running. It ignores
// mounts and volumes, which a restore changes.
func ChangedContainers(running, next *Deployment) (names []string) {
	isNoMount := func(field string) bool { return field != "mounts" && field != "volume" }
	for i := range next.Services {
		s := &next.Services[i]
		if old := running.Service(s.Name); old == nil || slices.ContainsFunc(replacedFields(running, next, old, s), isNoMount) {
			names = append(names, s.Name)
		}
	}
	return names
}

// ReturningServices returns the services that would run in next as they did in a revision that was rolled back, and not
// as they do in running.
func ReturningServices(running, rolledBack, next *Deployment) []string {
	changedSince := ChangedContainers(rolledBack, next)
	return slices.DeleteFunc(ChangedContainers(running, next), func(name string) bool { return slices.Contains(changedSince, name) })
}
