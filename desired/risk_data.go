package desired

import (
	"path"
	"slices"
	"strings"
)

// sharedKey is the extension that decides whether the replicas of a service use one copy of a volume.
const sharedKey = "x-jaco-shared"

// findDataRisks records the risks of data loss. A preview has none, because its data is temporary.
func (b riskFinder) findDataRisks() {
	if b.preview != nil {
		return
	}
	for i := range b.d.Services {
		s := &b.d.Services[i]
		for j := range s.Container.Mounts {
			b.checkRepositoryMount(s, &s.Container.Mounts[j])
		}
		for j := range b.d.Volumes {
			b.checkSeparateCopies(s, &b.d.Volumes[j])
		}
	}
}

// checkRepositoryMount finds a writable mount of repository files that may receive data.
func (b riskFinder) checkRepositoryMount(s *Service, m *Mount) {
	isWritable := len(m.Files) > 0 && !m.ReadOnly
	if !isWritable || slices.Contains(s.LeaveData, m.Target) {
		return
	}
	const lost = "%s is copied from the repository, so anything that a container writes there is lost when it is replaced"
	source := quoted("./" + m.Source)
	place := b.repositoryMounts[serviceTarget{s.Name, m.Target}]
	if m.Files[0].Path == "" && !mayBeDataFile(m.Source, m.Files[0].Data) {
		b.notef(place, lost, source)
		return
	}
	hides := ""
	if m.Files[0].Path != "" {
		hides = folderVolume(m.Source)
	}
	b.addf(place, Risk{
		Key: "writable " + s.Name + " " + m.Target, Hides: hides,
		Choices: []RiskChoice{
			{
				Purpose: "forbid writes", Step: "add `:ro`", Edit: MountReadOnly{s.Name, m.Target},
				IsDefault: s.DatabaseAt(m) == "",
			},
			{
				Purpose: "accept the loss", Step: "give the service `" + LeaveDataField + ": [" + m.Target + "]`",
				Edit: LeaveData{s.Name, m.Target},
			},
			{Purpose: "keep the writes", Step: "mount a volume, and mount each repository file inside it with `:ro`"},
		},
	}, lost, source)
}

// serviceTarget identifies a mount.
type serviceTarget struct{ service, target string }

// mayBeDataFile reports whether a file is a database, or a placeholder that a program fills. Most other mounted files
// are settings, which compose files often leave writable.
func mayBeDataFile(name, content string) bool {
	isDatabase := slices.Contains([]string{".db", ".sqlite", ".sqlite3"}, path.Ext(name))
	return isDatabase || slices.Contains([]string{"", "{}", "[]"}, strings.TrimSpace(content))
}

// checkSeparateCopies finds a volume of which each replica of a service would write to its own copy. A global service,
// or a host name for each slot, shows that this is intended.
func (b riskFinder) checkSeparateCopies(s *Service, v *Volume) {
	hasReplicas := s.Mode != Global && s.Replicas > 1 && !strings.Contains(s.Container.Hostname, ".Task.Slot")
	if !hasReplicas || !v.IsWrittenBy(s) {
		return
	}
	_, isDecided := b.project.Volumes[v.Name].Extensions[sharedKey]
	if isDecided || v.Driver != "" || v.Options["device"] != "" { // the replicas may mount the same storage
		return
	}
	choices := []RiskChoice{{
		Purpose: "give each member of a cluster its own data", Step: "set `" + sharedKey + ": false` on the volume",
		Edit: ShareVolume{v.Name, false},
	}}
	if _, server := b.d.DatabaseIn(v); server != s.Name { // two servers would corrupt the files
		choices = slices.Insert(choices, 0, RiskChoice{
			Purpose: "share files such as uploads, but no database, on one node",
			Step:    "set `" + sharedKey + ": true` on the volume",
			Edit:    ShareVolume{v.Name, true},
		})
	}
	b.addf([]string{"services", s.Name, "volumes"}, Risk{
		Key:     "separate " + s.Name + " " + v.Name,
		Choices: append(choices, RiskChoice{Purpose: "keep a single copy", Step: "run one replica"}),
	}, "each of the %d replicas gets its own copy of volume %s, and does not see the others' data", s.Replicas, v.Name)
}
