package desired

import (
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/desired/limit"
	"github.com/jaco-sh/jaco/desired/secretguess"
)

// fieldReporter records the problems, warnings and privileges of a compose file's fields. The parameter
// steps is a field's path.
type fieldReporter interface {
	failf(steps []string, format string, args ...any)
	warnf(steps []string, format string, args ...any)
	need(privilege, why string, steps ...string)
	checkServiceLimit(l limit.Limit, service string, used int)
}

// secretChecker checks how services use encrypted variables and files, and separates the encrypted
// variables from the readable fields. It reads no files.
type secretChecker struct {
	report   fieldReporter
	tree     *value // the merged compose files
	expander *expander
	unset    map[int][]string // see compilation.unset
	legacy   bool             // see Options.Legacy
}

// refuseSecret reports a problem at a field if its value contains an encrypted variable.
func (s *secretChecker) refuseSecret(value string, steps ...string) {
	if hasPlaceholder(value) {
		s.report.failf(steps, "%s", s.expander.misplacedSecret(value))
	}
}

// separateSecretValues moves the variables that contain encrypted variables from c.Environment to
// c.SecretValues.
func (s *secretChecker) separateSecretValues(service string, c *Container) {
	for _, name := range slices.Sorted(maps.Keys(c.Environment)) {
		if !hasPlaceholder(c.Environment[name]) {
			continue
		}
		if c.SecretValues == nil {
			c.SecretValues = map[string]SecretText{}
			s.report.need(PrivilegeEnvSecrets, "an encrypted variable in environment is exposed in Docker's container configuration", "services", service, "environment", name)
		}
		c.SecretValues[name] = s.secretText(c.Environment[name], "services", service, "environment", name)
		delete(c.Environment, name)
	}
}

// secretText converts the value of a field, and reports a problem if it exceeds a limit.
func (s *secretChecker) secretText(value string, steps ...string) SecretText {
	text, err := s.expander.secretText(value, 0)
	if err != nil {
		s.report.failf(steps, "%s", err)
	}
	return text
}

// checkHiddenSecret is called for each entry of a service's environment. It reports an entry that gets no
// value, although an encrypted env_file of the service has the variable. Such a file does not supply ${VAR}.
func (s *secretChecker) checkHiddenSecret(service, name string, hasValue bool, encrypted []string) {
	const advice = "an env_file does not supply values for ${VAR}; also list the file under `environment` in " + OverlayFile + ", or remove this entry"
	steps := []string{"services", service, "environment", name}
	if _, found := slices.BinarySearch(encrypted, name); found && !hasValue {
		s.report.warnf(steps, "removes the secret %s of the encrypted env_file, because %s", display.Shorten(name, maxQuoted), advice)
	}
	for _, variable := range s.unset[locate(s.tree, steps).line] {
		if _, found := slices.BinarySearch(encrypted, variable); found && !s.legacy {
			s.report.failf(steps, "the secret %s would be empty, because %s", display.Shorten(variable, maxQuoted), advice)
		}
	}
}

// limitSecrets enforces MaxSecretBytes, which bounds how much a node decrypts for one replica.
func (s *secretChecker) limitSecrets(service string, c *Container) {
	total := 0
	for _, secret := range c.Secrets {
		total += len(secret.File.Data)
	}
	for _, secret := range slices.Concat(c.SecretEnvironment, c.SecretSources) {
		total += len(secret.File.Data)
	}
	s.report.checkServiceLimit(secretsLimit, service, total)
	if total > MaxSecretBytes {
		s.report.failf([]string{"services", service}, "%d bytes of encrypted files, more than the limit of %d per service", total, MaxSecretBytes)
	}
}

// checkMissingValue reports an entry of a service's environment that gets no value, if the entry seems
// to be a secret or removes the value of an env_file.
func (s *secretChecker) checkMissingValue(service, name string, inFile bool) {
	steps := []string{"services", service, "environment", name}
	hasEncryptedVariables := len(s.expander.secrets.sources) > 0
	switch {
	case hasEncryptedVariables && secretguess.IsRequiredName(name):
		s.report.failf(steps, "has no value; add the secret to the encrypted file, or remove this entry")
	case inFile || isSecretName(name):
		s.report.warnf(steps, "has no value, because no file for ${VAR} sets it")
	}
}
