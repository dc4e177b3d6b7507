package stackimport

import (
	"encoding/json"
	"path"
	"strings"
)

// addEncryptedVariables adds the files that hold the secret variables of an env file, and returns their names.
func (d *deployment) addEncryptedVariables(envFile string, values map[string]string) []string {
	if len(values) == 0 {
		return nil
	}
	quoted := map[string]string{}
	for name, value := range values {
		switch {
		case bareValue.MatchString(value):
			quoted[name] = value
		case strings.ContainsAny(value, "'\n"):
			quoted[name] = `"` + value + `"`
		default:
			quoted[name] = "'" + value + "'"
		}
	}
	stem := strings.TrimSuffix(path.Base(envFile), ".env")
	if stem == "" {
		stem = "secrets"
	}
	name := d.unusedName(path.Join(path.Dir(envFile), strings.TrimPrefix(stem, ".")+".sops.env"))
	d.secrets[name], _ = json.Marshal(quoted) // a map of strings always encodes
	return []string{name}
}
