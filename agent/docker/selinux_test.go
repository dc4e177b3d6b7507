package docker

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

func TestRelabel(t *testing.T) {
	spec := engine.ContainerSpec{
		Files:     map[string]string{"/conf": "/files/0", "/shared": "/files/1"},
		Secrets:   []engine.SecretMount{{Source: "/secrets/0", Target: "/key"}},
		Relabel:   map[string]string{"/shared": "z", "/asked": "Z", "/pattern": "Z"},
		HostRoots: map[string]string{"/mnt/a": "/mnt"},
		Container: desired.Container{Mounts: []desired.Mount{
			{Kind: desired.BindMount, Source: "/srv/a", Target: "/asked"},
			{Kind: desired.BindMount, Source: "/srv/b", Target: "/plain"},
			{Kind: desired.BindMount, Source: "/srv/c", Target: "/existing", MustExist: true},
			{Kind: desired.BindMount, Source: "/mnt/a", Target: "/pattern"},
			{Kind: desired.FilesMount, Target: "/conf", ReadOnly: true},
			{Kind: desired.FilesMount, Target: "/shared"},
		}},
	}
	for info, want := range map[string][]string{
		`["name=seccomp,profile=default"]`: {"/srv/a:/asked:rw,Z", "/srv/b:/plain:rw", "/files/1:/shared:rw,z"},
		`["name=seccomp","name=selinux"]`:  {"/srv/a:/asked:rw,Z", "/srv/b:/plain:rw", "/files/0:/conf:ro,Z", "/files/1:/shared:rw,z", "/secrets/0:/key:ro,Z"},
	} {
		e := scripted(t, answers(`{"SecurityOptions":`+info+`}`))
		if _, err := e.Info(t.Context()); err != nil {
			t.Fatal(err)
		}
		options, err := request.Create(spec)
		if err != nil {
			t.Fatal(err)
		}
		host := options.HostConfig
		relabel(host, spec, e.security().selinux)
		if !slices.Equal(host.Binds, want) || len(host.Binds)+len(host.Mounts) != 7 {
			t.Errorf("%s: binds %v and mounts %v, want the binds %v", info, host.Binds, host.Mounts, want)
		}
	}
}
