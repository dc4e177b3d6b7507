package desired

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired/sops"
)

// withReader returns a dotenv file with one more reader.
func withReader(file string) string {
	return file + "sops_age__list_9__map_enc=key\nsops_age__list_9__map_recipient=age1new\n"
}

func TestReadersChangeNoSpec(t *testing.T) {
	file := encryptedEnv(t, "DB", "one")
	for use, fields := range map[string]string{
		"secret":          "    secrets: [s]\nsecrets: {s: {file: secrets.sops.env}}\n",
		"env file":        "    env_file: secrets.sops.env\n",
		"with an alias":   "    env_file: secrets.sops.env\n    container_name: other\n",
		"variable":        "    environment: {A: $DB}\n",
		"command":         "    command: [run, $DB]\n",
		"secret variable": "    secrets: [s]\nsecrets: {s: {environment: DB}}\n",
	} {
		t.Run(use, func(t *testing.T) {
			compile := func(file string, options Options) *Deployment {
				t.Helper()
				options.Ungated = true
				d, err := CompileWith(
					variableFolder(t, service(fields), "secrets.sops.env", file),
					"shop",
					"deployments/shop",
					options,
				)
				if err != nil {
					t.Fatal(err)
				}
				return d
			}
			for _, first := range []*Deployment{compile(file, Options{}), compile(file, Options{IgnoreReaders: true})} {
				options := Options{IgnoreReaders: true, KeptDigests: Options{}.KeptDigestsAfter(first)}
				for _, same := range []string{file, withReader(file)} {
					next := compile(same, options)
					if next.Services[0].SpecHash != first.Services[0].SpecHash || len(Diff(first, next)) > 0 {
						t.Errorf("the same values change the service: %v", Diff(first, next))
					}
				}
				next := compile(encryptedEnv(t, "DB", "two"), options)
				if next.Services[0].SpecHash == first.Services[0].SpecHash ||
					!ChangesOnlySecrets(first, next, first.Services[0].Name) {
					t.Errorf("a new value causes the changes %v", Diff(first, next))
				}
			}
		})
	}
}

func TestReadersChangeAMountedCiphertext(t *testing.T) {
	compose := service("    configs: [c]\nconfigs: {c: {file: secrets.sops.env}}\n")
	hashes := map[string]bool{}
	for _, file := range []string{encryptedEnv(t, "DB", "one"), withReader(encryptedEnv(t, "DB", "one"))} {
		folder := variableFolder(t, compose, "secrets.sops.env", file)
		d, err := CompileWith(folder, "shop", "deployments/shop", Options{Ungated: true, IgnoreReaders: true})
		if err != nil {
			t.Fatal(err)
		}
		hashes[d.Services[0].SpecHash] = true
	}
	if len(hashes) != 2 {
		t.Error("the container keeps the old bytes of its config")
	}
}

// TestValueIDIsFrozen fails if an upgrade would replace the users of secrets that were accepted since release 0.9.
func TestValueIDIsFrozen(t *testing.T) {
	const want = "bm9uY2U= 3 str"
	if got := sops.ValueID("ENC[AES256_GCM,data:YWI=,iv:bm9uY2U=,tag:dGFn,type:str]"); got != want {
		t.Errorf("the ID is %q, want %q", got, want)
	}
}

// TestValuesKeyIsFrozen fails if an upgrade would replace the users of secrets.
func TestValuesKeyIsFrozen(t *testing.T) {
	file := EncryptedFile{
		Path: "deployments/shop/a.sops.yaml",
		Data: "a: {b: [text, 1, 1.5, true, null]}\nsops: {mac: m, lastmodified: '2027-01-01T00:00:00Z', age: [{recipient: r, enc: e}]}\n",
	}
	digests := secretDigests{hashesCiphertexts: true}
	const want = "c25c1a84a585c71474cc1495a1b3e8d81a079b510f4a7b883de71c6398cf5022"
	if got := hex.EncodeToString(digests.fileKey(file)); got != want {
		t.Errorf("the key is %s, want %s", got, want)
	}
	file.Data = strings.Replace(file.Data, "mac: m", "mac: n", 1)
	if hex.EncodeToString(digests.fileKey(file)) == want {
		t.Error("the key ignores the MAC")
	}
}
