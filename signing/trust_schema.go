package signing

import (
	"math"

	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// This file declares the fields of trust.yaml. The parser accepts only the fields that are declared
// here, and "make schemas" writes the declarations as a JSON Schema for editors.

var (
	textSchema   = yamlschema.Of(yamlschema.String)
	textsSchema  = yamlschema.List(textSchema)
	numberSchema = yamlschema.Range(1, math.MaxInt32)
	flagSchema   = yamlschema.Of(yamlschema.Boolean)
)

var trustSchema = yamlschema.Mapping(yamlschema.Fields{
	"version": numberSchema.About("The version of this file. Increase it with every change."),
	"root":    rootSchema.About("The persons who may change trust.yaml and keys/."),
	"signers": yamlschema.Map(signerSchema).About("The signers and their keys, by name."),
	"rules":   yamlschema.List(ruleSchema).About("Who approves which paths. For each changed path, only the last matching rule applies."),
	"revoked": yamlschema.List(revocationSchema).About("Keys that cannot sign anything new."),
	"allow":   yamlschema.List(allowSchema).About("The privileges of deployments. The default is none."),
	"history": yamlschema.Words("every-commit", "first-parent").
		About("With first-parent, commits on merged side branches need no signature. The default is every-commit."),
	"unsigned_commits": yamlschema.Words("refuse", "wait").
		About("With wait, a commit without a valid signature delays only the deployments that it changes. The default is refuse, which stops syncing."),
	"emergency_approvals": numberSchema.
		About("How many approvers of a deployment must sign maintenance, a replica count or a rollback. " +
			"By default, these need the same approvals as a commit."),
	"rollback_approvals": numberSchema.
		About("Like emergency_approvals, but only for a rollback. It has no effect if that field is set."),
	"downgrade_approvals": numberSchema.
		About("Like rollback_approvals, for a rollback that returns a web service with a volume to its old image."),
	"combine_approvals": flagSchema.
		About("If true, an approved change still counts after other approved changes, if they merge cleanly. Changes that were reviewed apart then run together."),
	"cloud_metadata": yamlschema.Words("open", "restricted").
		About("With restricted, containers need the privilege cloud-metadata to reach the cloud's metadata service. " +
			"That is the default."),
	"service_names": yamlschema.Words("cluster", "environment").
		About("With environment, a name such as db.shop resolves in the client's own environment if shop runs there. " +
			"That is the default."),
	"merges_approve":   flagSchema.About("If true, signing a merge on the branch approves all the merged changes."),
	"require_target":   flagSchema.About("If true, changes must be signed for this branch."),
	"images":           yamlschema.Words("any", "pinned").About("With pinned, every image reference needs a digest. The default is any."),
	"freshness":        freshnessSchema.About("Warns if the repository seems stale."),
	"cluster_keys":     clusterKeysSchema.About("Counters that rotate the cluster's own keys."),
	"cluster_sections": sectionsSchema().About("Lets other signers than root approve a guarded section of cluster.yaml."),
	"environments":     textsSchema.About("The names that env/ folders may use. Without this field, env/ is an ordinary folder."),
	"clusters":         yamlschema.Map(clusterSchema).About("The clusters that follow this repository, by name."),
	"reserved":         yamlschema.Map(reservedSchema).About("The domains and host ports that only one environment of a cluster may use, by environment."),
}, "version", "root", "signers").About("Who may change what in a JACO fleet, and how many approvals each change needs.")

var rootSchema = yamlschema.Mapping(yamlschema.Fields{
	"signers":   textsSchema.About("The names of the root signers, which must have the class person."),
	"threshold": numberSchema.About("How many root signers must approve. The default is 1."),
}, "signers")

var signerSchema = yamlschema.Mapping(yamlschema.Fields{
	"keys": textsSchema.About("Public keys, or paths of key files such as keys/alice.pub."),
	"class": yamlschema.Words(Person, Bot, Forge).
		About("The kind of signer. The default is person. A bot approves only its images and under rules that name it, and a forge is a git host."),
	"images":      textsSchema.About("For a bot. The deployments, such as shop@staging, whose images.env it may approve alone, in addition to the rules."),
	"valid_until": textSchema.About("The last day (2027-12-31) or the exact time until which the signer's signatures are valid."),
	"commits": yamlschema.Words("refuse", "propose").
		About("For a forge. With propose, its squash merges and other commits enter the history and approve nothing. The default is refuse."),
}, "keys")

var ruleSchema = yamlschema.Mapping(yamlschema.Fields{
	"paths":         textsSchema.About("Patterns. * matches within a path segment, and ** matches across segments."),
	"signers":       textsSchema.About("The signers who may approve. The default is all persons."),
	"approvals":     numberSchema.About("How many different signers must approve. The default is 1."),
	"environments":  textsSchema.About("The environments in which the rule applies. The default is all environments."),
	"image_tags_by": textsSchema.About("Forges with commits: propose that may change image tags without an approval."),
	"verified_in":   verifiedInSchema.About("Requires a receipt that the same files and images ran healthy in another environment."),
}, "paths")

var verifiedInSchema = yamlschema.Mapping(yamlschema.Fields{
	"environment": textSchema.About("The environment in which the change must have run."),
	"for":         textSchema.About("How long the change must have been healthy, such as 30m."),
}, "environment", "for")

var revocationSchema = yamlschema.Mapping(yamlschema.Fields{
	"key":         textSchema.About("The fingerprint: SHA256:… for SSH, or the full hexadecimal fingerprint for OpenPGP."),
	"compromised": flagSchema.About("If true, running revisions that the key approved become Suspect."),
	"since":       textSchema.About("With compromised, only revisions accepted from this date or time on become Suspect."),
	"reason":      textSchema.About("Why the key was revoked."),
}, "key")

var allowSchema = yamlschema.Mapping(yamlschema.Fields{
	"deployment":   textSchema.About(`The name of a folder under deployments/, or "*" for all deployments.`),
	"privileges":   textsSchema.About("Privileges such as privileged, bind:/srv/backup or network:proxy."),
	"environments": textsSchema.About("The environments in which the entry applies."),
}, "deployment", "privileges")

var freshnessSchema = yamlschema.Mapping(yamlschema.Fields{
	"max_age": textSchema.About("A duration such as 72h. JACO warns if no commit arrives for that long."),
})

var clusterKeysSchema = yamlschema.Mapping(yamlschema.Fields{
	"ca":     numberSchema.About("Increase this number to rotate the cluster CA. The default is 1."),
	"secret": numberSchema.About("Increase this number to rotate the cluster secret. The default is 1."),
})

var clusterSchema = yamlschema.Mapping(yamlschema.Fields{
	"id":           yamlschema.Of(yamlschema.String, yamlschema.Number).About("The cluster's ID, as 16 hexadecimal digits."),
	"environments": textsSchema.About("The environments that the cluster runs."),
	"ca":           textsSchema.About("Hashes of the cluster's CA, as sha256:…. Nodes with a certificate of such a CA may sign receipts."),
}, "id", "environments")

var reservedSchema = yamlschema.Mapping(yamlschema.Fields{
	"domains": textsSchema.About("Domains such as shop.example.com. *.example.com covers every name below example.com."),
	"ports": yamlschema.List(yamlschema.Of(yamlschema.String, yamlschema.Number)).
		About("Host ports such as 5432, or ranges such as 8000-8099, for both TCP and UDP."),
})

var sectionSchema = yamlschema.Mapping(yamlschema.Fields{
	"signers":   textsSchema.About("The signers who may approve a change of the section."),
	"approvals": numberSchema.About("How many of these signers must approve. The default is 1."),
}, "signers")

func sectionsSchema() yamlschema.Schema {
	sections := yamlschema.Fields{}
	for _, name := range GuardedSections() {
		sections[name] = sectionSchema.About("Who may change the section " + name + " of cluster.yaml.")
	}
	return yamlschema.Mapping(sections)
}
