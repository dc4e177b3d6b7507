package cluster

import (
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// HostPath records one host path on one node. The node reports the path's
// content, and the scheduler records its writers. A record with writers outlives their services and
// the node's membership.
type HostPath struct {
	Node string
	Path string
	// Content is the result of the node's last check, or "" before the first check.
	Content PathContent
	// IsFile is true if the last check that found content found a regular file.
	IsFile bool
	// Claim is the number of the newest claim that the node had verified at that check. It is 0 if
	// another machine may have taken the node's name since.
	Claim uint64
	// Era is Era.Since at that check.
	Era time.Time
	// Missing is true if the writers' data was gone when the node was replaced or the cluster was
	// recovered, and the path is still empty.
	Missing bool
	// Writers lists the slots whose data is in this path.
	Writers []PathWriter

	ModifyIndex uint64
}

// PathWriter is a slot that has been placed on a node with write access to a host path.
type PathWriter struct {
	ServiceKey
	Slot int
	// Since exceeds the CreateIndex of exactly those replicas that are older than the slot's arrival on
	// the node. It is 0 if the slot ran there before the path was recorded.
	Since  uint64
	Writer Writer
	// ReleasedAt is when the branch stopped declaring the service.
	ReleasedAt time.Time
}

// PathContent is the result of checking a host path on a node.
type PathContent string

// The results of checking a host path.
const (
	PathEmpty      PathContent = "empty"      // absent, an empty file or an empty directory
	PathFilled     PathContent = "filled"     // has content on a local file system
	PathNetwork    PathContent = "network"    // on a network file system
	PathSpecial    PathContent = "special"    // a socket, pipe or device
	PathUnreadable PathContent = "unreadable" // the check failed, or the path's disk is not mounted
)

// PathFile is PathFilled for a regular file. Only a node's own checks return it; a report has PathReport.IsFile.
const PathFile PathContent = "file"

// HasContent reports whether a check found the path neither empty nor unreadable.
func (c PathContent) HasContent() bool {
	return slices.Contains([]PathContent{PathFilled, PathFile, PathNetwork, PathSpecial}, c)
}

// PathReport is a node's check of one host path.
type PathReport struct {
	Path    string
	Content PathContent // "" deletes a record that has no writers
	IsFile  bool
	Claim   uint64
}

// maxNodePaths limits the number of host paths that a node may report.
const maxNodePaths = 4096

// Checked reports whether Content describes the node's current machine in the given era.
func (h *HostPath) Checked(era Era) bool { return h.Claim > 0 && h.Era.Equal(era.Since) }

// HadData reports whether the last check found data of the path's writers.
func (h *HostPath) HadData() bool {
	return len(h.Writers) > 0 && (h.Content == PathFilled || h.Content == PathNetwork)
}

// MayHaveData is like HadData, but also reports true if the writers' path could not be read.
func (h *HostPath) MayHaveData() bool {
	return h.HadData() || len(h.Writers) > 0 && h.Content == PathUnreadable && !h.Missing
}

// IsWrittenBy reports whether a slot of a service is among the path's writers.
func (h *HostPath) IsWrittenBy(service ServiceKey) bool {
	return slices.ContainsFunc(h.Writers, func(w PathWriter) bool { return w.ServiceKey == service })
}

// MayHaveDataOf reports whether a service writes to the path, and may have stored data in it.
func (h *HostPath) MayHaveDataOf(service ServiceKey) bool {
	return h.IsWrittenBy(service) && (h.Content != PathEmpty || h.Missing)
}

// CopyAdvice describes how to put data into an empty host path. A service starts as soon as the path has content, so the
// data must not be copied into the path itself.
func CopyAdvice(hostPath, node string) string {
	return fmt.Sprintf("copy the data to %s.new on node %s, rename the finished copy with `mv -T %[1]s.new %[1]s`", hostPath, node)
}

// RefillAdvice is CopyAdvice for a path that has lost its data.
func RefillAdvice(hostPath, node string) string {
	return "put the data back (" + CopyAdvice(hostPath, node) + ")"
}

// Key returns the record's key in its table and in Expectation.
func (h *HostPath) Key() string { return h.Node + h.Path }

// DetectedPaths returns the paths that hold no local data according to the nodes' checks. The value
// is PathNetwork or PathSpecial. A path is omitted if a writer uses it on a local disk. A path
// without writers is omitted until all Ready nodes have checked it, and if any node has local content.
func DetectedPaths(records []HostPath, nodes []Node) map[string]PathContent {
	detected, local, used, filled := map[string]PathContent{}, map[string]bool{}, map[string]bool{}, map[string]bool{}
	checked := map[string]bool{}
	for i := range records {
		h := &records[i]
		special := h.Content == PathNetwork || h.Content == PathSpecial
		if special {
			detected[h.Path] = max(detected[h.Path], h.Content)
		}
		used[h.Path] = used[h.Path] || len(h.Writers) > 0
		local[h.Path] = local[h.Path] || len(h.Writers) > 0 && !special
		filled[h.Path] = filled[h.Path] || h.Content == PathFilled
		checked[h.Key()] = h.Content != ""
	}
	for p := range detected {
		unchecked := func(n Node) bool { return n.State == NodeReady && !checked[n.Name+p] }
		if local[p] || !used[p] && (filled[p] || slices.ContainsFunc(nodes, unchecked)) {
			delete(detected, p)
		}
	}
	return detected
}

// NamedNode returns the only node that the placement of a service allows by name, or "".
func NamedNode(s *desired.Service) string {
	for _, c := range s.Placement.Constraints {
		if c.Key == "node.hostname" && c.Equal {
			return c.Value
		}
	}
	if s.Placement.Strategy == desired.Hosts && len(s.Placement.Hosts) == 1 {
		return s.Placement.Hosts[0]
	}
	return ""
}

// SharedPathSetting returns the line of cluster.yaml that adds a path to the shared paths.
func SharedPathSetting(c *desired.Cluster, hostPath string) string {
	list := ""
	for _, p := range c.SharedPaths {
		list += fmt.Sprintf("%q, ", p)
	}
	return fmt.Sprintf("shared_paths: [%s%q]", list, hostPath)
}

func hostPaths() table[HostPath] {
	return table[HostPath]{
		in:      func(t *tables) *rows { return &t.hostPaths },
		key:     (*HostPath).Key,
		indexes: map[string]func(*HostPath) string{"node": func(h *HostPath) string { return h.Node }},
	}
}

// HostPaths lists the host paths of all nodes.
func (s *Snapshot) HostPaths() []HostPath { return hostPaths().list(s.tables, allRecords()) }

// Era returns the cluster's current Era.
func (s *Snapshot) Era() Era { return s.Meta().Era() }

// HostPathsVersion identifies the result of HostPaths.
func (s *Snapshot) HostPathsVersion() Version { return hostPaths().version(s.tables, allRecords()) }

// putHostPath creates or replaces the record of a host path.
func (t *applier) putHostPath(h HostPath) error {
	if !path.IsAbs(h.Path) || len(h.Path) > desired.MaxHostPath {
		return fmt.Errorf("%w: a host path of node %q is too long or not absolute", ErrInvalid, h.Node)
	}
	if !slices.Contains([]PathContent{"", PathEmpty, PathFilled, PathNetwork, PathSpecial, PathUnreadable}, h.Content) {
		return fmt.Errorf("%w: host path %q has unknown content", ErrInvalid, h.Path)
	}
	if err := checkName("node", h.Node); err != nil {
		return err
	}
	h.Missing, h.ModifyIndex, t.changed = h.Missing && len(h.Writers) > 0, t.index, true
	return hostPaths().put(t.tables, h)
}

// reportPath applies a node's check of a host path.
func (t *applier) reportPath(node string, r PathReport) error {
	h := HostPath{Node: node, Path: r.Path}
	old := hostPaths().get(t.tables, h.Key())
	if old != nil && old.Node != node { // the keys of two nodes can be equal only if the path is not absolute
		return fmt.Errorf("%w: a host path of node %q is not absolute", ErrInvalid, node)
	}
	if r.Content == "" {
		if old == nil || len(old.Writers) > 0 {
			return nil
		}
		t.changed = true
		return hostPaths().drop(t.tables, h.Key())
	}
	era := metas().get(t.tables, single).Era()
	if old != nil {
		h.Writers = old.Writers
		h.Missing = (r.Content == PathEmpty || r.Content == PathUnreadable) && (old.Missing || old.HadData() && !old.Checked(era))
	}
	h.Content, h.Claim, h.Era = r.Content, r.Claim, era.Since
	h.IsFile = r.IsFile
	return t.putHostPath(h)
}

// dropNodePaths discards the checks of a node that is removed or replaced. It keeps the writers.
func (t *applier) dropNodePaths(node string) error {
	return inOrder(hostPaths().list(t.tables, indexed("node", node)), func(h HostPath) error {
		if len(h.Writers) == 0 {
			return hostPaths().drop(t.tables, h.Key())
		}
		h.Claim = 0
		return t.putHostPath(h)
	})()
}

// checkPathRoom returns an error that wraps ErrInvalid if a report adds host paths beyond maxNodePaths.
func (s *Snapshot) checkPathRoom(c *ReportVolumes) error {
	added := 0
	for _, r := range c.Paths {
		if r.Content != "" && hostPaths().get(s.tables, c.Node+r.Path) == nil {
			added++
		}
	}
	if added > 0 && added+len(hostPaths().list(s.tables, indexed("node", c.Node))) > maxNodePaths {
		return fmt.Errorf("%w: node %s would have more than %d host paths: use volumes, or mount paths read-only", ErrInvalid, c.Node, maxNodePaths)
	}
	return nil
}

// describePaths returns the audit message for a node's checks of host paths.
func describePaths(node string, reports []PathReport) string {
	return "node " + node + " checked host paths " + ListNames(each(reports, func(r PathReport) string {
		if r.Content == "" {
			return r.Path + " (no longer mounted)"
		}
		return r.Path + " (" + string(r.Content) + ")"
	}))
}

func (w *encoder) hostPath(h HostPath) *jacov1.HostPath {
	return &jacov1.HostPath{
		Node: h.Node, Path: w.text(h.Path), Content: string(h.Content), Claim: h.Claim, Era: w.time(h.Era), Missing: h.Missing, ModifyIndex: h.ModifyIndex,
		IsFile: h.IsFile,
		Writers: each(h.Writers, func(p PathWriter) *jacov1.PathWriter {
			return &jacov1.PathWriter{
				Deployment: p.Deployment, Service: p.Service, Slot: int64(p.Slot), Since: p.Since,
				Writer: w.writer(p.Writer), ReleasedAt: w.time(p.ReleasedAt),
			}
		}),
	}
}

func (r *decoder) hostPath(m *jacov1.HostPath) HostPath {
	return HostPath{
		Node: m.GetNode(), Path: m.GetPath(), Content: PathContent(m.GetContent()), Claim: m.GetClaim(), Era: r.time(m.GetEra()), Missing: m.GetMissing(),
		ModifyIndex: m.GetModifyIndex(), IsFile: m.GetIsFile(),
		Writers: each(m.GetWriters(), func(p *jacov1.PathWriter) PathWriter {
			return PathWriter{
				ServiceKey: ServiceKey{Deployment: p.GetDeployment(), Service: p.GetService()},
				Slot:       int(p.GetSlot()),
				Since:      p.GetSince(),
				Writer:     r.writer(p.GetWriter()),
				ReleasedAt: r.time(p.GetReleasedAt()),
			}
		}),
	}
}

func (w *encoder) pathReport(p PathReport) *jacov1.PathReport {
	return &jacov1.PathReport{Path: w.text(p.Path), Content: string(p.Content), Claim: p.Claim, IsFile: p.IsFile}
}

func (*decoder) pathReport(m *jacov1.PathReport) PathReport {
	return PathReport{Path: m.GetPath(), Content: PathContent(m.GetContent()), Claim: m.GetClaim(), IsFile: m.GetIsFile()}
}
