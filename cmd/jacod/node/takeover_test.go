package node

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
)

const (
	blogFile = "deployments/blog/compose.yaml"
	// aliceOwnsShop lets every person approve every deployment except shop.
	aliceOwnsShop = "rules:\n  - {paths: [\"deployments/**\"]}\n  - {paths: [\"deployments/shop/**\"], signers: [alice]}\n"
	withBackup    = "x-jaco-backup: {schedule: '0 3 * * *'}"
)

// volumeCompose returns a compose file whose service mounts one volume.
func volumeCompose(image, volume, settings string) string {
	return webCompose(image, "volumes: ['"+volume+":/data']") + fmt.Sprintf("volumes: {%s: {%s}}\n", volume, settings)
}

// refusal returns why the newest revision of a deployment is invalid, or "".
func (f *signedFleet) refusal(deployment string) string {
	if a := f.member().verifier.View().Deployments[deployment]; a != nil && a.Invalid != nil {
		return a.Invalid.Reason
	}
	return ""
}

func (f *signedFleet) wantRefusal(deployment, part string) {
	f.t.Helper()
	if got := f.refusal(deployment); !strings.Contains(got, part) {
		f.t.Fatalf("%s is refused with %q, want %q", deployment, got, part)
	}
}

func (f *signedFleet) addBackupTarget() {
	f.commit("root", files{"cluster.yaml": "backup: {targets: {nas: {path: " + f.t.TempDir() + "}}}\n"})
}

func TestVolumeNameDoesNotAllowRestore(t *testing.T) {
	try := func(f *signedFleet, deployment, file, clusterID, refusal string) {
		sum := sha256.Sum256([]byte(clusterID + "/shop/data"))
		f.commit("erin", files{file: volumeCompose("web:1", fmt.Sprintf("loot.latest-%x", sum[:4]), "")})
		f.push()
		f.wantImage(deployment, "web:1")
		source := "volume: shop/data"
		if clusterID != "" {
			source += fmt.Sprintf(", cluster: %q", clusterID)
		}
		f.commit("erin", files{file: volumeCompose("web:2", "loot", "x-jaco-restore: {backup: latest, "+source+"}")})
		f.push()
		f.wantRefusal(deployment, refusal)
		f.wantImage(deployment, "web:1")
	}
	t.Run("of another environment", func(t *testing.T) {
		f := newSignedFleet(t, twoEnvironments, "prod", "staging")
		f.addBackupTarget()
		f.commit("alice", files{shopFile: volumeCompose("web:1", "data", withBackup), shopProd + ".env": "A=1\n", shopStaging + ".env": "A=2\n"})
		try(f, "shop--staging", shopStaging+"compose.yaml", f.push().Cluster.ID, "may belong to another environment")
	})
	t.Run("of another team", func(t *testing.T) {
		f := newSignedFleet(t, aliceOwnsShop)
		f.addBackupTarget()
		f.commit("alice", files{shopFile: volumeCompose("web:1", "data", withBackup)})
		try(f, "blog", blogFile, "", "needs approval from signers who may also approve that deployment")
	})
}
