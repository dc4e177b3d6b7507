package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCredentialHelpers(t *testing.T) {
	tests := []struct{ host, name, problem string }{
		{"123456789012.dkr.ecr.eu-west-1.amazonaws.com", "ecr-login", ""},
		{"registry:5000", "pass", ""},
		{"https://registry.test", "pass", "is not a registry host"},
		{"registry.test/team", "pass", "is not a registry host"},
		{"index.docker.io", "pass", "docker.io for Docker Hub"},
		{"registry.test", "x/../../bin/sh", "is not a helper name"},
		{"registry.test", "docker-credential-ecr-login", "write ecr-login"},
		{"registry.test", "", "is not a helper name"},
	}
	for _, test := range tests {
		path := filepath.Join(t.TempDir(), "jacod.yaml")
		if err := os.WriteFile(path, fmt.Appendf(nil, "credential_helpers: {%q: %q}\n", test.host, test.name), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := Load(path, "node-1", true)
		switch {
		case test.problem == "" && (err != nil || c.CredentialHelpers[test.host] != test.name):
			t.Errorf("%s: helpers %v, error %v; want %s", test.host, c.CredentialHelpers, err, test.name)
		case test.problem != "" && (err == nil || !strings.Contains(err.Error(), test.problem)):
			t.Errorf("%s: %s: error %v, want %q", test.host, test.name, err, test.problem)
		}
	}
}
