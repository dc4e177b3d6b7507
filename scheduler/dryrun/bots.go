package dryrun

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// botVariableWarnings warns of each deployment that reads images.env as an env file, although a bot can change that file
// alone. It omits the deployments for which neither the files nor those bots change.
func botVariableWarnings(old, next metadataInput, now time.Time) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(next.deployments)) {
		d := next.deployments[name]
		if d.SharedTags == nil {
			continue
		}
		bots := imageBots(next.trust.For(next.position, name), d, now)
		isUnchanged := old.deployments[name] == d && slices.Equal(bots, imageBots(old.trust.For(old.position, name), d, now))
		if len(bots) > 0 && !isUnchanged {
			warnings = append(warnings, fmt.Sprintf("%s reads images.env as an env file, so the bot %s can set other variables than image tags without an approval\n"+
				"Remove images.env from `environment` in jaco.yaml and from `env_file`. Services with x-jaco-update still get their tags.",
				d.Reference(), strings.Join(bots, " or ")))
		}
	}
	return warnings
}

// imageBots returns the bots whose signature is enough for the deployment's own or shared images.env.
func imageBots(trust *signing.Trust, d *desired.Deployment, now time.Time) (bots []string) {
	folder, _ := signing.SplitQualifiedName(d.Reference())
	for _, s := range trust.Signers {
		approves := func(deployment string) bool { return trust.ApprovesAlone(s.Name, signing.ImagesPath(deployment), now) }
		if s.Class == signing.Bot && (approves(d.Reference()) || approves(folder)) {
			bots = append(bots, s.Name)
		}
	}
	return bots
}
