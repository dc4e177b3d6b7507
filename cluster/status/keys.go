package status

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// Keys describes the cluster's own keys and their rotation.
type Keys struct {
	CA     CA     `json:"ca"`
	Secret Secret `json:"secret"`
	// ClustersEntry is this cluster's line for the section "clusters" of trust.yaml. It lets the
	// cluster's nodes sign receipts. It is "" if the cluster has no environment.
	ClustersEntry string `json:"clusters_entry,omitempty"`
}

// Key holds the status fields that the CA and the cluster secret have in common.
type Key struct {
	Generation uint32 `json:"generation"` // 1 plus the number of rotations
	// Rotating is set from the commit that requests a rotation until the old key is retired.
	Rotating bool   `json:"rotating"`
	Reason   string `json:"reason"` // what the rotation waits for
	Code     Code   `json:"code,omitempty"`
}

// CA describes the cluster CA.
type CA struct {
	Key
	Hash string `json:"hash"` // hash of the current CA, in the form that --ca-hash takes
}

// Secret describes the secret from which the keys of deployments are derived.
type Secret struct {
	Key
	// StaleFiles lists the files that need re-encrypting, up to MaxStaleFiles. StaleCount is the
	// total number of those files.
	StaleFiles []StaleFile `json:"stale_files"`
	StaleCount int         `json:"stale_count"`
}

// StaleFile is a file, or a value in cluster.yaml, that needs re-encrypting.
type StaleFile struct {
	Path      string `json:"path"`
	Field     string `json:"field"` // set only for cluster.yaml
	Recipient string `json:"recipient"`
	Command   string `json:"command"`
}

func keysStatus(in Input) Keys {
	status := Keys{Secret: Secret{StaleFiles: []StaleFile{}}}
	meta := in.Snapshot.Meta()
	if meta == nil {
		return status
	}
	ca, secret := &status.CA, &status.Secret
	ca.Generation, ca.Hash, secret.Generation = meta.CAGeneration(), cluster.CAHashText(meta.CurrentCA()), meta.Keys.Secret.CurrentGeneration()
	if in.View != nil {
		environments := cmp.Or(strings.Join(in.View.Environments, ", "), "ENVIRONMENT")
		name, _, _ := strings.Cut(environments, ",")
		status.ClustersEntry = fmt.Sprintf("%s: {id: %s, environments: [%s], ca: [%q]}", name, meta.ID, environments, ca.Hash)
	}

	stale := meta.Keys.Secret.Stale
	secret.Rotating, secret.StaleCount = meta.Keys.Secret.OldValid, stale.Count
	for _, file := range stale.Files {
		secret.StaleFiles = append(secret.StaleFiles, StaleFile{Path: file.Path, Field: file.Field, Recipient: file.Recipient, Command: reencryptCommand(&file)})
	}
	switch {
	case stale.Count > 0:
		secret.Reason = fmt.Sprintf("%d %s still encrypted to an old key; re-encrypt with the commands that `jaco status keys` lists",
			stale.Count, cluster.OneOrMany(stale.Count, "file or value is", "files or values are"))
	case len(stale.Deployments) > 0:
		secret.Reason = "the old key is kept until the re-encrypted files are rolled out in " + cluster.ListNames(stale.Deployments)
	}

	switch plan := verified.PlanKeys(in.Snapshot, in.View); plan.Action {
	case verified.KeyActionNone:
	case verified.KeyActionNewSecret:
		secret.Rotating, secret.Reason = true, rotationReason(plan, in.Snapshot)
	default:
		ca.Rotating, ca.Reason = true, rotationReason(plan, in.Snapshot)
		if verified.SecretRotationDue(in.Snapshot, in.View) {
			secret.Rotating, secret.Reason = true, "waiting for the CA rotation to finish; the cluster's state is not backed up until then"
		}
	}
	ca.Code, secret.Code = codeIf(ca.Reason, CodeKeyRotation), codeIf(secret.Reason, CodeKeyRotation)
	return status
}

// rotationReason explains why the next step of a key rotation is delayed, or returns "".
func rotationReason(p verified.KeyPlan, s *cluster.Snapshot) string {
	contested := slices.DeleteFunc(slices.Clone(p.Waiting), func(name string) bool {
		node, _ := s.Node(name)
		return node.Rotation.Stage != cluster.KeysContested
	})
	switch {
	case p.NeedsUpgrade:
		return "waiting until every node runs a version of jacod that can rotate keys; upgrade the remaining nodes with their package manager"
	case len(p.Leaving) > 0:
		return "waiting until the removal of " + cluster.ListNames(p.Leaving) + " has finished"
	case len(contested) > 0:
		return "two machines announced new keys as " + cluster.ListNames(contested) +
			", so the old key was stolen; set availability: removed for that node in cluster.yaml, then rotate both keys again"
	case len(p.Waiting) > 0:
		return "waiting for " + cluster.ListNames(p.Waiting) + "; if a node is down, start it, or set availability: removed for it in cluster.yaml"
	}
	return ""
}

// reencryptCommand returns the shell command that re-encrypts the file, or encrypts the value
// again.
func reencryptCommand(f *cluster.StaleFile) string {
	if f.Field != "" {
		return `: "${SECRET:?}" && printf %s "$SECRET" | age -a -r ` + ShellQuote(f.Recipient)
	}
	// sops rotate would also encrypt the file for the recipients of an unapproved commit.
	return "jaco bootstrap secret --rotate " + ShellQuote(f.Path)
}

var plainWord = regexp.MustCompile(`^[A-Za-z0-9_,./-]+$`)

// ShellQuote quotes text for a POSIX shell, if it needs quoting.
func ShellQuote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// keyWarnings reports key rotations that are delayed, and steps that an operator has missed.
func keyWarnings(in Input) causes {
	meta := in.Snapshot.Meta()
	if meta == nil || in.View == nil {
		return nil
	}
	var out causes
	status := keysStatus(in)
	if status.CA.Reason != "" {
		out.add(CodeKeyRotation, "rotation of the cluster CA: "+status.CA.Reason)
	}
	if status.Secret.Reason != "" {
		out.add(CodeKeyRotation, "rotation of the cluster secret: "+status.Secret.Reason)
	}
	if fields := in.Soft.Undecryptable; len(fields) > 0 {
		out.add(CodeUndecryptable, "the cluster cannot decrypt "+cluster.ListNames(fields)+
			" in cluster.yaml\nEncrypt each value to the recipient that `jaco status recipient cluster` prints.")
	}
	backup := in.View.Cluster.Backup
	if meta.Keys.Secret.BackupKeyUnread && backup != nil && slices.ContainsFunc(backup.Targets, func(t desired.BackupTarget) bool { return t.Password == "" }) {
		out.add(CodeKeyRotation, "the rotation of the cluster secret changed the password of new backups\n"+
			"Run `jaco bootstrap backup key` on a node, and store the output outside the cluster.")
	}
	return out
}

// Token describes a token. It contains neither the secret nor its hash.
type Token struct {
	ID    string             `json:"id"`
	Name  string             `json:"name"`
	Kind  cluster.TokenKind  `json:"kind"`
	Owner string             `json:"owner"` // "" if no signer owns the token
	State cluster.TokenState `json:"state"`
	// Node is the node through which the token was issued. Node and IssuedAt are empty if the
	// token is older than FormatRelease3.
	Node      string     `json:"node"`
	IssuedAt  *time.Time `json:"issued_at"`
	ExpiresAt time.Time  `json:"expires_at"`
	UsedBy    string     `json:"used_by"`
	// RevokedAt is null until the log has recorded the revocation.
	RevokedAt    *time.Time `json:"revoked_at"`
	RevokeReason string     `json:"revoke_reason"`
	desired.ReadScope
}

// tokenStatuses lists the tokens that have not expired, oldest first.
func tokenStatuses(in Input) []Token {
	all := in.Snapshot.Tokens()
	slices.SortFunc(all, func(a, b cluster.Token) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
	statuses := []Token{}
	for _, k := range all {
		if !in.Now.Before(k.ExpiresAt) {
			continue
		}
		k.RevokeReason = verified.RevokeReason(in.Snapshot, in.View, &k)
		statuses = append(statuses, Token{
			ID: k.ID, Name: k.DisplayName(), Kind: k.Kind, Owner: k.Owner, State: k.State(in.Now), Node: k.Node,
			IssuedAt: optionalTime(k.IssuedAt), ExpiresAt: k.ExpiresAt, UsedBy: k.UsedBy,
			RevokedAt: optionalTime(k.RevokedAt), RevokeReason: k.RevokeReason, ReadScope: k.Scope,
		})
	}
	return statuses
}
