package desired

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

const defaultsCompose = `
services:
  db: {image: postgres, environment: {POSTGRES_PASSWORD: a}, volumes: ["db:/var/lib/postgresql/data"]}
  web:
    image: web
    volumes:
      - uploads:/uploads
      - cache:/cache
      - pages:/pages
      - nightly:/nightly
      - memory:/memory
      - nfs:/nfs
      - /srv/files:/files
      - /srv/config:/config:ro
      - /mnt/shared/a:/shared
      - /mnt/nas:/nas
      - /var/run/docker.sock:/docker.sock
      - {type: bind, source: /srv/thumbs, target: /thumbs, x-jaco-backup: none}
  worker: {image: web, volumes: ["/srv/files:/files", "/srv/thumbs:/thumbs"]}
  shards:
    image: postgres
    environment: {POSTGRES_PASSWORD: a}
    deploy: {replicas: 2}
    volumes: ["shard:/var/lib/postgresql/data", "wal:/wal", "uploads:/uploads:ro", "library:/library:ro"]
  agent:
    image: web
    deploy: {mode: global}
    volumes:
      - /srv/agent:/state
      - {type: bind, source: /srv/spool, target: /spool, x-jaco-backup: {schedule: "5 * * * *"}}
volumes:
  wal: {x-jaco-backup: {schedule: "5 * * * *"}}
  library: {driver_opts: {type: nfs, device: ":/library"}}
  db:
  uploads:
  shard:
  pages: {external: true, name: jaco_wiki_pages}
  cache: {x-jaco-backup: none}
  nightly: {x-jaco-backup: {schedule: "15 3 * * *"}}
  memory: {driver_opts: {type: tmpfs, device: tmpfs}}
  nfs: {driver_opts: {type: nfs, device: ":/export"}}
`

func describeBackups(d *Deployment) string {
	var all []string
	for _, v := range d.BackedUp() {
		b := v.Backup
		all = append(all, fmt.Sprintf("%s %q pause=%t %s", v.Name, b.Schedule.Cron, b.Pause, b.Database))
	}
	slices.Sort(all)
	return strings.Join(all, "\n")
}

func TestDefaultBackups(t *testing.T) {
	d, err := CompileWith(fstest.MapFS{"compose.yaml": {Data: []byte(defaultsCompose)}}, "shop", "deployments/shop",
		Options{Ungated: true})
	if err != nil {
		t.Fatal(err)
	}
	settings, err := ParseCluster([]byte("backup: {targets: {nas: {path: /mnt/nas/jaco}}}\nshared_paths: [/mnt/shared]"))
	if err != nil {
		t.Fatal(err)
	}
	const written = `nightly "15 3 * * *" pause=true `
	const ofCopies = `wal.on-a "5 * * * *" pause=true `
	const ofPaths = `host-srv-spool.on-nnnnnnnnnnnnnnnnnnn-73dcf996 "5 * * * *" pause=true `
	const want = `db "0 * * * *" pause=false PostgreSQL
host-srv-agent.on-nnnnnnnnnnnnnnnnnnn-73dcf996 "0 * * * *" pause=true 
host-srv-files "0 * * * *" pause=true 
` + ofPaths + `
nfs "0 * * * *" pause=true 
` + written + `
shard.on-a "0 * * * *" pause=true 
shard.on-b "0 * * * *" pause=true 
shards.2_0c.on-b "0 * * * *" pause=true 
uploads "0 * * * *" pause=true 
` + ofCopies + `
worker.1_0a "0 * * * *" pause=true `
	in := BackupContext{Cluster: settings, SavedElsewhere: []string{"jaco_wiki_pages"}, FoundData: FoundData{
		Unnamed: []UnnamedVolume{
			{Name: "worker.1_0a", Service: "worker", Slot: 1, Target: "/queue", Node: "a"},
			{Name: "worker.2_0a", Service: "worker", Slot: 2, Target: "/queue", Node: "b"},
			{Name: "web.1_0b", Service: "web", Slot: 1, Target: "/uploads", Node: "a"},
			{Name: "shards.2_0c", Service: "shards", Slot: 2, Target: "/index", Node: "b"},
		},
		VolumeNodes:  map[string][]string{"jaco_shop_shard": {"a", "b"}, "jaco_shop_wal": {"a"}, "jaco_shop_db": {"a"}},
		ServiceNodes: map[string][]string{"agent": {strings.Repeat("n", MaxName)}, "worker": {"b"}},
	}}
	with := d.WithDefaultBackups(in)
	if got := describeBackups(with); got != want {
		t.Errorf("with a target:\n%s\nwant:\n%s", got, want)
	}
	staging := *d
	staging.Folder = "shop"
	staging.Name = "shop-staging"
	for name, other := range map[string]*Deployment{
		"the original":       d,
		"without the target": with.WithDefaultBackups(BackupContext{Cluster: &Cluster{}}),
	} {
		if got := describeBackups(other); got != written {
			t.Errorf("%s:\n%s", name, got)
		}
	}
	in.VolumeNodes["jaco_shop-staging_wal"] = []string{"a"}
	if got := describeBackups(staging.WithDefaultBackups(in)); got != ofPaths+"\n"+written+"\n"+ofCopies {
		t.Errorf("in staging:\n%s", got)
	}

	noon := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	if next := with.Volume("db").Backup.Schedule.Next(noon); next.Sub(noon) != time.Hour {
		t.Errorf("the backup after noon is at %s", next)
	}
	if next := settings.Backup.WithDefaults(nil).Cluster.Schedule.Next(noon); next.Sub(noon) != 30*time.Minute {
		t.Errorf("the backup of the state after noon is at %s", next)
	}
}

func TestStateBackupCanBeTurnedOff(t *testing.T) {
	settings, err := ParseCluster([]byte("backup: {targets: {nas: {path: /nas}}, cluster: none}"))
	if err != nil {
		t.Fatal(err)
	}
	if b := settings.Backup.WithDefaults([]string{"key"}); b.Cluster != nil || b.RecoveryKeys != nil {
		t.Errorf("got %+v", b)
	}
}
