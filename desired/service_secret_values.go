package desired

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster/display"
)

// Encrypted variables may be used only in a service's environment, commands, healthcheck and labels, and as the source
// of a secret. Approvers and the privilege checks must be able to read every other field.

// misplacedSecret returns the message for a value with an encrypted variable in any other field.
func (x *expander) misplacedSecret(value string) string {
	name := "NAME"
	if text, _ := x.secretText(value, 0); len(text.variables()) > 0 {
		name = display.Shorten(text.variables()[0], maxQuoted)
	}
	return name + " is encrypted, but this field must be readable in git; move the variable to a plain file if it is not secret"
}

// refuseMisplacedSecrets checks the merged files, so a later file can replace an offending value. It leaves
// the labels to separateSecretFields, because the container may not get those of other proxies.
func (c *compilation) refuseMisplacedSecrets(tree *value, rep *report) {
	var walk func(v *value, name string)
	walk = func(v *value, name string) {
		isBackupCommand := strings.Contains(name, ".x-jaco-backup.dump.") || strings.Contains(name, ".x-jaco-backup.verify.")
		switch {
		case !hasPlaceholder(v.text):
		case isBackupCommand:
			rep.addf(v.line, name, "cannot contain an encrypted variable; in a command that is one string, write $$NAME to read the container's variable NAME")
		default:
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
