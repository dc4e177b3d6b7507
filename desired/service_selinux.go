package desired

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// relabelOptions returns the value of Service.Relabel. It adds a note for each host path that the
// engine may not be asked to relabel.
func (b *builder) relabelOptions(svc types.ServiceConfig, mounts []Mount) map[string]string {
	var options map[string]string
	for i, v := range svc.Volumes {
		at := slices.IndexFunc(mounts, func(m Mount) bool { return m.Target == path.Clean(v.Target) })
		if v.Bind == nil || v.Bind.SELinux == "" || at < 0 {
			continue
		}
		m, place := &mounts[at], []string{"services", svc.Name, "volumes", strconv.Itoa(i)}
		switch {
		case m.Kind == FilesMount:
		case m.Kind != BindMount:
			continue // the engine labels volumes without being asked
		case m.MustExist || strings.Contains(m.Source+m.Target, ":") || slices.Contains(harmlessPaths, m.Source):
			b.notef(place, "ignored: z and Z have no effect on this mount; if SELinux is enabled, label the path on the node")
			continue
		default:
			b.notef(place, "%s relabels %s on nodes with SELinux, unless a pattern in trust.yaml such as bind:/srv/** covers the path", v.Bind.SELinux, quoted(m.Source))
		}
		if options == nil {
			options = map[string]string{}
		}
		options[m.Target] = v.Bind.SELinux
	}
	return options
}
