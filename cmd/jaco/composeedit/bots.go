package composeedit

import (
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/signing"
)

// GrantImages adds deployments to the field "images" of a bot in a valid trust.yaml.
func GrantImages(text []byte, bot string, deployments ...string) ([]byte, error) {
	return edit(text, func(d *document) { d.grantImages(bot, deployments...) })
}

func (d *document) grantImages(bot string, deployments ...string) {
	d.addToList(d.mapping(d.mapping(d.root, "signers"), bot), "images", deployments)
}

// ReplaceBotRules replaces bot rules of a valid trust.yaml with grants. A rule that also lists other files is kept for those files.
func ReplaceBotRules(text []byte, stale []signing.StaleBotRule) ([]byte, error) {
	return edit(text, func(d *document) {
		rules := ownValue(d.root, "rules")
		for _, r := range stale {
			for _, bot := range r.Bots {
				d.grantImages(bot, r.Deployment)
			}
			for _, at := range r.Rules {
				paths := ownValue(rules.Content[at], "paths")
				paths.Content = slices.DeleteFunc(paths.Content, func(n *yaml.Node) bool { return n.Value == signing.ImagesPath(r.Deployment) })
			}
		}
		rules.Content = slices.DeleteFunc(rules.Content, func(rule *yaml.Node) bool { return len(ownValue(rule, "paths").Content) == 0 })
	})
}
