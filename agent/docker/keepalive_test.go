package docker

import (
	"maps"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

func TestSysctls(t *testing.T) {
	const time, interval, probes = "net.ipv4.tcp_keepalive_time", "net.ipv4.tcp_keepalive_intvl", "net.ipv4.tcp_keepalive_probes"
	for _, test := range []struct {
		name     string
		network  desired.NetworkMode
		external string
		file     map[string]string
		want     map[string]string
	}{
		{"a file that says nothing", "", "", nil, map[string]string{time: "15", interval: "5", probes: "3"}},
		{"without a network", desired.NoNetwork, "", nil, map[string]string{time: "15", interval: "5", probes: "3"}},
		{"the file's value", "", "shop", map[string]string{time: "7200", "net.core.somaxconn": "9"},
			map[string]string{time: "7200", "net.core.somaxconn": "9", interval: "5", probes: "3"}},
		{"the file's value under its other name", "", "", map[string]string{"net.ipv4/tcp_keepalive_time": "60"},
			map[string]string{"net.ipv4/tcp_keepalive_time": "60", interval: "5", probes: "3"}},
		{"the node's network", desired.HostNetwork, "", nil, nil},
		{"the same as an external one", "", "host", nil, nil},
		{"the node's network, and the file's value", desired.HostNetwork, "", map[string]string{"kernel.msgmax": "1"}, map[string]string{"kernel.msgmax": "1"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			before := maps.Clone(test.file)
			spec := engine.ContainerSpec{Container: desired.Container{Sysctls: test.file, Isolation: desired.Isolation{Network: test.network}}}
			if test.external != "" {
				spec.Networks = []desired.Attachment{{Network: test.external}}
			}
			options, err := request.Create(spec)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(test.want, options.HostConfig.Sysctls); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
			if diff := cmp.Diff(before, test.file); diff != "" {
				t.Errorf("the spec was changed:\n%s", diff)
			}
		})
	}
}

// TestLiveSysctls reads the sysctls from inside a container.
func TestLiveSysctls(t *testing.T) {
	e := live(t)
	spec := e.spec("web", e.network(t, "a"))
	spec.Container.Sysctls = map[string]string{"net.ipv4.tcp_keepalive_intvl": "7"}
	c := e.run(t, spec)
	seen, err := e.api().ContainerInspect(t.Context(), c.ID, client.ContainerInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("nsenter", "--net=/proc/"+strconv.Itoa(seen.Container.State.Pid)+"/ns/net", "sysctl", "-n",
		"net.ipv4.tcp_keepalive_time", "net.ipv4.tcp_keepalive_intvl", "net.ipv4.tcp_keepalive_probes").CombinedOutput()
	if got := strings.Fields(string(out)); err != nil || cmp.Diff([]string{"15", "7", "3"}, got) != "" {
		t.Errorf("the container has %q, %v", got, err)
	}
}
