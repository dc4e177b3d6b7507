package signing

import "testing"

// TestLoggingPrivilege checks which log driver names are valid, including plugin references.
func TestLoggingPrivilege(t *testing.T) {
	for text, good := range map[string]bool{
		"logging:awslogs": true, "logging:grafana/loki-docker-driver:2.9": true, "logging:": false, "logging": false, "logging:a b": false, "logging:/x": false,
	} {
		if err := checkPrivilege(text); (err == nil) != good {
			t.Errorf("%q: %v", text, err)
		}
	}
}
