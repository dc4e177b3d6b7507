package desired

import "slices"

// ChangesOnlySecrets reports whether a service has the same container in two revisions, apart from the values of its secrets.
func ChangesOnlySecrets(old, new *Deployment, service string) bool {
	a, b := old.Service(service), new.Service(service)
	if a == nil || b == nil {
		return false
	}
	hasNewSpec := specHash(old, &a.Container) != specHash(new, &b.Container)
	return hasNewSpec && specHash(old, withoutCiphertexts(a.Container)) == specHash(new, withoutCiphertexts(b.Container))
}

// withoutCiphertexts returns a copy of a container that names its secrets, but lacks their values.
func withoutCiphertexts(c Container) *Container {
	c.Secrets = slices.Clone(c.Secrets)
	for i := range c.Secrets {
		s := &c.Secrets[i]
		s.File.Data = ""
		s.File.Digest = ""
		if s.Value != nil {
			s.Value = new(withoutDigests(*s.Value))
		}
	}
	c.SecretEnvironment = slices.Clone(c.SecretEnvironment)
	for i := range c.SecretEnvironment {
		c.SecretEnvironment[i].File.Data = ""
		c.SecretEnvironment[i].File.Digest = ""
	}
	fields := &c.SecretFields
	for _, command := range []*SecretCommand{&fields.Command, &fields.Entrypoint, &fields.Healthcheck} {
		command.Line = withoutDigests(command.Line)
		command.Words = slices.Clone(command.Words)
		for i, word := range command.Words {
			command.Words[i] = withoutDigests(word)
		}
	}
	c.SecretValues = valuesWithoutDigests(c.SecretValues)
	fields.Labels = valuesWithoutDigests(fields.Labels)
	return &c
}

func valuesWithoutDigests(values map[string]SecretText) map[string]SecretText {
	out := make(map[string]SecretText, len(values))
	for name, text := range values {
		out[name] = withoutDigests(text)
	}
	return out
}

func withoutDigests(text SecretText) SecretText {
	text = slices.Clone(text)
	for i := range text {
		part := &text[i]
		part.Digest = ""
		part.Tested = withoutDigests(part.Tested)
		part.Word = withoutDigests(part.Word)
	}
	return text
}
