package desired

import (
	"fmt"

	"github.com/jaco-sh/jaco/desired/limit"
)

const (
	splitDeployment = "Move some services to another deployment."
	removeFiles     = "Move large files into an image or a volume, and remove unused files."
)

// The limits that a repository can grow into.
var (
	fileSizeLimit        = limit.Limit{Of: "file size", Max: MaxFileBytes, Bytes: true, Remedy: "Split the file, or move it into an image."}
	clusterFileSizeLimit = limit.Limit{Of: "file size", Max: MaxFileBytes, Bytes: true, Remedy: "Remove unused entries."}
	yamlNodesLimit       = limit.Limit{Of: "YAML nodes", Max: MaxNodes, Remedy: "Remove unused entries, or split a compose file into several files."}
	entriesLimit         = limit.Limit{Of: "entries in one list or mapping", Max: MaxEntries, Remedy: "Remove unused entries, or split the deployment."}
	variablesLimit       = limit.Limit{Of: "variables in one file", Max: MaxEntries, Remedy: "Split the file."}
	folderSizeLimit      = limit.Limit{Of: "folder size", Max: MaxTotalBytes, Bytes: true, Remedy: removeFiles}
	folderFilesLimit     = limit.Limit{Of: "files", Max: MaxFiles, Remedy: removeFiles}
	mountedLimit         = limit.Limit{Of: "mounted files", Max: MaxMountedBytes, Bytes: true, Remedy: removeFiles}
	expandedLimit        = limit.Limit{Of: "values after expanding variables", Max: MaxExpandedBytes, Bytes: true, Remedy: splitDeployment}
	readLimit            = limit.Limit{Of: "read budget", Max: MaxReadBytes, Bytes: true, Remedy: splitDeployment}
	composeLimit         = limit.Limit{Of: "compose files", Max: MaxComposeFiles, Remedy: "Merge some of the files."}
	servicesLimit        = limit.Limit{Of: "services", Max: MaxServices, Remedy: splitDeployment}
	portsLimit           = limit.Limit{Of: "published ports", Max: MaxPorts, Remedy: splitDeployment}
	optionsLimit         = limit.Limit{Of: "headers and pages of routes", Max: maxOptionBytes, Bytes: true,
		Remedy: "Make them smaller, or remove them from some routes."}
	replicasLimit = limit.Limit{Of: "replicas", Max: MaxReplicas, Remedy: "Split the service into several services."}
	secretsLimit  = limit.Limit{Of: "encrypted files", Max: MaxSecretBytes, Bytes: true, Remedy: "Remove the secrets that the service does not use."}
)

// checkLimit records a warning if the report's file is close to a limit. A line of 0 refers to the
// whole file.
func (r *report) checkLimit(l limit.Limit, line, used int) {
	if !l.Near(int64(used)) {
		return
	}
	subject := sanitize(r.file)
	if line > 0 {
		subject = fmt.Sprintf("%s:%d", subject, line)
	}
	r.nearLimits.Check(l, subject, int64(used))
}

// checkDeploymentLimit records a warning if the deployment is close to a limit.
func (b *builder) checkDeploymentLimit(l limit.Limit, used int) {
	b.rep.nearLimits.Check(l, "deployment "+b.name, int64(used))
}

// checkServiceLimit records a warning if a service is close to a limit.
func (b *builder) checkServiceLimit(l limit.Limit, service string, used int) {
	b.rep.nearLimits.Check(l, "service "+b.name+"/"+service, int64(used))
}

// nearLimits checks the totals of a compiled deployment. It returns the resulting warnings, and
// the warnings that were recorded during the compilation.
func (b *builder) nearLimits(d *Deployment) limit.Warnings {
	ports := 0
	for i := range d.Services {
		s := &d.Services[i]
		ports += len(s.Container.Ports)
		b.checkServiceLimit(replicasLimit, s.Name, s.Replicas)
	}
	b.checkDeploymentLimit(portsLimit, ports)
	b.checkDeploymentLimit(servicesLimit, len(d.Services))
	b.checkDeploymentLimit(folderSizeLimit, int(d.Size.Bytes))
	b.checkDeploymentLimit(folderFilesLimit, d.Size.Files)
	b.checkDeploymentLimit(mountedLimit, b.mounted)
	b.checkDeploymentLimit(expandedLimit, b.expander.spent)
	b.checkDeploymentLimit(composeLimit, len(*b.rep.sources))
	b.rep.nearLimits.Check(readLimit, "deployment "+b.name, b.budget.spent)
	return *b.rep.nearLimits
}

// NearLimits returns the warnings for s, the size of all deployments together, given its limit.
func (s Size) NearLimits(most Size) limit.Warnings {
	var ws limit.Warnings
	ws.Check(limit.Limit{Of: "the size of all deployments", Max: most.Bytes, Bytes: true, Remedy: removeFiles}, "the fleet", s.Bytes)
	ws.Check(limit.Limit{Of: "files in all deployments", Max: int64(most.Files), Remedy: removeFiles}, "the fleet", int64(s.Files))
	return ws
}
