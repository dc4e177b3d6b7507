package stackimport

import "testing"

func TestSecondWriters(t *testing.T) {
	const dataPath = `{"Mounts": [{"Type": "bind", "Source": "/srv/db", "Destination": "/data", "RW": true}]}`
	other := func(mount string) string {
		return `{"Name": "/other", "Config": {"Labels": null}, "NetworkSettings": null, "Mounts": [{"Destination": "/x", ` + mount + `}]}`
	}
	for name, test := range map[string]runningHost{
		"unknown project on the same path": {
			service: "volumes: ['/srv/db:/data']", paths: []string{"shop"}, containers: []string{other(`"Type": "bind", "Source": "/srv/db/", "RW": true`)},
			want: []string{"left out shop: container other writes to /srv/db too"},
		},
		"shared volume": {
			service: "volumes: ['data:/data']", containers: []string{dataVolume, other(`"Type": "volume", "Name": "shop_data", "RW": true`)},
			want: []string{"left out shop: container other writes to volume shop_data too"},
		},
		"reader": {
			service: "volumes: ['data:/data']", containers: []string{dataVolume, other(`"Type": "volume", "Name": "shop_data"`)}, not: []string{"left out"},
		},
		"file server on the same folder": {
			service: "volumes: ['/srv/db:/data']", containers: []string{dataPath, other(`"Type": "bind", "Source": "/srv/db", "RW": true`)}, not: []string{"left out"},
		},
		"file manager on a parent folder": {
			service: "volumes: ['/srv/db:/data']", containers: []string{dataPath, other(`"Type": "bind", "Source": "/srv", "RW": true`)}, not: []string{"left out"},
		},
	} {
		t.Run(name, test.check)
	}
}

func TestRegistryLogins(t *testing.T) {
	runningHost{
		paths: []string{"shop"}, containers: []string{},
		files: map[string]string{
			"shop/compose.yaml": "services: {a: {image: a.example/x}, b: {image: b.example/x}, c: {image: c.example/x}, d: {image: nginx}}",
			".docker/config.json": `{"auths": {"https://a.example/v1/": {"auth": "hidden"}, "c.example": {}, "unused.example": {}, "https://index.docker.io/v1/": {}},
				"credHelpers": {"b.example": "ecr-login"}}`,
		},
		cluster: "registries: {c.example: {username: me, password: '-----BEGIN AGE ENCRYPTED FILE-----'}}\n",
		want:    []string{"login for a.example; to pull private images from there, add it to `registries`", "`b.example: ecr-login` under credential_helpers"},
		not:     []string{"login for c.example", "unused.example", "login for docker.io", "hidden"},
	}.check(t)
}
