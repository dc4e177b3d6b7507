package stackexport

import (
	"fmt"
	"maps"

	"github.com/jaco-sh/jaco/desired"
)

// resolveSecrets inserts the encrypted variables into the container's environment, commands and labels, in
// the same order as a node. It returns the content of each element of c.Secrets.
func resolveSecrets(in *Input, c *desired.Container) (contents []string, err error) {
	environment, variables := map[string]string{}, map[string]string{}
	maps.Copy(environment, c.Environment)
	if err := addVariables(in, environment, c.SecretEnvironment); err != nil {
		return nil, err
	}
	if err := addVariables(in, variables, c.SecretSources); err != nil {
		return nil, err
	}
	for name, text := range c.SecretValues {
		if environment[name], err = text.Resolve(variables); err != nil {
			return nil, fmt.Errorf("environment.%s: %w", name, err)
		}
	}
	c.Environment = environment
	for i := range c.Secrets {
		content, err := readSecret(in, &c.Secrets[i], variables)
		if err != nil {
			return nil, err
		}
		contents = append(contents, content)
	}
	return contents, c.ResolveSecretFields(variables)
}

// addVariables adds the listed variables of encrypted files to a map.
func addVariables(in *Input, to map[string]string, files []desired.SecretEnvironment) error {
	for _, f := range files {
		plain, err := in.Decrypt(f.File)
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

func readSecret(in *Input, s *desired.Secret, variables map[string]string) (string, error) {
	if s.Value != nil {
		return s.Value.Resolve(variables)
	}
	plain, err := in.Decrypt(s.File)
	if err != nil {
		return "", err
	}
	data, err := plain.Bytes()
	return string(data), err
}
