package desired

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// SecretFields holds the commands and labels of a container that contain encrypted variables. The container's own
// fields show each such variable as ${NAME}, until Container.ResolveSecretFields replaces it.
type SecretFields struct {
	Command     SecretCommand         `json:",omitzero"`
	Entrypoint  SecretCommand         `json:",omitzero"`
	Healthcheck SecretCommand         `json:",omitzero"` // Healthcheck.Test
	Labels      map[string]SecretText `json:",omitempty"`
}

// SecretCommand is a command with encrypted variables. The zero value stands for a command without any.
type SecretCommand struct {
	// Words is set for a command in list form.
	Words []SecretText `json:",omitempty"`
	// Line is set for a command in string form. As in Docker Compose, it is split after the values are inserted.
	Line SecretText `json:",omitempty"`
	// InFirstWord is set if the first word contains an encrypted variable.
	InFirstWord bool `json:",omitempty"`
}

// IsZero reports whether no field contains an encrypted variable.
func (f *SecretFields) IsZero() bool {
	return f.Command.IsZero() && f.Entrypoint.IsZero() && f.Healthcheck.IsZero() && len(f.Labels) == 0
}

// IsZero reports whether the command contains no encrypted variable.
func (s *SecretCommand) IsZero() bool { return len(s.Words)+len(s.Line) == 0 }

// ResolveSecretFields inserts the values of the encrypted variables into the container's commands and labels. It
// replaces the lists and maps that it changes, so a shallow copy of a container is enough. An error never contains a value.
func (c *Container) ResolveSecretFields(values map[string]string) (err error) {
	f := &c.SecretFields
	if c.Command, err = f.Command.resolve(c.Command, values); err != nil {
		return fmt.Errorf("command: %w", err)
	}
	if c.Entrypoint, err = f.Entrypoint.resolve(c.Entrypoint, values); err != nil {
		return fmt.Errorf("entrypoint: %w", err)
	}
	if !f.Healthcheck.IsZero() {
		check := *c.Healthcheck
		if check.Test, err = f.Healthcheck.resolve(check.Test, values); err != nil {
			return fmt.Errorf("healthcheck.test: %w", err)
		}
		c.Healthcheck = &check
	}
	c.Labels = maps.Clone(c.Labels)
	for _, key := range slices.Sorted(maps.Keys(f.Labels)) {
		if c.Labels[key], err = f.Labels[key].Resolve(values); err != nil {
			return fmt.Errorf("labels.%s: %w", key, err)
		}
	}
	return nil
}

var errUnsplittable = errors.New("an encrypted value has a quote, backslash or parenthesis that keeps the command from being split into words; " +
	"write the command as a list")

// resolve returns the command's words. For the zero value, it returns plain.
func (s *SecretCommand) resolve(plain []string, values map[string]string) (words []string, err error) {
	if s.IsZero() {
		return plain, nil
	}
	if s.Line != nil {
		line, err := s.Line.Resolve(values)
		if err != nil {
			return nil, err
		}
		var split types.ShellCommand
		if split.DecodeMapstructure(line) != nil {
			return nil, errUnsplittable
		}
		return split, nil
	}
	words = make([]string, len(s.Words))
	for i, word := range s.Words {
		if words[i], err = word.Resolve(values); err != nil {
			return nil, err
		}
	}
	return words, nil
}

// variables returns the names of the encrypted variables in the fields. A name may appear more than once.
func (f *SecretFields) variables() (names []string) {
	texts := slices.Collect(maps.Values(f.Labels))
	for _, command := range []SecretCommand{f.Command, f.Entrypoint, f.Healthcheck} {
		texts = append(append(texts, command.Line), command.Words...)
	}
	for _, text := range texts {
		names = append(names, text.variables()...)
	}
	return names
}

func secretCommandFields(s *SecretCommand) (f encodedFields) {
	f.groups("words", each(s.Words, secretTextFields))
	f.groups("line", each(s.Line, secretPartFields))
	return f
}

// proxyUsersLabel matches the labels with the password hashes of a Traefik middleware.
var proxyUsersLabel = regexp.MustCompile(`(?i)^traefik\.http\.middlewares\.[^.]+\.(basic|digest)auth\.users$`)

// readablePrefixes start the labels that JACO, Docker or nginx-proxy act on.
var readablePrefixes = []string{reservedLabelPrefix, "prometheus.io/", "com.docker.", "com.github.nginx-proxy."}

// LabelAllowsSecret reports whether the value of a container's label may contain an encrypted variable. It must
// not if the label configures JACO, Docker or the routes of a proxy.
func LabelAllowsSecret(key string) bool {
	if proxyimport.IsLabel(key) {
		return proxyUsersLabel.MatchString(key)
	}
	return !slices.ContainsFunc(readablePrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// secretSeparator moves the encrypted variables of one service's commands and labels to Container.SecretFields.
type secretSeparator struct {
	checks  *secretChecker
	service string
}

// separateSecretFields sets SecretFields and SecretSources. Call it once the container's labels are final.
func separateSecretFields(checks *secretChecker, service string, c *Container) {
	s, f := secretSeparator{checks, service}, &c.SecretFields
	c.Command, f.Command = s.shellCommand(c.Command, "command")
	c.Entrypoint, f.Entrypoint = s.shellCommand(c.Entrypoint, "entrypoint")
	if f.Entrypoint.InFirstWord {
		s.refuseProgram("entrypoint")
	}
	if check := c.Healthcheck; check != nil && check.Disable {
		s.checkDisabledHealthcheck()
	} else if check != nil {
		if len(check.Test) > 1 && check.Test[0] == "CMD" && hasPlaceholder(check.Test[1]) {
			s.refuseProgram("healthcheck", "test")
		}
		check.Test, f.Healthcheck = s.command(check.Test, "", "healthcheck", "test")
	}
	f.Labels = s.labels(c.Labels)
	used := f.variables()
	for _, text := range c.SecretValues {
		used = append(used, text.variables()...)
	}
	for i := range c.Secrets {
		if value := c.Secrets[i].Value; value != nil {
			used = append(used, value.variables()...)
		}
	}
	c.SecretSources = checks.expander.secrets.filesOf(used)
}

// steps returns the path of a field of the service.
func (s secretSeparator) steps(field ...string) []string {
	return append([]string{"services", s.service}, field...)
}

func (s secretSeparator) refuseProgram(field ...string) {
	s.checks.report.failf(s.steps(field...), "the name of the program contains an encrypted variable, but approvers must see what runs; use the variable only in arguments")
}

func (s secretSeparator) needPrivilege(field ...string) {
	s.checks.report.need(PrivilegeCommandSecrets, "an encrypted variable in a command or label is hidden from approvers, but exposed by Docker", s.steps(field...)...)
}

// checkDisabledHealthcheck requires the privilege even for a test that never runs. The previous release
// does the same, and all nodes must agree during an upgrade.
func (s secretSeparator) checkDisabledHealthcheck() {
	test := s.checks.tree.child("services").child(s.service).child("healthcheck").child("test")
	if test != nil && slices.ContainsFunc(listOf(test).items, func(word *value) bool { return hasPlaceholder(word.text) }) {
		s.needPrivilege("healthcheck", "test")
	}
}

// shellCommand is like command, for a field whose string form Compose splits into words.
func (s secretSeparator) shellCommand(words []string, field string) ([]string, SecretCommand) {
	line := ""
	if written := s.checks.tree.child("services").child(s.service).child(field); written != nil && written.shape == scalar {
		line = written.text
	}
	return s.command(words, line, field)
}

// command returns a command's words with ${NAME} for each encrypted variable, and the command for the node to resolve.
// The parameter line is the string that was split into the words, or "".
func (s secretSeparator) command(words []string, line string, field ...string) (shown []string, secret SecretCommand) {
	if !hasPlaceholder(line) && !slices.ContainsFunc(words, hasPlaceholder) {
		return words, secret
	}
	s.needPrivilege(field...)
	secret.InFirstWord = len(words) == 0 || hasPlaceholder(words[0])
	secret.Line = s.checks.secretText(line, s.steps(field...)...)
	for _, word := range words {
		text := s.checks.secretText(word, s.steps(field...)...)
		if line == "" {
			secret.Words = append(secret.Words, text)
		}
		if hasPlaceholder(word) {
			word = text.String()
		}
		shown = append(shown, word)
	}
	return shown, secret
}

// labels returns the labels that contain encrypted variables, and writes these as ${NAME} in the given map.
func (s secretSeparator) labels(labels map[string]string) (secret map[string]SecretText) {
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		switch {
		case hasPlaceholder(key):
			s.checks.report.failf(s.steps("labels"), "the name %s contains an encrypted variable; use it only in values", quoted(s.checks.expander.display(key)))
		case !hasPlaceholder(labels[key]):
		case !LabelAllowsSecret(key):
			s.checks.refuseSecret(labels[key], s.steps("labels", key)...)
		default:
			if secret == nil {
				secret = map[string]SecretText{}
				s.needPrivilege("labels", key)
			}
			secret[key] = s.checks.secretText(labels[key], s.steps("labels", key)...)
			labels[key] = secret[key].String()
		}
	}
	return secret
}
