package desired

import "testing"

func TestAnnotationPrivileges(t *testing.T) {
	for _, test := range []struct {
		key, runtime string
		gated        bool
	}{
		{key: "org.systemd.property.CollectMode", gated: true},
		{key: "Org.Systemd.Property.ExecStartPre", gated: true},
		{key: "org.criu.config", gated: true},
		{key: "bundle", gated: true},
		{key: "run.oci.hooks.stdout", gated: true},
		{key: "module.wasm.image/variant", gated: true},
		{key: "io.katacontainers.config.hypervisor.path", gated: true},
		{key: "dev.gvisor.flag.debug-log", gated: true},
		{key: "io.kubernetes.cri.sandbox-id", gated: true},
		{key: "io.containerd.runc.v2.group", gated: true},
		{key: "org.opencontainers.runc.exec.isolated-cpu-affinity-transition", gated: true},
		{key: "cdi.k8s.io/gpu", gated: true},
		{key: "devices.nri.io/container.web", gated: true},
		{key: "com.example.team", runtime: "kata", gated: true},
		{key: "com.example.team", runtime: "runc"},
		{key: "com.example.team"},
		{key: "org.opencontainers.image.source"},
		{key: "app.kubernetes.io/name"},
		{key: "bundler"},
		{key: "description"},
	} {
		lines := "    annotations: {" + test.key + ": x}"
		if test.runtime != "" {
			lines += "\n    runtime: " + test.runtime
		}
		compile := func(privileges ...string) error {
			_, err := CompileWith(files("compose.yaml", service(lines)), "shop", "deployments/shop", Options{Privileges: append(privileges, "runtime:kata")})
			return err
		}
		if err := compile("annotation:other"); test.gated {
			wantProblem(t, err, "compose.yaml:4: services.web.annotations", "needs the privilege annotation:"+test.key)
		} else if err != nil {
			t.Errorf("%s: %v", test.key, err)
		}
		if err := compile("annotation:" + test.key); err != nil {
			t.Errorf("%s with its privilege: %v", test.key, err)
		}
	}
}
