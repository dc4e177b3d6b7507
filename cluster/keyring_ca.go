package cluster

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
)

// The command kinds of a CA rotation.
const (
	KindRotateCA   CommandKind = "ca-rotation"
	KindReportKeys CommandKind = "node-keys-reported"
)

// RotationStep is a step of RotateCA or RotateSecret.
type RotationStep string

// The steps of a rotation.
const (
	RotationBegin    RotationStep = "begin"
	RotationProgress RotationStep = "progress"
	RotationFinish   RotationStep = "finish"
)

// RotateCA takes one step of a CA rotation. Only the leader proposes it.
//
// RotationBegin asks every node to announce new keys. RotationProgress adds the new CA once all
// nodes have done so. RotationFinish retires the old CA and the old node keys once all nodes have
// switched. The first and the last step revoke the unused join tokens.
//
// Apply returns ErrConflict if the step is out of order or a node has not reached the required
// stage. It returns ErrInvalid for an unknown step, or a missing certificate or key.
type RotateCA struct {
	Step RotationStep
	CA   CA // the certificates are set only for RotationProgress
	// Key is the new CA's encrypted private key. The item must be named SealedNextCAKey for
	// RotationProgress, and SealedCAKey for RotationFinish.
	Key SealedItem
}

// Kind implements Command.
func (*RotateCA) Kind() CommandKind { return KindRotateCA }

// ReportKeys reports that a node has reached a stage of the CA rotation. Repeating a report changes
// nothing. Announcing different keys than before marks the node as KeysContested.
//
// Apply returns ErrConflict if that rotation is not in progress, the node is not a member, or the
// stage is out of order. It returns ErrInvalid for an unknown stage, a missing key, or a key that
// is already in use.
type ReportKeys struct {
	Node       string
	Generation uint32
	Stage      KeyStage
	// CertificateKey and SealKey are the node's new keys. They are set only for KeysAnnounced.
	CertificateKey [32]byte
	SealKey        string
}

// Kind implements Command.
func (*ReportKeys) Kind() CommandKind { return KindReportKeys }

func (c *RotateCA) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	meta := metas().get(t.tables, single)
	keys := meta.Keys
	switch c.Step {
	case RotationBegin:
		if keys.NextCA.Generation != 0 || c.CA.Generation != meta.NewestCA().Generation+1 {
			return fmt.Errorf("%w: CA generation %d cannot begin now", ErrConflict, c.CA.Generation)
		}
		keys.NextCA = CA{Generation: c.CA.Generation, Index: t.index}
		return errors.Join(t.resetNodeRotations(), t.revokeJoinTokens(), t.putKeyring(keys))
	case RotationProgress:
		if err := t.checkCAStep(c, keys.NextCA.Certificate == nil, KeysAnnounced, SealedNextCAKey); err != nil {
			return err
		}
		if len(c.CA.Certificate) == 0 || len(c.CA.Endorsement) == 0 {
			return fmt.Errorf("%w: CA generation %d has no certificate or no endorsement", ErrInvalid, c.CA.Generation)
		}
		keys.NextCA.Certificate, keys.NextCA.Endorsement = c.CA.Certificate, c.CA.Endorsement
		return errors.Join((&PutSealed{Items: []SealedItem{c.Key}}).apply(t), t.putKeyring(keys))
	case RotationFinish:
		if err := t.checkCAStep(c, keys.NextCA.Certificate != nil, KeysSwitched, SealedCAKey); err != nil {
			return err
		}
		keys.CAs, keys.NextCA = append(slices.Clone(keys.CAs), keys.NextCA), CA{}
		return errors.Join((&PutSealed{Items: []SealedItem{c.Key}}).apply(t), sealedItems().drop(t.tables, SealedNextCAKey),
			t.retireNodeKeys(), t.revokeJoinTokens(), t.putKeyring(keys))
	}
	return fmt.Errorf("%w: rotation step %q", ErrInvalid, c.Step)
}

// checkCAStep checks that:
//   - the step belongs to the rotation in progress, and inOrder is true;
//   - all nodes have reached the given stage;
//   - c.Key has the name given in the parameter item.
func (t *applier) checkCAStep(c *RotateCA, inOrder bool, stage KeyStage, item string) error {
	if next := metas().get(t.tables, single).Keys.NextCA; next.Generation == 0 || next.Generation != c.CA.Generation || !inOrder {
		return fmt.Errorf("%w: step %s of CA generation %d is out of order", ErrConflict, c.Step, c.CA.Generation)
	}
	if waiting := nodesBefore(nodes().list(t.tables, allRecords()), stage); len(waiting) > 0 {
		return fmt.Errorf("%w: node %s has not reached stage %s", ErrConflict, waiting[0], stage)
	}
	if c.Key.Name != item {
		return fmt.Errorf("%w: step %s needs the sealed item %s", ErrInvalid, c.Step, item)
	}
	return nil
}

// resetNodeRotations clears any progress that a compromised leader recorded in advance, so that every
// node has to announce new keys.
func (t *applier) resetNodeRotations() error {
	for _, node := range nodes().list(t.tables, allRecords()) {
		node.Rotation = NodeRotation{}
		if err := t.putNode(node); err != nil {
			return err
		}
	}
	return nil
}

// retireNodeKeys replaces every node's certificate key with its new key.
func (t *applier) retireNodeKeys() error {
	for _, node := range nodes().list(t.tables, allRecords()) {
		node.CertificateKey, node.Rotation = node.Rotation.NextKey, NodeRotation{}
		if err := t.putNode(node); err != nil {
			return err
		}
	}
	return nil
}

// revokeJoinTokens revokes the unused join tokens. These tokens pin the old CA, and may have been
// issued by an intruder.
func (t *applier) revokeJoinTokens() error {
	for _, token := range tokens().list(t.tables, allRecords()) {
		if token.Kind != TokenJoin || token.State(t.now) != TokenActive {
			continue
		}
		if err := (&RevokeToken{ID: token.ID, Reason: "the cluster CA was rotated"}).apply(t); err != nil {
			return err
		}
	}
	return nil
}

func (c *ReportKeys) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	next, old := metas().get(t.tables, single).Keys.NextCA, nodes().get(t.tables, c.Node)
	if next.Generation == 0 || next.Generation != c.Generation || old == nil {
		return fmt.Errorf("%w: node %q takes no part in a rotation to CA generation %d", ErrConflict, c.Node, c.Generation)
	}
	node := *old
	switch have := node.Rotation.Stage; {
	case c.Stage == KeysAnnounced:
		return t.announceKeys(node, c)
	case c.Stage != KeysTrusted && c.Stage != KeysSwitched:
		return fmt.Errorf("%w: key stage %q", ErrInvalid, c.Stage)
	case have.reached(c.Stage):
		return nil
	case next.Certificate != nil && (have == KeysAnnounced && c.Stage == KeysTrusted || have == KeysTrusted):
		node.Rotation.Stage = c.Stage
		return t.putNode(node)
	}
	return fmt.Errorf("%w: stage %s of node %s is out of order", ErrConflict, c.Stage, c.Node)
}

// announceKeys records a node's new keys. The new encryption key (SealKey) takes effect
// immediately. That is safe because the node keeps its earlier keys to decrypt older items.
func (t *applier) announceKeys(node Node, c *ReportKeys) error {
	if c.CertificateKey == [32]byte{} || c.SealKey == "" {
		return fmt.Errorf("%w: node %s announces no keys", ErrInvalid, c.Node)
	}
	if node.Rotation.Stage != "" {
		if node.Rotation.NextKey != c.CertificateKey || node.SealKey != c.SealKey {
			node.Rotation.Stage = KeysContested
		}
		return t.putNode(node)
	}
	for _, other := range nodes().list(t.tables, allRecords()) {
		if other.CertificateKey == c.CertificateKey || other.Rotation.NextKey == c.CertificateKey || other.SealKey == c.SealKey {
			return fmt.Errorf("%w: node %s announces a key of node %s", ErrInvalid, c.Node, other.Name)
		}
	}
	node.SealKey, node.Rotation = c.SealKey, NodeRotation{Stage: KeysAnnounced, NextKey: c.CertificateKey}
	return t.putNode(node)
}

// checkNoCARotation refuses a new member during a CA rotation. A stolen node key is valid until the
// rotation finishes, and the thief could otherwise use it to add a machine that receives the new
// keys.
func (t *applier) checkNoCARotation() error {
	if metas().get(t.tables, single).Keys.NextCA.Generation == 0 {
		return nil
	}
	return withCode(codeCARotating, fmt.Errorf("%w: the cluster CA is being rotated; wait until jaco status keys shows that it has finished, then join with a new token", ErrInvalid))
}

// CheckEndorsement checks that the previous CA vouches for the next CA. The endorsement must be a
// CA certificate for the next CA's key, signed by the previous CA. The next CA's own certificate
// must be self-signed.
func CheckEndorsement(previous, endorsement, next *x509.Certificate) error {
	if err := endorsement.CheckSignatureFrom(previous); err != nil {
		return fmt.Errorf("the previous CA did not sign the endorsement: %w", err)
	}
	// A CA also signs node certificates, which must not pass as endorsements.
	if !endorsement.IsCA || !slices.Equal(endorsement.RawSubjectPublicKeyInfo, next.RawSubjectPublicKeyInfo) {
		return errors.New("the previous CA endorsed a different key")
	}
	if err := next.CheckSignatureFrom(next); err != nil {
		return fmt.Errorf("the new CA is not self-signed: %w", err)
	}
	return nil
}

func (c *RotateCA) describe(*AuditRecord) string {
	switch c.Step {
	case RotationBegin:
		return fmt.Sprintf("rotation to CA generation %d started; unused join tokens are revoked", c.CA.Generation)
	case RotationProgress:
		return fmt.Sprintf("CA generation %d created: %s", c.CA.Generation, CAHashText(c.CA.Certificate))
	default:
		return fmt.Sprintf("rotation to CA generation %d finished; the old CA and the old node keys are retired", c.CA.Generation)
	}
}

func (c *ReportKeys) describe(r *AuditRecord) string {
	r.Node = c.Node
	what := map[KeyStage]string{KeysAnnounced: "announced new keys for", KeysTrusted: "trusts", KeysSwitched: "switched to"}[c.Stage]
	return fmt.Sprintf("node %s %s CA generation %d", c.Node, cmp.Or(what, string(c.Stage)), c.Generation)
}

// CAHashText returns the value of --ca-hash for a PEM certificate, or "" if it does not parse.
func CAHashText(certificate []byte) string {
	parsed, err := ParseCertificate(certificate)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("sha256:%x", sha256.Sum256(parsed.Raw))
}

// ParseCertificate parses text that contains exactly one PEM certificate.
func ParseCertificate(text []byte) (*x509.Certificate, error) {
	block, rest := pem.Decode(text)
	if block == nil || block.Type != "CERTIFICATE" || len(rest) > 0 {
		return nil, errors.New("expected exactly one PEM certificate")
	}
	return x509.ParseCertificate(block.Bytes)
}

// Verify checks that the previous CA endorsed c, and returns c's parsed certificate.
func (c CA) Verify(previous *x509.Certificate) (*x509.Certificate, error) {
	next, err := ParseCertificate(c.Certificate)
	if err != nil {
		return nil, fmt.Errorf("CA generation %d: %w", c.Generation, err)
	}
	endorsement, err := ParseCertificate(c.Endorsement)
	if err == nil {
		err = CheckEndorsement(previous, endorsement, next)
	}
	if err != nil {
		return nil, fmt.Errorf("CA generation %d: %w", c.Generation, err)
	}
	return next, nil
}
