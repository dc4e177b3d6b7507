package composeedit

// GrantImages adds deployments to the field "images" of a bot in a valid trust.yaml.
func GrantImages(text []byte, bot string, deployments ...string) ([]byte, error) {
	return edit(text, func(d *document) {
		d.addToList(d.mapping(d.mapping(d.root, "signers"), bot), "images", deployments)
	})
}
