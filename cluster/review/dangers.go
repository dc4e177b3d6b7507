package review

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// dangers lists the changes of a deployment that open access or replace data. Either revision may be nil.
func dangers(before, after *desired.Deployment) []string {
	var list []string
	if after == nil && before != nil {
		list = append(list, "the deployment is removed")
	}
	before, after = cmp.Or(before, &desired.Deployment{}), cmp.Or(after, &desired.Deployment{})
	list = slices.Concat(list, loginDangers(before, after), privilegeDangers(before, after), portDangers(before, after), dataDangers(before, after))
	list = append(list, previewDangers(before, after)...)
	list = append(list, PasswordWarnings(before, after)...)
	for _, change := range desired.ImageChanges(before, after) {
		if warning := change.Warning(); warning != "" {
			list = append(list, warning)
		}
	}
	for _, n := range after.Ignored {
		if n.Warning && !slices.ContainsFunc(before.Ignored, func(old desired.Note) bool { return old.Field == n.Field && old.Message == n.Message }) {
			list = append(list, n.String())
		}
	}
	return slices.Compact(list)
}

// previewDangers lists the changes that give unreviewed code more access.
func previewDangers(before, after *desired.Deployment) (list []string) {
	was, is := before.PreviewReach(), after.PreviewReach()
	wasUnlimited := before.IsPreview() && was == nil
	switch {
	case before.IsPreview() && !after.IsPreview() && after.Name != "":
		return []string{"the environment is no longer a preview, so it loses a preview's limits"}
	case !after.IsPreview(), wasUnlimited:
		return nil
	case is == nil:
		return []string{"the preview can reach the nodes and private addresses"}
	}
	was = cmp.Or(was, &desired.Reach{})
	if is.Ingress && !was.Ingress {
		list = append(list, "the preview can reach the cluster's routes")
	}
	for _, prefix := range is.Prefixes {
		if !slices.Contains(was.Prefixes, prefix) {
			list = append(list, "the preview can reach "+prefix.String())
		}
	}
	return list
}

func loginDangers(before, after *desired.Deployment) (list []string) {
	old := map[string]*desired.Route{}
	for i := range before.Routes {
		old[before.Routes[i].Key()] = &before.Routes[i]
	}
	for i := range after.Routes {
		r := &after.Routes[i]
		was := old[r.Key()]
		delete(old, r.Key())
		switch {
		case r.RedirectTo() != "":
			continue
		case was == nil:
			continue
		case was.Auth != nil && r.Auth == nil:
			list = append(list, fmt.Sprintf("route %s no longer requires a login", r.Key()))
		case was.Auth != nil && (!was.Auth.Equal(r.Auth) || !reflect.DeepEqual(before.PasswordFile(was.Auth.Basic), after.PasswordFile(r.Auth.Basic))):
			list = append(list, fmt.Sprintf("the login of route %s changes", r.Key()))
		case r.Auth == nil && (was.Service != r.Service || was.Port != r.Port):
			list = append(list, fmt.Sprintf("route %s exposes port %d of service %s without a login", r.Key(), r.Port, r.Service))
		}
		if was.Allow != nil && !slices.Equal(was.Allow, r.Allow) {
			list = append(list, fmt.Sprintf("the client addresses that may use route %s change", r.Key()))
		}
		if was.TLS.Mode != desired.TLSOff && r.TLS.Mode == desired.TLSOff {
			list = append(list, fmt.Sprintf("route %s no longer uses HTTPS", r.Key()))
		}
	}
	for i := range before.Routes { // a shorter path of the same domain takes over the requests of a removed route
		was := &before.Routes[i]
		if old[was.Key()] != nil && (was.Auth != nil || was.Allow != nil) && len(after.Services) > 0 {
			list = append(list, fmt.Sprintf("the protected route %s is removed, so another route of its domain may serve that path without protection", was.Key()))
		}
	}
	return list
}

func privilegeDangers(before, after *desired.Deployment) (list []string) {
	for _, need := range after.Needs {
		if need.Privilege != desired.UnpinnedImage && !slices.ContainsFunc(before.Needs, func(n desired.Need) bool { return n.Privilege == need.Privilege && n.Field == need.Field }) {
			list = append(list, fmt.Sprintf("%s uses the privilege %s", cmp.Or(need.Field, need.File), need.Privilege))
		}
	}
	return list
}

func portDangers(before, after *desired.Deployment) (list []string) {
	for i := range after.Services {
		s := &after.Services[i]
		old := cmp.Or(before.Service(s.Name), &desired.Service{})
		for _, p := range s.Container.Ports {
			if !slices.Contains(old.Container.Ports, p) {
				list = append(list, fmt.Sprintf("service %s publishes its port %d/%s on %s of its nodes",
					s.Name, p.Container, p.Protocol, cmp.Or(p.HostIP, "all addresses")))
			}
		}
	}
	return list
}

func dataDangers(before, after *desired.Deployment) (list []string) {
	for _, was := range before.Volumes {
		list = append(list, volumeDangers(before, after, was.Name)...)
	}
	list = append(list, pathBackupDangers(before, after)...)
	for i := range after.Services {
		s := &after.Services[i]
		old := cmp.Or(before.Service(s.Name), &desired.Service{})
		for _, path := range s.ShareWrites {
			if !old.SharesWrites(path) {
				list = append(list, fmt.Sprintf("service %s may write to %s together with other environments (%s)", s.Name, path, desired.ShareWritesField))
			}
		}
		if old.Container.Image != s.Container.Image && !s.Job && len(verified.DataMounts(before, old)) > 0 {
			list = append(list, fmt.Sprintf("service %s opens its data with another image; check that %s can read what %s has written",
				s.Name, desired.ShortImage(s.Container.Image), desired.ShortImage(old.Container.Image)))
		}
	}
	for _, s := range verified.Switches(before, after) {
		v := before.Volume(cmp.Or(s.Mount, &desired.Mount{}).Volume)
		isReplacedVolume := v != nil && v.EngineName(before.Name) == s.From.Volume && s.To.Volume != s.From.Volume // see volumeDangers
		switch {
		case s.OnlyReadOnly():
			list = append(list, fmt.Sprintf("service %s can no longer write to the data that it has in %s", s.Service.Name, s.From.Target))
		case !isReplacedVolume && !s.Copies(after):
			list = append(list, fmt.Sprintf("service %s no longer sees the data that it has in %s", s.Service.Name, s.From.Target))
		}
	}
	return list
}

// pathBackupDangers lists the host paths that lose their x-jaco-backup, or decline their default backup.
func pathBackupDangers(before, after *desired.Deployment) (list []string) {
	after = after.WithDefaultBackups(desired.AssumedTarget(nil))
	for _, was := range before.WithDefaultBackups(desired.AssumedTarget(nil)).BackedUp() {
		if was.HostPath == nil {
			continue
		}
		path := was.HostPath.Path
		replacesPath := func(v *desired.Volume) bool { return v.ReplacesPath(after.Name, path) }
		isBackedUp := after.PathBackup(path) != nil || slices.ContainsFunc(after.BackedUp(), replacesPath)
		isDeclined := after.DeclinesBackup(desired.Mount{Kind: desired.BindMount, Source: path})
		if !isBackedUp && (isDeclined || was.HasBackupSetting()) {
			list = append(list, fmt.Sprintf("the data of host path %s is no longer backed up", path))
		}
	}
	return list
}

// volumeDangers lists the dangerous changes of one volume of the old revision.
func volumeDangers(before, after *desired.Deployment, name string) (list []string) {
	was, v := before.Volume(name), after.Volume(name)
	switch {
	case v == nil && was.Prune:
		return []string{fmt.Sprintf("volume %s is no longer used and has x-jaco-prune, so a commit with this change deletes its data", name)}
	case v == nil:
		return []string{fmt.Sprintf("volume %s is no longer used", name)}
	}
	switch isReplaced := before.EngineVolume(name) != after.EngineVolume(name); {
	case isReplaced && v.Restores():
		list = append(list, fmt.Sprintf("the data of volume %s is replaced by a backup (x-jaco-restore)", name))
	case isReplaced:
		const switches = "the data of volume %s is replaced: it becomes the Docker volume %s, " +
			"and its services no longer see the writes that are only in %s"
		list = append(list, fmt.Sprintf(switches, name, after.EngineVolume(name), before.EngineVolume(name)))
	case was.Home != v.Home && v.Home != "":
		list = append(list, fmt.Sprintf("volume %s uses the copy on node %s, which may hold other data (x-jaco-home); "+
			"if another copy is live, its services restart and no longer see its writes", name, v.Home))
	}
	if was.MayBeBackedUp(before) && !v.MayBeBackedUp(after) {
		list = append(list, fmt.Sprintf("volume %s is no longer backed up", name))
	}
	if v.Prune && !was.Prune {
		list = append(list, fmt.Sprintf("volume %s will be deleted once it is no longer used (x-jaco-prune)", name))
	}
	return list
}
