package stackimport

import (
	"cmp"
	"encoding/json"
	"path"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// addEncryptedVariables adds the files that hold the secret variables of an env file, and returns their names.
// Each variable goes into the first format that keeps its value through `sops edit`.
func (d *deployment) addEncryptedVariables(envFile string, values map[string]string) (names []string) {
	byExtension := map[string]map[string]string{"env": {}, "yaml": {}, "json": {}}
	for name, value := range values {
		if quoted, ok := desired.QuoteEncryptedValue(name, value); ok {
			byExtension["env"][name] = quoted
		} else if sops.SurvivesEdit(sops.YAML, name, value) {
			byExtension["yaml"][name] = value
		} else {
			byExtension["json"][name] = value
		}
	}
	stem := strings.TrimPrefix(cmp.Or(strings.TrimSuffix(path.Base(envFile), ".env"), "secrets"), ".")
	for _, extension := range []string{"env", "yaml", "json"} {
		if len(byExtension[extension]) > 0 {
			name := d.unusedName(path.Join(path.Dir(envFile), stem+".sops."+extension))
			d.secrets[name], _ = json.Marshal(byExtension[extension]) // a map of strings always encodes
			names = append(names, name)
		}
	}
	return names
}
