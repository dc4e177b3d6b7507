package desired

import (
	"strings"
	"testing"
)

// withNewDataKey returns a result of encryptedEnv as SOPS writes it after a rotation: each value keeps its nonce.
func withNewDataKey(file string) string {
	rotation := strings.NewReplacer("data:one,", "data:new,", "tag:AA==", "tag:BB==", "sops_mac=", "sops_mac=new")
	return rotation.Replace(file)
}

func TestNewDataKeyChangesNoSpec(t *testing.T) {
	file := encryptedEnv(t, "DB", "one")
	for use, fields := range map[string]string{
		"secret":          "    secrets: [s]\nsecrets: {s: {file: secrets.sops.env}}\n",
		"env file":        "    env_file: secrets.sops.env\n",
		"variable":        "    environment: {A: $DB}\n",
		"command":         "    command: [run, $DB]\n",
		"secret variable": "    secrets: [s]\nsecrets: {s: {environment: DB}}\n",
	} {
		t.Run(use, func(t *testing.T) {
			compile := func(file string, options Options) *Deployment {
				t.Helper()
				options.Ungated = true
				folder := variableFolder(t, service(fields), "secrets.sops.env", file)
				d, err := CompileWith(folder, "shop", "deployments/shop", options)
				if err != nil {
					t.Fatal(err)
				}
				return d
			}
			byCiphertext := Options{IgnoreReaders: true, HashCiphertexts: true}
			if len(Diff(compile(file, byCiphertext), compile(withNewDataKey(file), byCiphertext))) == 0 {
				t.Error("the earlier rules ignore a new data key")
			}
			whole := compile(file, Options{})
			upgraded := byCiphertext
			upgraded.KeptDigests = byCiphertext.KeptDigestsAfter(whole)
			for rules, first := range map[string]*Deployment{
				"whole file":           whole,
				"ciphertexts":          compile(file, byCiphertext),
				"upgraded ciphertexts": compile(withReader(file), upgraded),
				"nonces":               compile(file, Options{IgnoreReaders: true}),
			} {
				options := Options{IgnoreReaders: true, KeptDigests: Options{}.KeptDigestsAfter(first)}
				next := compile(withNewDataKey(file), options)
				if next.Services[0].SpecHash != first.Services[0].SpecHash || len(Diff(first, next)) > 0 {
					t.Errorf("%s: a new data key changes the service: %v", rules, Diff(first, next))
				}
				next = compile(encryptedEnv(t, "DB", "two"), options)
				if next.Services[0].SpecHash == first.Services[0].SpecHash {
					t.Errorf("%s: a new value keeps the spec", rules)
				}
			}
		})
	}
}
