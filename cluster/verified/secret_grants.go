package verified

import (
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// BackupRight is a node's level of access to the backups of one volume. Each level includes the
// lower levels.
type BackupRight int

// The rights to backups.
const (
	// BackupRead allows listing and restoring backups through a voter.
	BackupRead BackupRight = iota + 1
	// BackupManage also allows deleting backups and storing verification results through a voter.
	BackupManage
)

// BackupGrant is a node's access to the backups of one volume.
type BackupGrant struct {
	Right BackupRight
	// DockerName, if set, restricts the grant to backups that were taken from this Docker volume. It is
	// set if the grant is for a former name of the volume, and that name is known only from a
	// backup record. The restriction is needed because backup records are not signed.
	DockerName string
}

// Covers reports whether the grant includes a backup that was taken from an engine volume.
func (g BackupGrant) Covers(engine string) bool {
	return g.DockerName == "" || desired.BaseVolume(engine) == g.DockerName
}

// BackupRepository identifies the repositories of one deployment in one target.
type BackupRepository struct{ Target, Deployment string }

// BackupSeries identifies the backups of one volume in one target.
type BackupSeries struct {
	Target string
	Name   cluster.DataName
}

// SecretGrants lists the secrets of cluster.yaml and the backups that a node needs. Voters give a
// non-voting node access only to these.
type SecretGrants struct {
	// Values holds the encrypted values that a voter decrypts for the node. It never holds a
	// target's password.
	Values map[string]bool
	// Repositories holds the repositories whose passwords the node gets.
	Repositories map[BackupRepository]bool
	// Backups holds the backups that a voter accesses on the node's behalf.
	Backups map[BackupSeries]BackupGrant
}

// GrantsOf returns the secrets and backups that a node needs, according to this state and the
// accepted view. A nil view grants no access.
func GrantsOf(s *cluster.Snapshot, view *View, node string) SecretGrants {
	g := SecretGrants{Values: map[string]bool{}, Repositories: map[BackupRepository]bool{}, Backups: map[BackupSeries]BackupGrant{}}
	if view == nil {
		return g
	}
	if view.Cluster.IngressNode(node) {
		for secret := range view.Cluster.Ingress.Secrets() {
			g.Values[secret] = true
		}
	}
	needs := needsOf(s, node)
	for _, given := range view.GiveUps {
		if given.Node == node {
			needs.givenUp = append(needs.givenUp, given.Volume)
		}
	}
	names := backupNamer{records: s.Backups(), views: []*View{view, view.InForce(s.DeploymentStatuses())}}
	for deployment, newest := range view.Deployments {
		// Earlier revisions still run during a rollout, and again after a rollback.
		for a := newest; a != nil; a = a.Previous {
			if a.Desired != nil {
				g.addRegistries(&view.Cluster, deployment, a.Desired, needs)
				g.addBackups(&view.Cluster, deployment, a.Desired, needs, names)
			}
		}
	}
	return g
}

// nodeNeeds holds the services that a node runs or is about to run, and its volumes by engine name.
type nodeNeeds struct {
	node     string
	services map[cluster.ServiceKey]bool
	givenUp  []string           // the node's copies that a Give-Up trailer names
	all      []cluster.Volume   // on all nodes
	paths    []cluster.HostPath // on all nodes
	runs     map[string]bool    // the deployments that have a replica on the node
	live     map[string]bool    // the node has the live copy
	used     map[string]bool    // this cluster has used the node's copy
	planned  map[string]bool    // the node is to create or restore the volume
	incoming map[string]bool    // the volume is being copied to the node
}

func needsOf(s *cluster.Snapshot, node string) nodeNeeds {
	n := nodeNeeds{
		node: node, services: map[cluster.ServiceKey]bool{}, runs: s.DeploymentsOn(node),
		live: map[string]bool{}, used: map[string]bool{}, planned: map[string]bool{}, incoming: map[string]bool{},
	}
	for _, r := range s.ReplicasOnNode(node) {
		if !r.Phase.Final() {
			n.services[cluster.ServiceKey{Deployment: r.Deployment, Service: cluster.DeclaredService(r.Service)}] = true
		}
	}
	for _, service := range s.MovesTo(node) {
		n.services[cluster.ServiceKey{Deployment: service.Deployment, Service: service.Name}] = true
	}
	all := s.Volumes()
	n.all, n.paths = all, s.HostPaths()
	for _, v := range s.VolumesOnNode(node) {
		live := cluster.LiveCopy(all, v.DockerName)
		n.live[v.DockerName], n.planned[v.DockerName], n.incoming[v.DockerName] = live != nil && live.Node == node, v.State == cluster.VolumePlanned, v.IsFollowing()
		n.used[v.DockerName] = v.HasData && !v.Found()
	}
	return n
}

// holds reports whether the node has the copy of a deployment's volume that services use. The
// cluster must also have used that copy, or run the deployment on the node. The node's own report
// is not enough, because the node could name any volume that has no copy elsewhere.
func (n nodeNeeds) holds(deployment, engine string) bool {
	return n.live[engine] && (n.used[engine] || n.runs[deployment])
}

// replaces reports whether a replica on the node waits for a volume that was given up there. The replica
// creates the volume again, and must check its backups first.
func (n nodeNeeds) replaces(deployment string, d *desired.Deployment, engine string) bool {
	return n.runs[deployment] && slices.Contains(n.givenUp, engine) &&
		!slices.ContainsFunc(n.all, func(v cluster.Volume) bool { return v.DockerName == engine && v.PinsService() }) &&
		slices.ContainsFunc(d.Services, func(s desired.Service) bool {
			return n.services[cluster.ServiceKey{Deployment: deployment, Service: s.Name}] && slices.ContainsFunc(VolumesOf(d, &s), func(u VolumeUse) bool { return u.DockerName == engine })
		})
}

// addRegistries grants the registry passwords that the node needs for one revision. Besides the
// images of its own services, a node pulls the images of services that use its volumes. It does so
// before a volume moves to it, and to verify a backup.
func (g SecretGrants) addRegistries(c *desired.Cluster, deployment string, d *desired.Deployment, needs nodeNeeds) {
	if len(c.Registries) == 0 {
		return
	}
	for i := range d.Services {
		service := &d.Services[i]
		usesVolume := slices.ContainsFunc(VolumesOf(d, service), func(u VolumeUse) bool {
			return needs.holds(deployment, u.DockerName) || needs.incoming[u.DockerName]
		})
		backsUpPath := slices.ContainsFunc(service.PathBackups, func(v desired.Volume) bool { return writesPathOn(needs.paths, needs.node, deployment, &v) })
		if !usesVolume && !backsUpPath && !needs.services[cluster.ServiceKey{Deployment: deployment, Service: service.Name}] {
			continue
		}
		if registry := c.Registry(service.Container.Image); registry != nil {
			g.Values[registry.Password] = true
		}
	}
}

// addBackups grants access to backups for one revision. The backups that x-jaco-restore names are
// readable only until the restore is done, even though the setting stays in the compose file.
func (g SecretGrants) addBackups(c *desired.Cluster, deployment string, d *desired.Deployment, needs nodeNeeds, names backupNamer) {
	grant := func(targetName string, name cluster.DataName, right BackupRight) {
		target, err := c.BackupTarget(targetName)
		if err != nil {
			return
		}
		switch {
		case target.S3 != nil:
			g.Values[target.S3.SecretKey] = true
		case target.SFTP != nil:
			g.Values[target.SFTP.Key] = true
		}
		if name.Deployment == deployment {
			g.Repositories[BackupRepository{target.Name, deployment}] = true
		}
		for n, engine := range names.of(name) {
			series := BackupSeries{target.Name, n}
			if old, found := g.Backups[series]; !found || old.DockerName != "" && engine == "" || old.DockerName == engine && old.Right < right {
				g.Backups[series] = BackupGrant{right, engine}
			}
		}
	}
	for _, v := range d.BackedUp() {
		holdsUnnamed := v.Unnamed != nil && v.Copy == nil && needs.holds(deployment, v.EngineName(deployment))
		if holdsUnnamed || isCopyOn(v, needs.node) || writesPathOn(needs.paths, needs.node, deployment, v) {
			grant(v.Backup.Target, cluster.DataName{Deployment: deployment, Volume: v.Name}, BackupManage)
		}
	}
	for i := range d.Volumes {
		v := &d.Volumes[i]
		engine := d.EngineVolume(v.Name)
		if v.Backup != nil && (needs.holds(deployment, engine) || v.Home == needs.node && needs.runs[deployment] || needs.planned[engine] ||
			needs.replaces(deployment, d, engine)) {
			grant(v.Backup.Target, cluster.DataName{Deployment: deployment, Volume: v.Name}, BackupManage)
		}
		if v.Restores() && needs.planned[engine] {
			grant(v.RestoreTarget(), RestoreSource(deployment, v), BackupRead)
		}
	}
}

// backupNamer finds the present and former names of a volume's backups.
type backupNamer struct {
	records []cluster.Backup
	views   []*View
}

// of returns the present and former names of a volume's backups, each with its BackupGrant.DockerName.
// The result never includes backups of the cluster's state.
func (b backupNamer) of(name cluster.DataName) map[cluster.DataName]string {
	names := map[cluster.DataName]string{}
	for _, view := range b.views {
		for _, n := range view.SignedBackupNames(name.Deployment, name.Volume) {
			names[n] = ""
		}
		for _, n := range view.BackupNames(b.records, name.Deployment, name.Volume) {
			if _, found := names[n]; !found {
				names[n] = desired.BaseVolume(view.Deployments[name.Deployment].Desired.EngineVolume(name.Volume))
			}
		}
	}
	maps.DeleteFunc(names, func(n cluster.DataName, _ string) bool { return n.Deployment == cluster.StateBackup })
	return names
}
