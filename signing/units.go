package signing

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// area says which rules decide about a path.
type area uint8

const (
	areaDeploy  area = iota + 1 // deployments/
	areaCluster                 // cluster.yaml
	areaTrust                   // trust.yaml and keys/
)

// emptyTree is the id of git's empty tree. It stands for a removed unit where
// the zero hash means something else.
var emptyTree = Hash{
	0x4b, 0x82, 0x5d, 0xc6, 0x42, 0xcb, 0x6e, 0xb9, 0xa0, 0x60,
	0xe5, 0x4b, 0xf8, 0xd6, 0x92, 0x88, 0xfb, 0xee, 0x49, 0x04,
}

// areaOf returns the area and the unit of a path on the surface. What stands
// directly below deployments/ belongs to no unit: entryOf names it.
func areaOf(path string) (area, string) {
	top, below, nested := strings.Cut(path, "/")
	switch top {
	case trustFile, keysDir:
		return areaTrust, ""
	case clusterFile:
		return areaCluster, ClusterUnit
	}
	if name, _, inFolder := strings.Cut(below, "/"); nested && inFolder {
		return areaDeploy, unitOf(name)
	}
	return areaDeploy, ""
}

// entryOf returns the unit that a path below deployments/ may decide about: its
// folder, or what stands in the place of one.
func entryOf(path string) string {
	if below, found := strings.CutPrefix(path, deployDir+"/"); found {
		name, _, _ := strings.Cut(below, "/")
		return unitOf(name)
	}
	_, unit := areaOf(path)
	return unit
}

// unitOf names the unit of an entry of deployments/. A folder with a name that means
// something else where units are named goes by its path.
func unitOf(entry string) string {
	switch entry {
	case allUnits, TrustUnit, ClusterUnit, ReanchorUnit:
		return deployDir + "/" + entry
	}
	return entry
}

// folderOf is the inverse of unitOf.
func folderOf(unit string) string { return strings.TrimPrefix(unit, deployDir+"/") }

// plainName is the name of an entry as it stands in paths: one that is no
// readable text is quoted, because paths travel in JSON, logs and terminals. No two
// names become the same one.
func plainName(name string) string {
	if strings.HasPrefix(name, `"`) || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return strconv.Quote(name)
	}
	return name
}

// isFile reports whether the mode is that of a plain file.
func isFile(mode uint32) bool { return mode == ModeFile || mode == ModeExecutable }

// checkTrustFile refuses below keys/ what is no plain file, whether trust.yaml
// names it or not: a claim's digest covers all of it.
func checkTrustFile(c change) error {
	switch {
	case c.now.id.IsZero():
		return nil
	case !utf8.ValidString(c.path) || strings.ContainsFunc(c.path, unicode.IsControl):
		return refuse(ReasonTrust, "%s: the name holds control characters or is not UTF-8", showPath(c.path))
	case !isFile(c.now.mode):
		return refuse(ReasonTrust, "%s has the mode %o: trust.yaml and keys/ are plain files", c.path, c.now.mode)
	}
	return nil
}

// showPath quotes a path that holds more than plain text.
func showPath(path string) string {
	if quoted := strconv.Quote(path); quoted != `"`+path+`"` {
		return quoted
	}
	return path
}

// deploymentNameProblem says why a folder cannot be a deployment's name; ""
// when it can.
func deploymentNameProblem(name string) string {
	const letters = lowerLetters + digits
	if name == "" || len(name) > 63 || strings.IndexByte(letters, name[0]) < 0 || strings.Trim(name, letters+"-") != "" {
		return "the folder's name is the deployment's: a-z, 0-9 and hyphens, at most 63, no hyphen first"
	}
	switch name {
	case allUnits, TrustUnit, ClusterUnit, ReanchorUnit:
		return "this name is taken by the approve/" + name + "/… tags"
	case "status", "audit", "bootstrap", "version", "completion", "help",
		"sync", "nodes", "routes", "certs", "events", "logs", "plan", "recipient":
		return "this name is taken by a command of jaco"
	}
	return ""
}

// vouch says who signed one content of one path.
type vouch struct {
	content version
	signers []Approval
}

// vouches holds, by path, who signed which content of it. More than one
// content of a path can be on its way to the branch.
type vouches map[string][]vouch

// add merges the vouches of one path.
func (v vouches) add(path string, more []vouch) {
	for _, m := range more {
		at := slices.IndexFunc(v[path], func(have vouch) bool { return have.content == m.content })
		if at < 0 {
			v[path] = append(v[path], vouch{content: m.content, signers: slices.Clone(m.signers)})
			continue
		}
		v[path][at].signers = append(v[path][at].signers, m.signers...)
	}
}

// of returns who signed this content of the path.
func (v vouches) of(path string, content version) []Approval {
	for _, have := range v[path] {
		if have.content == content {
			return have.signers
		}
	}
	return nil
}

// clone copies deeply enough for add and for replacing.
func (v vouches) clone() vouches {
	c := make(vouches, len(v))
	for path, list := range v {
		c[path] = make([]vouch, len(list))
		for i, have := range list {
			c[path][i] = vouch{content: have.content, signers: slices.Clip(have.signers)}
		}
	}
	return c
}

// unitState is a Unit at work. Its values are never changed in place.
type unitState struct {
	revision Hash
	tree     Hash
	at       time.Time
	signers  []Approval
	grounds  []Ground
	vouched  map[string]vouch // by path, for each that differs from the approved content
	since    Hash             // the chain's commit that brought the content that waits
	waits    Hash             // that content, zero for a removed unit
	blocked  *Blocked         // why nothing of it can be approved; nil mostly

	reapprovals []Approval // collected so far for an incomplete reapproval
}

// unitsOf reads the units of a position.
func unitsOf(p Position) map[string]unitState {
	units := make(map[string]unitState, len(p.Units))
	for name, u := range p.Units {
		s := unitState{
			revision: u.Revision, tree: u.Tree, at: u.At, signers: u.Signers, grounds: u.Grounds,
			since: u.Since, waits: u.Waits, blocked: u.Blocked, reapprovals: u.Reapprovals,
		}
		if len(u.Vouched) > 0 {
			s.vouched = make(map[string]vouch, len(u.Vouched))
		}
		for _, v := range u.Vouched {
			s.vouched[v.Path] = vouch{content: version{mode: v.Mode, id: v.Content}, signers: v.Signers}
		}
		units[name] = s
	}
	return units
}

// unitsFrom is the inverse of unitsOf; nil for none.
func unitsFrom(units map[string]unitState) map[string]Unit {
	if len(units) == 0 {
		return nil
	}
	made := make(map[string]Unit, len(units))
	for name, s := range units {
		u := Unit{
			Revision: s.revision, Tree: s.tree, At: s.at, Signers: s.signers, Grounds: s.grounds,
			Since: s.since, Waits: s.waits, Blocked: s.blocked, Reapprovals: s.reapprovals,
		}
		for _, path := range slices.Sorted(maps.Keys(s.vouched)) {
			v := s.vouched[path]
			u.Vouched = append(u.Vouched, Vouch{
				Path: path, Content: v.content.id, Mode: v.content.mode, Signers: v.signers,
			})
		}
		made[name] = u
	}
	return made
}

// compareApprovals orders approvals for people; the commit only breaks ties.
func compareApprovals(a, b Approval) int {
	return cmp.Or(
		cmp.Compare(a.Signer, b.Signer),
		cmp.Compare(a.Key, b.Key),
		bytes.Compare(a.Tree[:], b.Tree[:]),
		bytes.Compare(a.Commit[:], b.Commit[:]))
}

// distinct sorts approvals and drops repeated ones.
func distinct(approvals []Approval) []Approval {
	sorted := slices.Clone(approvals)
	slices.SortFunc(sorted, compareApprovals)
	return slices.Compact(sorted)
}

// oneOfEach sorts approvals and keeps one of each signer, key and tree.
func oneOfEach(approvals []Approval) []Approval {
	return slices.CompactFunc(distinct(approvals), func(a, b Approval) bool {
		return a.Signer == b.Signer && a.Key == b.Key && a.Tree == b.Tree
	})
}
