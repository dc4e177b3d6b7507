package desired

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/google/go-cmp/cmp"
)

// TestSecretFieldsMatchCompose compares the resolved fields with the result of Compose's own loader.
func TestSecretFieldsMatchCompose(t *testing.T) {
	for _, fields := range []string{
		"command: redis-server --requirepass ${DB} --port 1",
		`command: sh -c 'run "${DB}" $$HOME'`,
		`command: run "${DB}" '' ${DB:+--user ${USER}} ${DB:-none}`,
		"command: ${DB}",
		"command: run 2${DB}>log",
		`command: [run, "", "--url=${URL}", $$A, "${DB}"]`,
		"entrypoint: run -p${DB}\n    command: []",
		"entrypoint: [sh, -c]\n    command: ['run ${DB}']",
		"healthcheck: {test: 'ping -a ${DB} | grep PONG'}",
		"healthcheck: {test: [CMD, ping, '${DB}']}",
		"labels: {key: '${DB}', plain: $$USER, traefik.http.middlewares.a.basicauth.users: '${MAIL}'}",
		"labels: ['key=a=${DB}', plain]",
	} {
		compose := service("    " + fields + "\n")
		d, err := compileUngated(variableFolder(t, compose))
		if err != nil {
			t.Fatalf("%s: %v", fields, err)
		}
		wantProblem(t, d.Gate(Options{Privileges: []string{PrivilegeEnvSecrets}}), "needs the privilege command-secrets")
		if err := d.Gate(Options{Privileges: []string{PrivilegeCommandSecrets}}); err != nil {
			t.Errorf("%s: %v", fields, err)
		}
		before, _ := json.Marshal(d)
		for _, value := range []string{"h0rse", "", "h0rse two  words", `h0rse "a b" 'c'`, "h0rse'", `h0rse\`, "h0rse;x", "h0rse(", "h0rse $USER ${MAIL}", "h0rse\né"} {
			values := map[string]string{"DB": value, "MAIL": "m", "USER": "shop", "URL": "pg://shop:" + value + "@db"}
			project, composeErr := loader.LoadWithContext(t.Context(), types.ConfigDetails{
				ConfigFiles: []types.ConfigFile{{Content: []byte(compose)}}, Environment: values,
			}, func(o *loader.Options) { o.SetProjectName("shop", true) })
			c := d.Services[0].Container
			err := c.ResolveSecretFields(values)
			if (err == nil) != (composeErr == nil) || strings.Contains(errText(err), "h0rse") {
				t.Errorf("%s with %q: error %v, but Compose returns %v", fields, value, err, composeErr)
			}
			if err != nil || composeErr != nil {
				continue
			}
			want := project.Services["web"]
			got, wanted := fmt.Sprintf("%q %q %q", c.Command, c.Entrypoint, c.Labels), fmt.Sprintf("%q %q %q", want.Command, want.Entrypoint, want.Labels)
			if want.HealthCheck != nil {
				got, wanted = fmt.Sprintf("%q", c.Healthcheck.Test), fmt.Sprintf("%q", want.HealthCheck.Test)
			}
			if got != wanted {
				t.Errorf("%s with %q: got %s, want %s", fields, value, got, wanted)
			}
		}
		if after, _ := json.Marshal(d); string(after) != string(before) || strings.Contains(string(after), `\u0000`) {
			t.Errorf("%s: the spec has a value or a placeholder: %s", fields, after)
		}
	}
}

// TestCommandAsListKeepsQuotes applies the remedy of errUnsplittable.
func TestCommandAsListKeepsQuotes(t *testing.T) {
	for command, want := range map[string]string{"run $DB": "write the command as a list", "[run, $DB]": "run it's"} {
		d, err := compileUngated(variableFolder(t, service("    command: "+command+"\n")))
		if err != nil {
			t.Fatal(err)
		}
		c := d.Services[0].Container
		err = c.ResolveSecretFields(map[string]string{"DB": "it's"})
		if got := errText(err) + strings.Join(c.Command, " "); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}

const secretFieldsCompose = `services:
  a: {image: a, command: "run $MAIL"}
  b: {image: a, entrypoint: [run, $MAIL]}
  c: {image: a, healthcheck: {test: "ping $MAIL"}}
  d: {image: a, labels: {mail: $MAIL, db: $DB}}
  e: {image: a, command: "run $DB"}`

func TestSecretFieldsReplaceOnlyTheirUsers(t *testing.T) {
	before, err := compileUngated(variableFolder(t, secretFieldsCompose))
	if err != nil {
		t.Fatal(err)
	}
	after, err := compileUngated(variableFolder(t, secretFieldsCompose, "secrets.sops.env", encryptedEnv(t, "DB", "one", "MAIL", "three")))
	if err != nil {
		t.Fatal(err)
	}
	want := []Change{
		{"a", Replaced, []string{"command"}}, {"b", Replaced, []string{"entrypoint"}}, {"c", Replaced, []string{"healthcheck"}}, {"d", Replaced, []string{"labels.mail"}},
	}
	if diff := cmp.Diff(want, Diff(before, after)); diff != "" || before.Service("e").SpecHash != after.Service("e").SpecHash {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if sources := after.Service("a").Container.SecretSources; len(sources) != 1 || fmt.Sprint(sources[0].Names) != "[MAIL]" {
		t.Errorf("service a gets %+v, want only MAIL", sources)
	}
}

func TestMergedConfigNamesEncryptedVariables(t *testing.T) {
	config, err := MergedConfig(variableFolder(t, secretFieldsCompose), "shop", "deployments/shop", "")
	for _, want := range []string{"command: run ${MAIL}", "- ${MAIL}", "test: ping ${MAIL}", "db: ${DB}"} {
		if !strings.Contains(string(config), want) {
			t.Errorf("want %q in:\n%s%v", want, config, err)
		}
	}
}

// TestDisabledHealthcheckNeedsThePrivilege checks content that the release with log format 14 refuses.
func TestDisabledHealthcheckNeedsThePrivilege(t *testing.T) {
	for _, fields := range []string{"healthcheck: {test: ping $DB, disable: true}", "healthcheck: {test: [NONE, $DB]}"} {
		_, err := CompileWith(variableFolder(t, service("    "+fields+"\n")), "shop", "deployments/shop", Options{Privileges: []string{PrivilegeEnvSecrets}})
		wantProblem(t, err, "needs the privilege command-secrets")
	}
}
