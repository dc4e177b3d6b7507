package verified

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// passwordVariable matches the variables that database images read only when they create the database.
var passwordVariable = regexp.MustCompile(`^((POSTGRES|POSTGRESQL|MYSQL|MARIADB|MONGO_INITDB|MONGODB|DOCKER_INFLUXDB_INIT)_((ROOT|POSTGRES|REPLICATION)_)?PASSWORD(_HASH)?` +
	`|(MSSQL_)?SA_PASSWORD|RABBITMQ_DEFAULT_PASS|NEO4J_AUTH)(_FILE)?$`)

// ChangedPasswords lists the variables for database passwords that get a new value if the spec next replaces the spec old.
// It returns nil if old is nil.
func ChangedPasswords(old, next *desired.Service) (names []string) {
	if old == nil {
		return nil
	}
	was, now := passwordsOf(&old.Container), passwordsOf(&next.Container)
	for _, name := range slices.Sorted(maps.Keys(now)) {
		if value, existed := was[name]; value != now[name] && (existed || len(dataMounts(old)) > 0) {
			names = append(names, name)
		}
	}
	return names
}

// HasNewPassword reports whether a service with data has another database password in revision a than in an earlier revision.
func (a *Accepted) HasNewPassword(earlier *Accepted) bool {
	return slices.ContainsFunc(a.Desired.Services, func(s desired.Service) bool {
		if earlier.HasSpec(s.Name, s.SpecHash) || len(dataMounts(&s)) == 0 {
			return false
		}
		return len(ChangedPasswords(earlier.Desired.Service(s.Name), &s)) > 0
	})
}

// IsDatabasePassword reports whether a service gets the password of a database from one variable of an encrypted file.
// An empty key selects the whole file.
func IsDatabasePassword(s *desired.Service, file desired.EncryptedFile, key string) bool {
	id := identifyEncrypted(file, key)
	values := slices.Collect(maps.Values(passwordsOf(&s.Container)))
	return id != "" && slices.ContainsFunc(values, func(value string) bool { return strings.Contains(value, id) })
}

// passwordsOf returns a text that identifies the value of each password variable. NAME_FILE counts as NAME.
func passwordsOf(c *desired.Container) map[string]string {
	passwords := map[string]string{}
	add := func(name string, identify func() string) {
		if !passwordVariable.MatchString(name) {
			return
		}
		value := identify()
		name, isFile := strings.CutSuffix(name, "_FILE")
		if isFile {
			value = cmp.Or(identifyMountedFile(c, value), value)
		}
		passwords[name] = value
	}
	for name, value := range c.Environment {
		add(name, func() string { return value })
	}
	for name, text := range c.SecretValues {
		add(name, func() string { return identifySecretText(c, text) })
	}
	for _, source := range c.SecretEnvironment {
		for _, name := range source.Names {
			add(name, func() string { return identifyEncrypted(source.File, name) })
		}
	}
	return passwords
}

// identifyMountedFile identifies the content of a secret or repository file in a container, or returns "".
func identifyMountedFile(c *desired.Container, target string) string {
	for i := range c.Secrets {
		switch secret := &c.Secrets[i]; {
		case secret.Target != target:
		case secret.Value != nil:
			return identifySecretText(c, *secret.Value)
		default:
			return identifyEncrypted(secret.File, "")
		}
	}
	for _, m := range c.Mounts {
		for _, f := range m.Files {
			if path.Join(m.Target, f.Path) == target {
				return strings.TrimSpace(f.Data)
			}
		}
	}
	return ""
}

func identifySecretText(c *desired.Container, text desired.SecretText) string {
	var id strings.Builder
	for _, part := range text {
		id.WriteString(part.Text + identifySecretText(c, part.Tested) + identifySecretText(c, part.Word))
		for _, source := range c.SecretSources {
			if slices.Contains(source.Names, part.Variable) {
				id.WriteString(identifyEncrypted(source.File, part.Variable))
			}
		}
	}
	return id.String()
}

// identifyEncrypted identifies one value of a SOPS file, or all values if key is "".
func identifyEncrypted(file desired.EncryptedFile, key string) string {
	parsed, err := sops.Parse(file.Path, []byte(file.Data))
	if err != nil {
		return file.Data // a deployment with such a file does not compile
	}
	nonces := parsed.Nonces()
	if key != "" {
		return nonces[key]
	}
	return strings.Join(slices.Sorted(maps.Values(nonces)), "")
}
