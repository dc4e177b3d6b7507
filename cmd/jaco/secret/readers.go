package secret

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// deployment is a deployment that reads the file.
type deployment struct {
	unit        string // its name on the cluster
	name        string // the name that users write
	environment string // whose rules apply
	key         rpc.Recipient
}

// readerList holds the readers of a file. They come only from the policy in force, from the approved version of the file, and
// from the command's flags. The content in the working tree can only take readers away.
type readerList struct {
	cluster     *secretfile.Cluster
	at          secretfile.Location
	now         time.Time
	deployments []deployment
	keys        []string          // the recipients besides the deployments
	others      map[string]string // the names of the folder's other environments, by recipient
	approved    []*sops.File      // the version of each deployment; nil unless all have one
	notes       []string
}

// chooseReaders returns the readers of a file. The parameter current is its content in the working tree, or nil.
func chooseReaders(ctx context.Context, f *file, cluster *secretfile.Cluster, current *sops.File, options flags) (*readerList, error) {
	l := &readerList{cluster: cluster, at: secretfile.Locate(cluster.Trust, f.path), now: time.Now(), others: map[string]string{}}
	if err := l.findDeployments(ctx, f.root, options.environments); err != nil {
		return nil, err
	}
	approved, isApproved, err := l.approvedKeys()
	if err != nil {
		return nil, err
	}
	if approved, err = cluster.WithoutFormerSigners(ctx, approved); err != nil {
		return nil, err
	}
	approved = cluster.WithoutForeignKeys(ctx, f.path, approved)
	switch approvers := l.approverKeys(current == nil && !isApproved); {
	case len(options.readers) > 0:
		if err := l.selectSigners(slices.Concat(approvers, approved), options.readers); err != nil {
			return nil, err
		}
	case isApproved && f.isCommitted(ctx): // anyone may have committed that content
		l.keys = slices.DeleteFunc(approved, l.isOfNonApprover)
	case isApproved:
		l.keys = stillListed(slices.DeleteFunc(approved, l.isOfNonApprover), current)
	default:
		l.keys = stillListed(approvers, current)
	}
	for _, key := range options.keys {
		if _, err := cli.ParseRecipient(readers.Normalize(key)); err != nil {
			return nil, cli.Usagef("%v", err)
		}
		if name := cluster.ForeignKeys(ctx, f.path)[readers.Normalize(key)]; name != "" {
			return nil, cli.WithHint(cli.Usagef("--age names the key of %s, which may not read %s", name, f.path),
				"To share a secret, put it outside of env/, and name its environments with --environment.")
		}
		l.keys = append(l.keys, readers.Normalize(key))
	}
	slices.Sort(l.keys)
	l.keys = slices.Compact(l.keys)
	l.noteDropped(current)
	if !slices.ContainsFunc(l.keys, func(key string) bool { return l.others[key] == "" }) {
		return nil, cli.WithHint(fmt.Errorf("no person could read %s, but a recovery or an export needs a reader", f.path),
			"Name signers with --readers, or add a public key with --age. Security keys and OpenPGP keys cannot decrypt.")
	}
	return l, nil
}

// environmentsOf returns the environments that read the file, or only "" for a folder without environments.
func (l *readerList) environmentsOf(root string, named []string) ([]string, error) {
	trust := l.cluster.Trust
	present := slices.DeleteFunc(slices.Clone(trust.Environments), func(name string) bool {
		_, err := os.Stat(filepath.Join(root, "deployments", l.at.Folder, "env", name))
		return err != nil
	})
	hasEnvironments := len(present) > 0
	for _, unit := range slices.Backward(l.cluster.Users(l.at)) { // production may run the shared files without a folder in env/
		_, environment := l.cluster.Position.Locate(unit)
		present = slices.Insert(slices.DeleteFunc(present, func(name string) bool { return name == environment }), 0, environment)
	}
	_, rest, _ := strings.Cut(l.at.Path, "deployments/"+l.at.Folder+"/")
	var own []string // the files that replace this one
	for _, environment := range present {
		file := path.Join("deployments", l.at.Folder, desired.EnvironmentPath(environment, rest))
		if _, err := os.Stat(filepath.Join(root, file)); err == nil && (len(named) == 0 || slices.Contains(named, environment)) {
			own = append(own, file)
		}
	}
	switch {
	case l.at.Folder == "":
		return nil, cli.Usagef("%s is not in the folder of a deployment, such as deployments/shop", l.at.Path)
	case l.at.Environment != "" && slices.ContainsFunc(named, func(name string) bool { return name != l.at.Environment }):
		return nil, cli.Usagef("only the environment %s reads %s, so omit --environment", l.at.Environment, l.at.Path)
	case l.at.Environment != "":
		return []string{l.at.Environment}, nil
	case len(trust.Environments) > 0 && strings.HasPrefix(rest, "env/"):
		return nil, cli.Usagef("%s is in no environment of the trust policy in force, which declares %s", l.at.Path, strings.Join(trust.Environments, ", "))
	case len(trust.Environments) == 0 && strings.HasPrefix(rest, "env/") && declaresEnvironments(root):
		return nil, cli.WithHint(errors.New("the trust policy in force declares no environments, unlike the trust.yaml of your clone"),
			"Push that policy first. If it waits for approval, `jaco audit review trust` shows it.")
	case len(own) > 0 && (len(named) == 0 || len(own) == len(named)):
		return nil, cli.WithHint(cli.Usagef("%s is replaced by a file in env/", l.at.Path), "Use "+strings.Join(own, " or ")+".")
	case len(named) > 0:
		return slices.Compact(slices.Sorted(slices.Values(named))), nil
	case hasEnvironments:
		return nil, cli.WithHint(cli.Usagef("%s is shared by %s", l.at.Path, cli.DescribeEnvironments(present)),
			"Put the secret in env/NAME/, or in env/"+secretfile.AllPreviews+"/ for all previews, or name each environment that may read it with --environment.\n"+
				"If only "+present[0]+" needs it, add: --environment "+present[0])
	}
	return []string{""}, nil
}

// declaresEnvironments reports whether the trust.yaml in a clone is valid and has environments.
func declaresEnvironments(root string) bool {
	read := func(path string) ([]byte, error) { return os.ReadFile(filepath.Join(root, path)) }
	text, _ := read(cli.TrustFile) // a missing file is invalid
	trust, err := signing.ParseTrust(text, read)
	return err == nil && len(trust.Environments) > 0
}

func (l *readerList) findDeployments(ctx context.Context, root string, named []string) error {
	environments, err := l.environmentsOf(root, named)
	if err != nil {
		return err
	}
	pinned := l.cluster.Position.Environments
	for _, environment := range environments {
		d := deployment{name: signing.QualifiedName(l.at.Folder, environment), unit: signing.UnitName(pinned, l.at.Folder, environment)}
		if d.unit == "" {
			return cli.WithHint(fmt.Errorf("this cluster does not run the environment %s", environment),
				"Select that environment's cluster with --context; `jaco bootstrap context` lists the contexts.")
		}
		if folder, _ := signing.SplitUnitName(pinned, l.at.Folder); folder != l.at.Folder || folder == signing.ClusterUnit {
			return cli.Usagef("%s is not a valid name for a deployment", l.at.Folder)
		}
		_, d.environment = signing.SplitUnitName(pinned, d.unit)
		if d.key, err = l.cluster.Node.QueryRecipient(ctx, rpc.RecipientQuery{Unit: d.unit}); err != nil {
			return err
		}
		l.deployments = append(l.deployments, d)
	}
	for _, environment := range pinned {
		// A limited token may not ask for the other environments, which are then shown as keys.
		if other, err := l.cluster.Node.QueryRecipient(ctx, rpc.RecipientQuery{Unit: signing.UnitName(pinned, l.at.Folder, environment)}); err == nil {
			l.others[other.Key] = signing.QualifiedName(l.at.Folder, environment)
		}
	}
	return nil
}

// isOwn reports whether a recipient is the current or an earlier key of a deployment that reads the file.
func (l *readerList) isOwn(key string) bool {
	return slices.ContainsFunc(l.deployments, func(d deployment) bool { return d.key.Key == key || slices.Contains(d.key.Earlier, key) })
}

// approvedKeys returns the recipients that the file has in the approved revision of every deployment that reads it.
func (l *readerList) approvedKeys() (keys []string, isApproved bool, err error) {
	var versions []*sops.File
	for i, d := range l.deployments {
		data, err := l.cluster.Approved(d.unit, l.at.Path)
		if err != nil {
			return nil, false, err
		}
		parsed, invalid := sops.Parse(l.at.Path, data)
		if invalid != nil {
			return nil, false, nil //nolint:nilerr // a missing or invalid file has no approved readers
		}
		versions = append(versions, parsed)
		holders := secretfile.Holders(parsed)
		if i == 0 {
			keys = holders
		}
		keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return l.isOwn(key) || !slices.Contains(holders, key) })
	}
	l.approved = versions
	return keys, true, nil
}

// approverKeys returns the recipients of the people who may approve the file for every deployment that reads it. If explain
// is set, it adds a note for each of them who cannot decrypt.
func (l *readerList) approverKeys(explain bool) (keys []string) {
	trust := l.cluster.Trust
	for i := range trust.Signers {
		s := &trust.Signers[i]
		if s.Class != signing.Person || !readers.CanSign(trust, s, l.now) || !l.mayApprove(s) {
			continue
		}
		own := readers.RecipientsOf(trust, s, l.now)
		if len(own) == 0 && explain {
			l.notes = append(l.notes, s.Name+" cannot read it, because that kind of signing key cannot decrypt; see `jaco bootstrap signer add --age`.")
		}
		keys = append(keys, own...)
	}
	return keys
}

// mayApprove reports whether a signer may approve the file for every deployment that reads it.
func (l *readerList) mayApprove(s *signing.Signer) bool {
	return !slices.ContainsFunc(l.deployments, func(d deployment) bool { return !l.cluster.Trust.In(d.environment).MayApprove(l.at.Path, s.Name) })
}

// isOfNonApprover reports whether a recipient belongs to a signer who may not approve the file.
func (l *readerList) isOfNonApprover(key string) bool {
	s := readers.Owner(l.cluster.Trust, key)
	return s != nil && !l.mayApprove(s)
}

// selectSigners keeps only the keys of the named signers, and of the folder's other environments.
func (l *readerList) selectSigners(allowed, names []string) error {
	for _, name := range names {
		own := slices.DeleteFunc(slices.Clone(allowed), func(key string) bool { return readers.Name(key, l.cluster.Trust) != name })
		if len(own) == 0 {
			return cli.Usagef("--readers: %s is no signer who may approve %s, or has no key that can decrypt", name, l.at.Path)
		}
		l.keys = append(l.keys, own...)
	}
	l.keys = append(l.keys, slices.DeleteFunc(allowed, func(key string) bool { return l.others[key] == "" })...)
	return nil
}

// stillListed returns the keys that the file in the working tree lists, so that an uncommitted removal of a reader stays.
func stillListed(keys []string, current *sops.File) []string {
	if current == nil {
		return keys
	}
	listed := readers.Listed(current)
	return slices.DeleteFunc(keys, func(key string) bool { return !slices.Contains(listed, key) })
}

// noteDropped names the recipients that the file in the working tree loses.
func (l *readerList) noteDropped(current *sops.File) {
	if current == nil {
		return
	}
	dropped := slices.DeleteFunc(readers.Listed(current), func(key string) bool { return l.isOwn(key) || slices.Contains(l.keys, key) })
	for _, key := range dropped {
		if l.isOfNonApprover(key) {
			l.notes = append(l.notes, readers.Name(key, l.cluster.Trust)+" may not approve this file, and is no longer a reader. "+
				"To share it anyway, repeat the command with: --age "+status.ShellQuote(key))
		}
	}
	if dropped = slices.DeleteFunc(dropped, l.isOfNonApprover); len(dropped) > 0 {
		l.notes = append(l.notes, "No longer listed: "+joinReaders(l.namesOf(dropped))+
			". A reader stays only if an approved version of the file has it, or if you name it with --readers or --age.")
	}
}

func (l *readerList) recipients() (all []string) {
	for _, d := range l.deployments {
		all = append(all, d.key.Key)
	}
	return append(all, slices.DeleteFunc(slices.Clone(l.keys), l.isOwn)...)
}

func (l *readerList) names() (names []string) {
	for _, d := range l.deployments {
		names = append(names, d.name)
	}
	return append(names, l.namesOf(l.keys)...)
}

func (l *readerList) namesOf(keys []string) (names []string) {
	for _, key := range keys {
		if name := l.others[key]; name != "" {
			names = append(names, name)
		} else if name := l.cluster.FormerOwner(key); name != "" && readers.Owner(l.cluster.Trust, key) == nil {
			names = append(names, "a former key of "+name)
		} else {
			names = append(names, readers.Name(key, l.cluster.Trust))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func describeKeys(keys []string) (names []string) {
	for _, key := range keys {
		names = append(names, readers.Name(readers.Normalize(key)))
	}
	return names
}

func joinReaders(names []string) string { return terminal.Sanitize(strings.Join(names, ", ")) }
