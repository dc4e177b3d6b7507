package desired

import "testing"

func TestMayHoldData(t *testing.T) {
	c := &Cluster{SharedPaths: []string{"/mnt/gluster"}}
	for path, want := range map[string]bool{
		"/srv/db": true, "/device": true, "/var/log/app": true, "/etc/app": true, "/run/media/disk/db": true, "/var/lib/docker/volumes/db/_data": true, "/mnt/gluster2": true,
		"/": false, "/dev": false, "/proc/1": false, "/var/run/docker.sock": false, "/srv/app.sock": false, "/etc/localtime": false, "/var/log": false,
		"/mnt/gluster": false, "/mnt/gluster/db": false,
	} {
		if got := c.MayHoldData(path); got != want {
			t.Errorf("%s may hold data: %t, want %t", path, got, want)
		}
	}
}
