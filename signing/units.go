package signing

import (
	"bytes"
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// area is the part of the repository that a path belongs to. It determines which approval rules
// apply.
type area uint8

const (
	areaDeploy  area = iota + 1 // deployments/
	areaCluster                 // cluster.yaml
	areaTrust                   // trust.yaml and keys/
)

// emptyTree is the id of git's empty tree. In Approval.Tree it represents the removal of a unit,
// because the zero hash there means that the signer approved only a single path.
var emptyTree = Hash{
	0x4b, 0x82, 0x5d, 0xc6, 0x42, 0xcb, 0x6e, 0xb9, 0xa0, 0x60,
	0xe5, 0x4b, 0xf8, 0xd6, 0x92, 0x88, 0xfb, 0xee, 0x49, 0x04,
}

// areaOf returns the area and the unit that a path belongs to. The path must start with a name in
// surfaceNames. The unit is "" for the trust files and for a direct entry of deployments/; see
// affectedUnit.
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

// affectedUnit returns the unit that a change to the path can affect. Unlike areaOf, it also maps a
// direct entry of deployments/ to the unit of that name.
func affectedUnit(path string) string {
	if below, found := strings.CutPrefix(path, deployDir+"/"); found {
		name, _, _ := strings.Cut(below, "/")
		return unitOf(name)
	}
	_, unit := areaOf(path)
	return unit
}

// unitOf returns the unit name for an entry of deployments/. An entry with a reserved name, such as
// "cluster", is identified by its full path.
func unitOf(entry string) string {
	switch entry {
	case allUnits, TrustUnit, ClusterUnit, ReanchorUnit:
		return deployDir + "/" + entry
	}
	return entry
}

// folderOf is the inverse of unitOf.
func folderOf(unit string) string { return strings.TrimPrefix(unit, deployDir+"/") }

// plainName returns the name of a tree entry as it appears in paths. Unprintable names are quoted,
// because paths end up in JSON, logs and terminals. Distinct names give distinct results.
func plainName(name string) string {
	if strings.HasPrefix(name, `"`) || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return strconv.Quote(name)
	}
	return name
}

// isFile reports whether the git mode denotes a regular file, executable or not.
func isFile(mode uint32) bool { return mode == ModeFile || mode == ModeExecutable }

// checkTrustFile validates a change to trust.yaml or to a file in keys/. A deletion is always
// valid. Otherwise the entry must be a regular file with a printable name. The check includes files
// that trust.yaml does not reference, because the digest in the leader's claim (the raft entry for
// an approved commit) covers all of keys/.
func checkTrustFile(c change) error {
	switch {
	case c.now.id.IsZero():
		return nil
	case !utf8.ValidString(c.path) || strings.ContainsFunc(c.path, unicode.IsControl):
		return refuse(ReasonTrust, "file name %s contains control characters or invalid UTF-8", showPath(c.path))
	case !isFile(c.now.mode):
		return refuse(ReasonTrust, "%s is %s, but trust.yaml and the files in keys/ must be regular files", c.path, kindOf(c.now.mode))
	}
	return nil
}

// showPath quotes a path if it contains characters that need escaping.
func showPath(path string) string {
	if quoted := strconv.Quote(path); quoted != `"`+path+`"` {
		return quoted
	}
	return path
}

// maxDeploymentName is the length of a DNS label.
const maxDeploymentName = 63

// deploymentNameProblem returns the reason why name is not a valid deployment name, or notBlocked
// if it is valid.
func deploymentNameProblem(name string) blockKind {
	const letters = lowerLetters + digits
	if name == "" || len(name) > maxDeploymentName || strings.IndexByte(letters, name[0]) < 0 || strings.Trim(name, letters+"-") != "" {
		return blockInvalidName
	}
	switch name {
	case allUnits, TrustUnit, ClusterUnit, ReanchorUnit:
		return blockTagName
	case "status", "audit", "bootstrap", "version", "completion", "help",
		"sync", "nodes", "routes", "certs", "events", "logs", "plan", "recipient":
		return blockCommandName
	}
	return notBlocked
}

// vouch lists the signers who approve one version of a path. A signer vouches for a version by
// signing the commit that introduces it. The Vouch-For trailer is a different mechanism: see
// vouchTrailer.
type vouch struct {
	content version
	signers []Approval
}

// unitState is the working form of a Unit. Its slices and maps are shared between copies, and must
// not be modified in place.
type unitState struct {
	revision            Hash
	tree                Hash
	folder, environment string // see Unit
	at                  time.Time
	signers             []Approval
	grounds             []Ground
	vouched             map[string]vouch // the approvals so far, for each path that differs from the approved content
	since               Hash             // the mainline commit that introduced the pending content
	waits               Hash             // the pending content; zero if the unit is being removed
	blocked             *Blocked         // why the unit cannot be approved, or nil
	proposed            []Proposal

	changes        []Change
	changed, clean Hash // Unit.Changed and Unit.CleanSince
	history        unitHistory
	review         *ChangeReview // for Verdict.Reviews; not stored

	promotion *Promotion
	promoting *PendingPromotion

	reapprovals []Approval // approvals collected so far for an incomplete reapproval
}

// unitStates converts the entries of Position.Units to their working form.
func unitStates(p Position) map[string]unitState {
	units := make(map[string]unitState, len(p.Units))
	for name, u := range p.Units {
		u, exists := u.afterRemoval()
		if !exists {
			continue
		}
		s := unitState{
			revision: u.Revision, tree: u.Tree, folder: u.Folder, environment: u.Environment, at: u.At, signers: u.Signers, grounds: u.Grounds,
			since: u.Since, waits: u.Waits, blocked: u.Blocked, reapprovals: u.Reapprovals, proposed: u.Proposed,
			promotion: u.Promotion, promoting: u.Promoting, changes: u.Changes, changed: u.Changed, clean: u.CleanSince, history: u.History,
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

// exportUnits is the inverse of unitStates. It returns nil if there are no units.
func exportUnits(units map[string]unitState) map[string]Unit {
	if len(units) == 0 {
		return nil
	}
	made := make(map[string]Unit, len(units))
	for name, s := range units {
		u := Unit{
			Revision: s.revision, Tree: s.tree, Folder: s.folder, Environment: s.environment, At: s.at, Signers: s.signers, Grounds: s.grounds,
			Since: s.since, Waits: s.waits, Blocked: s.blocked, Reapprovals: s.reapprovals, Proposed: s.proposed,
			Promotion: s.promotion, Promoting: s.promoting, Changes: s.changes, Changed: s.changed, CleanSince: s.clean, History: s.history,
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

// compareApprovals orders approvals by signer, key, tree and commit.
func compareApprovals(a, b Approval) int {
	return cmp.Or(
		cmp.Compare(a.Signer, b.Signer),
		cmp.Compare(a.Key, b.Key),
		bytes.Compare(a.Tree[:], b.Tree[:]),
		bytes.Compare(a.Commit[:], b.Commit[:]))
}

// distinct returns the approvals sorted and without duplicates.
func distinct(approvals []Approval) []Approval {
	sorted := slices.Clone(approvals)
	slices.SortFunc(sorted, compareApprovals)
	return slices.Compact(sorted)
}

// oneOfEach sorts approvals and keeps one for each combination of signer, key and tree.
func oneOfEach(approvals []Approval) []Approval {
	return slices.CompactFunc(distinct(approvals), func(a, b Approval) bool {
		return a.Signer == b.Signer && a.Key == b.Key && a.Tree == b.Tree
	})
}

// PruneTrailer is the commit trailer with which a root signer confirms a mass removal.
const PruneTrailer = "Allow-Prune"

// WithApprovedOf returns u with the approved revision of another unit. The fields that describe a
// waiting change stay as they are.
func (u Unit) WithApprovedOf(other Unit) Unit {
	u.Revision, u.Tree, u.Folder, u.Environment, u.At = other.Revision, other.Tree, other.Folder, other.Environment, other.At
	u.Signers, u.Grounds, u.Reapprovals, u.Promotion = other.Signers, other.Grounds, other.Reapprovals, other.Promotion
	return u
}

// afterRemoval returns the unit as the approval rules see it: an approved removal has taken effect,
// even if it awaits confirmation. The result "exists" is false if no other state is left.
func (u Unit) afterRemoval() (rest Unit, exists bool) {
	if u.Removed.IsZero() {
		return u, true
	}
	rest = u.WithApprovedOf(Unit{})
	rest.Removed = Hash{}
	return rest, !reflect.ValueOf(rest).IsZero()
}

// allowPrune reads a commit's Allow-Prune trailers. A value is either a number or a list of
// deployments. The results are the highest number, or 0, and all listed names.
func allowPrune(c *Commit) (most int, names []string) {
	for _, value := range c.Trailers(PruneTrailer) {
		n, err := strconv.ParseUint(value, 10, 31)
		if err == nil && value[0] != '0' {
			most = max(most, int(n))
			continue
		}
		names = append(names, strings.FieldsFunc(value, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })...)
	}
	return most, names
}
