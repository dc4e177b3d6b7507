package desired

import (
	"fmt"
	"maps"
	"slices"
)

// Encrypted variables may be used only in a service's environment, commands, healthcheck and labels, and as the source
// of a secret. Approvers and the privilege checks must be able to read every other field.

// misplacedSecret returns the message for a value with an encrypted variable in any other field.
func (x *expander) misplacedSecret(value string) string {
	name := "NAME"
	if text, _ := x.secretText(value, 0); len(text.variables()) > 0 {
		name = truncate(text.variables()[0], maxQuoted)
	}
	return name + " is encrypted, but approvers must be able to read this field; move the variable to a plain file if it is not secret"
}

// refuseMisplacedSecrets checks the merged files, so a later file can replace an offending value. It leaves
// the labels to separateSecretFields, because the container may not get those of other proxies.
func (c *compilation) refuseMisplacedSecrets(tree *value, rep *report) {
	var walk func(v *value, name string)
	walk = func(v *value, name string) {
		if hasPlaceholder(v.text) {
			rep.addf(v.line, name, "%s", c.expander.misplacedSecret(v.text))
		}
		for _, e := range v.entries {
			walk(e.value, join(name, e.key))
		}
		for i, item := range v.items {
			walk(item, fmt.Sprintf("%s[%d]", name, i))
		}
	}
	for _, section := range tree.entries {
		if section.key != "services" {
			walk(section.value, section.key)
		}
	}
	for _, service := range tree.child("services").entries {
		for _, field := range service.value.entries {
			name := "services." + service.key + "." + field.key
			switch field.key {
			case "environment", "command", "entrypoint", "labels":
			case "healthcheck":
				for _, e := range field.value.entries {
					if e.key != "test" {
						walk(e.value, join(name, e.key))
					}
				}
			default:
				walk(field.value, name)
			}
		}
	}
}

// refuseSecret reports a problem at a field if its value contains an encrypted variable.
func (b *builder) refuseSecret(value string, steps ...string) {
	if hasPlaceholder(value) {
		b.failf(steps, "%s", b.expander.misplacedSecret(value))
	}
}

// separateSecretValues moves the variables that contain encrypted variables from c.Environment to
// c.SecretValues.
func (b *builder) separateSecretValues(service string, c *Container) {
	for _, name := range slices.Sorted(maps.Keys(c.Environment)) {
		if !hasPlaceholder(c.Environment[name]) {
			continue
		}
		if c.SecretValues == nil {
			c.SecretValues = map[string]SecretText{}
			b.need(PrivilegeEnvSecrets, "an encrypted variable in environment is exposed in Docker's container configuration", "services", service, "environment", name)
		}
		c.SecretValues[name] = b.secretText(c.Environment[name], "services", service, "environment", name)
		delete(c.Environment, name)
	}
}

// secretText converts the value of a field, and reports a problem if it exceeds a limit.
func (b *builder) secretText(value string, steps ...string) SecretText {
	text, err := b.expander.secretText(value, 0)
	if err != nil {
		b.failf(steps, "%s", err)
	}
	return text
}

// checkHiddenSecret is called for each entry of a service's environment. It reports an entry that gets no
// value, although an encrypted env_file of the service has the variable. Such a file does not supply ${VAR}.
func (b *builder) checkHiddenSecret(service, name string, hasValue bool, encrypted []string) {
	const advice = "an env_file does not supply values for ${VAR}; also list the file under `environment` in " + OverlayFile + ", or remove this entry"
	steps := []string{"services", service, "environment", name}
	if _, found := slices.BinarySearch(encrypted, name); found && !hasValue {
		b.warnf(steps, "removes the secret %s of the encrypted env_file, because %s", truncate(name, maxQuoted), advice)
	}
	for _, variable := range b.unset[locate(b.tree, steps).line] {
		if _, found := slices.BinarySearch(encrypted, variable); found && !b.legacy {
			b.failf(steps, "the secret %s would be empty, because %s", truncate(variable, maxQuoted), advice)
		}
	}
}
