package desired

import (
	"testing"
)

// TestJoinedNetwork covers network_mode: service:NAME.
func TestJoinedNetwork(t *testing.T) {
	const vpn = "  vpn: {image: 'vpn:1', deploy: {placement: {constraints: [node.labels.a == b]}}}\n"
	d, err := compose("services:\n  app: {image: 'app:1', network_mode: 'service:vpn', hostname: x, depends_on: {vpn: {condition: service_healthy}}}\n" + vpn)
	if err != nil {
		t.Fatal(err)
	}
	app := d.Service("app")
	if named, err := compose("services:\n  app: {image: 'app:1', network_mode: 'container:tunnel'}\n  vpn: {image: 'vpn:1', container_name: tunnel}\n"); err != nil || named.Service("app").Container.Isolation.Network != "service:vpn" {
		t.Errorf("by the name of the container: %+v, %v", named, err)
	}
	if app.Container.Isolation.Network.Service() != "vpn" || len(app.Container.Networks) != 0 || app.Container.Hostname != "" ||
		app.Update.Order != StopFirst || len(app.Placement.Constraints) != 1 || len(app.DependsOn) != 1 || app.DependsOn[0].Condition != Healthy {
		t.Errorf("app is %+v", app)
	}
	for lines, want := range map[string]string{
		"network_mode: 'service:vpn', ports: ['80:80']":    "services.app.ports: publish the ports in service \"vpn\"",
		"network_mode: 'service:vpn', networks: [default]": "cannot be combined with networks",
		"network_mode: 'service:app'":                      "also shares another service's network",
		"network_mode: 'service:many'":                     "has 2 replicas",
		"network_mode: 'service:node'":                     "set network_mode: host here too",
		"network_mode: 'service:gone'":                     "there is no service \"gone\"",
	} {
		_, err := CompileWith(files("compose.yaml", "services:\n  app: {image: 'app:1', "+lines+"}\n"+vpn+
			"  many: {image: 'many:1', scale: 2}\n  node: {image: 'node:1', network_mode: host}\n"), "shop", "shop", Options{Ungated: true})
		wantProblem(t, err, want)
	}
}
