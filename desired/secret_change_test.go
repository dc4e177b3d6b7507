package desired

import (
	"strings"
	"testing"
)

func TestChangesOnlySecrets(t *testing.T) {
	compile := func(fields, password string) *Deployment {
		t.Helper()
		d, err := compileUngated(variableFolder(t, service(fields), "secrets.sops.env", encryptedEnv(t, "DB", password)))
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	for _, fields := range []string{
		"    environment: {URL: 'old:${DB:+:${DB}}'}\n",
		"    labels: {key: 'old:$DB'}\n",
		"    command: [migrate, old, $DB]\n",
		"    entrypoint: migrate old $DB\n",
		"    healthcheck: {test: [CMD, ping, old, $DB]}\n",
		"    user: old\n    env_file: secrets.sops.env\n",
		"    secrets: [old]\nsecrets: {old: {environment: DB}}\n",
		"    secrets: [old]\nsecrets: {old: {file: secrets.sops.env}}\n",
	} {
		before := compile(fields, "one")
		s := &before.Services[0]
		if !ChangesOnlySecrets(before, compile(fields, "two"), s.Name) {
			t.Errorf("a new password counts as another change:\n%s", fields)
		}
		if ChangesOnlySecrets(before, compile(strings.ReplaceAll(fields, "old", "new"), "two"), s.Name) {
			t.Errorf("a new password hides another change:\n%s", fields)
		}
		if specHash(before, &s.Container) != s.SpecHash {
			t.Errorf("the comparison has modified the container:\n%s", fields)
		}
	}
}

func TestPasswordInDumpCommand(t *testing.T) {
	compose := service("    environment: {NAME: $DB}\n    volumes: ['data:/data']\n" +
		"volumes: {data: {x-jaco-backup: {schedule: '0 3 * * *', dump: {command: 'dump -p${DB}'}, verify: {restore: load}}}}\n")
	_, err := compileUngated(variableFolder(t, compose))
	wantProblem(t, err, "write $$NAME")
	if _, err := compileUngated(variableFolder(t, strings.Replace(compose, "${DB}", "$$NAME", 1))); err != nil {
		t.Errorf("with the printed remedy: %v", err)
	}
}
