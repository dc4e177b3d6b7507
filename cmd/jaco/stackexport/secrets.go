package stackexport

import (
	"fmt"
	"maps"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// decryptFunc decrypts the files of one deployment.
type decryptFunc func(desired.EncryptedFile) (*sops.Plaintext, error)

// resolveSecrets inserts the encrypted variables into the container's environment, commands and labels, in
// the same order as a node. It returns the content of each element of c.Secrets.
func resolveSecrets(decrypt decryptFunc, c *desired.Container) (contents []string, err error) {
	environment, variables := map[string]string{}, map[string]string{}
	maps.Copy(environment, c.Environment)
	if err := addVariables(decrypt, environment, c.SecretEnvironment); err != nil {
		return nil, err
	}
	if err := addVariables(decrypt, variables, c.SecretSources); err != nil {
		return nil, err
	}
	for name, text := range c.SecretValues {
		if environment[name], err = text.Resolve(variables); err != nil {
			return nil, fmt.Errorf("environment.%s: %w", name, err)
		}
	}
	c.Environment = environment
	for i := range c.Secrets {
		content, err := readSecret(decrypt, &c.Secrets[i], variables)
		if err != nil {
			return nil, err
		}
		contents = append(contents, content)
	}
	return contents, c.ResolveSecretFields(variables)
}

// addVariables adds the listed variables of encrypted files to a map.
func addVariables(decrypt decryptFunc, to map[string]string, files []desired.SecretEnvironment) error {
	for _, f := range files {
		plain, err := decrypt(f.File)
		if err != nil {
			return err
		}
		values, err := plain.Variables()
		if err != nil {
			return fmt.Errorf("%s: %w", f.File.Path, err)
		}
		for _, name := range f.Names {
			to[name] = values[name]
		}
	}
	return nil
}

func readSecret(decrypt decryptFunc, s *desired.Secret, variables map[string]string) (string, error) {
	if s.Value != nil {
		return s.Value.Resolve(variables)
	}
	plain, err := decrypt(s.File)
	if err != nil {
		return "", err
	}
	data, err := plain.Bytes()
	return string(data), err
}
