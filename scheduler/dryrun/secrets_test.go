package dryrun

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

func TestSecrets(t *testing.T) {
	data, err := os.ReadFile("../../desired/sops/testdata/other-recipient/db.sops.env")
	if err != nil {
		t.Fatal(err)
	}
	const recipient = "age1tctqvsdeddj2cxlku4kkanmwqvsfwcw873xtnwsr76fm5fnrm9sst79yz6"
	const compose = "services: {web: {image: \"web:1\", secrets: [db]}}\nsecrets: {db: {file: db.sops.env}}\n"
	shop := []string{"trust.yaml", trust1, "deployments/shop/compose.yaml", compose, "deployments/shop/db.sops.env", string(data)}
	for name, test := range map[string]struct {
		key              *Key // nil for an offline plan
		err              error
		secret           string
		refused, warning string
	}{
		"own recipient":        {key: &Key{Recipient: recipient}},
		"during a rotation":    {key: &Key{Recipient: "age1new", Earlier: []string{recipient}}},
		"another deployment's": {key: &Key{Recipient: "age1blog"}, refused: "sops rotate --in-place --add-age age1blog deployments/blog/db.sops.env"},
		"rotation on a worker": {key: &Key{Recipient: "age1new", EarlierUnknown: true}, warning: "not encrypted to the recipient"},
		"no voter":             {key: &Key{}, err: errors.New("no voter"), warning: "were not checked: no voter"},
		"offline":              {warning: "has the same recipients as a secret of deployment shop"},
		"plaintext":            {secret: "PASSWORD=hunter2\n", refused: "jaco bootstrap secret"},
	} {
		t.Run(name, func(t *testing.T) {
			if test.secret == "" {
				test.secret = string(data)
			}
			after := fileTree(t, append([]string{"deployments/blog/compose.yaml", compose, "deployments/blog/db.sops.env", test.secret}, shop...)...)
			plan := offline(t, fileTree(t, shop...), after, func(in *Input) {
				if test.key != nil {
					in.Key = func(context.Context, string) (Key, error) { return *test.key, test.err }
				}
			})
			wantMessages(t, plan, test.refused, test.warning)
		})
	}
}

func TestSharedRecipientsAreReportedOnce(t *testing.T) {
	data, err := os.ReadFile("../../desired/sops/testdata/other-recipient/db.sops.env")
	if err != nil {
		t.Fatal(err)
	}
	files := []string{"trust.yaml", trust1}
	for _, name := range []string{"blog", "shop"} {
		files = append(files, "deployments/"+name+"/db.sops.env", string(data), "deployments/"+name+"/compose.yaml",
			"services: {web: {image: \"web:1\", secrets: [db]}}\nsecrets: {db: {file: db.sops.env}}\n")
	}
	plan := offline(t, fileTree(t, "trust.yaml", trust1), fileTree(t, files...), nil)
	wantMessages(t, plan, "", "deployments/blog/db.sops.env and 1 more have the same recipients")
	if len(plan.Warnings) != 1 || plan.WarningDetails[0].Code != status.CodeRecipient {
		t.Errorf("warnings %q; want one about recipients", plan.WarningDetails)
	}
}

func TestUnencryptedValues(t *testing.T) {
	data, err := os.ReadFile("../../desired/sops/testdata/other-recipient/db.sops.env")
	if err != nil {
		t.Fatal(err)
	}
	for _, compose := range []string{one, "services: {web: {image: \"web:1\", secrets: [db]}}\nsecrets: {db: {file: db.sops.env}}\n"} {
		after := fileTree(t, "trust.yaml", trust1, "deployments/shop/compose.yaml", compose, "deployments/shop/db.sops.env", "PIN_unencrypted=1234\n"+string(data))
		plan := offline(t, fileTree(t, "trust.yaml", trust1), after, nil)
		wantMessages(t, plan, "", "deployments/shop/db.sops.env: has values that are not encrypted (PIN_unencrypted")
		if len(plan.Warnings) != 1 || strings.Contains(plan.Warnings[0], "1234") {
			t.Errorf("warnings %q, want one without the value", plan.Warnings)
		}
	}
}

func TestClusterValues(t *testing.T) {
	const file = "registries:\n  example.com:\n    username: ci\n    password: |\n      -----BEGIN AGE ENCRYPTED FILE-----\n      YWdl\n      -----END AGE ENCRYPTED FILE-----\n"
	for opens, refused := range map[bool]string{true: "", false: "jaco bootstrap secret cluster"} {
		plan := offline(t, fileTree(t, "trust.yaml", trust1), fileTree(t, "trust.yaml", trust1, "cluster.yaml", file), func(in *Input) {
			in.Key = func(context.Context, string) (Key, error) {
				return Key{Recipient: "age1cluster", Opens: func(string) bool { return opens }}, nil
			}
		})
		wantMessages(t, plan, refused, "")
	}
}

func TestUnapprovableChanges(t *testing.T) {
	before := fileTree(t, "trust.yaml", trust1)
	wantMessages(t, offline(t, before, fileTree(t, "trust.yaml", trust1, "deployments/wiki/compose.yaml", one), nil), "no rule in trust.yaml matches", "")

	withRule := strings.Replace(trust1, "version: 1", "version: 2", 1) + `  - {paths: ["deployments/wiki/**"], approvals: 2}` + "\n"
	after := fileTree(t, "trust.yaml", withRule, "deployments/wiki/compose.yaml", one)
	wantMessages(t, offline(t, before, after, nil), "", "need a commit of their own")

	afterExpiry := func(in *Input) { in.Now = time.Date(2031, 1, 1, 0, 0, 0, 0, time.UTC) }
	wantMessages(t, offline(t, fileTree(t, "trust.yaml", withRule), after, afterExpiry), "needs 2 approvals, but the signers with valid keys who may approve it are: bob", "")
}

// wantMessages checks that the plan's errors and warnings contain the given texts. An empty text
// means that there must be none.
func wantMessages(t *testing.T, plan *Plan, refused, warning string) {
	t.Helper()
	var errs []string
	for _, r := range plan.Refused {
		errs = append(errs, r.Message)
	}
	for want, got := range map[*string][]string{&refused: errs, &warning: plan.Warnings} {
		if (*want == "") != (len(got) == 0) || !strings.Contains(strings.Join(got, "\n"), *want) {
			t.Errorf("got %q, want %q", got, *want)
		}
	}
}

func TestSecretOfOneEnvironmentHasNoForeignReader(t *testing.T) {
	data, err := os.ReadFile("../../desired/sops/testdata/other-recipient/db.sops.env")
	if err != nil {
		t.Fatal(err)
	}
	const stagingRecipient = "age1tctqvsdeddj2cxlku4kkanmwqvsfwcw873xtnwsr76fm5fnrm9sst79yz6"
	keyOf := func(_ context.Context, unit string) (Key, error) {
		if unit == "shop--staging" {
			return Key{Recipient: stagingRecipient}, nil
		}
		return Key{Recipient: "age1prod"}, nil
	}
	base := twoEnvironments().tree(t)
	trust, err := signing.LoadTreeTrust(base, base.Root)
	if err != nil {
		t.Fatal(err)
	}
	for environment, want := range map[string]string{"prod": "staging can read", "staging": ""} {
		change := fleet{"deployments/shop/env/" + environment + "/db.sops.env": string(data)}
		plan, err := ComputeOffline(t.Context(), Input{
			Tree: twoEnvironments().with(change).tree(t), Trust: trust, Accepted: base, Base: base.Root,
			Environments: []string{"prod", "staging"}, Key: keyOf, Now: time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC),
		})
		if err != nil {
			t.Fatal(err)
		}
		if plan.WouldRefuse() != (want != "") || want != "" && !strings.Contains(plan.Refused[0].Message, want) {
			t.Errorf("a file of %s: the refusals are %+v, want %q", environment, plan.Refused, want)
		}
	}
}
