package histories

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// firstTree returns the repository's content at the start of a history.
func firstTree() tree {
	return tree{removed: map[string]bool{}, folders: map[string]folder{
		"shop": {
			services: map[string]service{"db": {image: 2, replicas: 1, mounts: []string{"data", "wal"}}, "web": {image: 1, replicas: 1}},
			volumes:  map[string]desired.Volume{"data": {}, "wal": {}},
		},
		"wiki": {
			services: map[string]service{"app": {image: 2, replicas: 2, mounts: []string{"files"}}},
			volumes:  map[string]desired.Volume{"files": {}},
		},
	}}
}

// commit applies change to a copy of the branch's tree and pushes the result.
func (w *world) commit(what string, change func(t *tree)) {
	next := w.head.clone()
	change(&next)
	w.past, w.head, w.pushed = append(w.past, w.head), next, true
	w.say("git", what)
}

// pickFolder picks a deployment folder. It returns false if there is none.
func (w *world) pickFolder(dice uint32) (string, folder, bool) {
	names := slices.Sorted(maps.Keys(w.head.folders))
	if len(names) == 0 {
		return "", folder{}, false
	}
	name := pick(names, dice)
	return name, w.head.folders[name], true
}

func (w *world) renameService(dice [3]uint32) {
	if folder, f, ok := w.pickFolder(dice[0]); ok {
		old, name := pick(slices.Sorted(maps.Keys(f.services)), dice[1]), pick([]string{"db", "web", "app", "new"}, dice[2])
		if _, taken := f.services[name]; taken {
			return
		}
		w.commit("service "+folder+"/"+old+" becomes "+name, func(t *tree) {
			services := t.folders[folder].services
			services[name] = services[old]
			delete(services, old)
		})
	}
}

func (w *world) renameFolder(dice [3]uint32) {
	old, f, ok := w.pickFolder(dice[0])
	name := pick([]string{"shop", "wiki", "store"}, dice[1])
	if _, taken := w.head.folders[name]; !ok || taken {
		return
	}
	from := dice[2]%3 > 0
	w.commit(fmt.Sprintf("folder %s becomes %s, x-jaco-from: %t", old, name, from), func(t *tree) {
		moved := t.folders[old]
		d := f.compile(old)
		for volume, v := range moved.volumes {
			if engine := d.EngineVolume(volume); from {
				v.From, v.Engine = desired.VolumeFrom(engine), engine
				if v.From == name+"/"+volume { // renamed back to its original name
					v.From, v.Engine = "", ""
				}
			}
			moved.volumes[volume] = v
		}
		t.folders[name] = moved
		delete(t.folders, old)
	})
}

func (w *world) renameVolume(dice [3]uint32) {
	name, f, ok := w.pickFolder(dice[0])
	if !ok || len(f.volumes) == 0 {
		return
	}
	old, fresh := pick(slices.Sorted(maps.Keys(f.volumes)), dice[1]), pick([]string{"data", "files", "other"}, dice[2])
	if _, taken := f.volumes[fresh]; taken {
		return
	}
	w.commit("volume "+name+"/"+old+" becomes "+fresh, func(t *tree) {
		f := t.folders[name]
		v := f.volumes[old]
		v.Engine = f.compile(name).EngineVolume(old)
		v.From = desired.VolumeFrom(v.Engine)
		if v.From == name+"/"+fresh {
			v.From, v.Engine = "", ""
		}
		delete(f.volumes, old)
		f.volumes[fresh] = v
		for service, s := range f.services {
			for i := range s.mounts {
				if s.mounts[i] == old {
					s.mounts[i] = fresh
				}
			}
			f.services[service] = s
		}
	})
}

func (w *world) backup(dice [3]uint32) {
	name, f, ok := w.pickFolder(dice[0])
	if !ok || len(f.volumes) == 0 {
		return
	}
	w.commit("a backup in "+name+", or none any more", func(t *tree) {
		services := t.folders[name].services
		if _, has := services["backup"]; has && len(services) > 1 {
			delete(services, "backup")
			return
		}
		services["backup"] = service{image: 4, replicas: 1, reads: dice[1]%3 == 0, mounts: []string{pick(slices.Sorted(maps.Keys(f.volumes)), dice[2])}}
	})
}

// edit commits a change of one service.
func (w *world) edit(what string, dice [3]uint32, change func(s *service)) {
	if name, f, ok := w.pickFolder(dice[0]); ok {
		of := pick(slices.Sorted(maps.Keys(f.services)), dice[1])
		w.commit(what+" of "+name+"/"+of, func(t *tree) {
			s := t.folders[name].services[of]
			change(&s)
			t.folders[name].services[of] = s
		})
	}
}

func (w *world) scale(dice [3]uint32) {
	w.edit(fmt.Sprint(dice[2]%4, " replicas"), dice, func(s *service) { s.replicas = int(dice[2] % 4) })
}

func (w *world) image(dice [3]uint32) {
	w.edit("image or environment", dice, func(s *service) {
		s.version++
		if dice[2]%2 == 0 {
			s.image = 1 + int(dice[2]/2%4)
		}
	})
}

func (w *world) place(dice [3]uint32) {
	hosts := ""
	if dice[2]%3 > 0 {
		hosts = pick(w.machines, dice[2]/3).name
	}
	w.edit("host "+hosts, dice, func(s *service) { s.hosts = hosts })
}

func (w *world) removeFolder(dice [3]uint32) {
	if name, _, ok := w.pickFolder(dice[0]); ok {
		w.commit("folder "+name+" is removed", func(t *tree) { delete(t.folders, name) })
	}
}

func (w *world) revert(dice [3]uint32) {
	if len(w.past) > 0 {
		old := len(w.past) - 1 - int(dice[0])%min(3, len(w.past))
		w.commit(fmt.Sprintf("back to commit %d", old), func(t *tree) { *t = w.past[old].clone() })
	}
}

func (w *world) flags(dice [3]uint32) {
	name, f, ok := w.pickFolder(dice[0])
	if !ok || len(f.volumes) == 0 {
		return
	}
	volume := pick(slices.Sorted(maps.Keys(f.volumes)), dice[1])
	w.commit("flags of "+name+"/"+volume, func(t *tree) {
		v := t.folders[name].volumes[volume]
		switch dice[2] % 3 {
		case 0:
			v.Prune = !v.Prune
		case 1:
			v.Shared = !v.Shared
		default:
			if v.Home != "" {
				v.Home = ""
			} else {
				v.Home = pick(w.machines, dice[2]/3).name
			}
		}
		t.folders[name].volumes[volume] = v
	})
}

func (w *world) removeNode(dice [3]uint32) {
	name := pick(w.machines, dice[0]).name
	w.commit("node "+name+" is removed, or is not", func(t *tree) {
		if t.removed[name] {
			delete(t.removed, name)
		} else if len(t.removed) == 0 {
			t.removed[name] = true
		}
	})
}

func (w *world) giveUp(dice [3]uint32) {
	if volumes := w.cluster.state.Read().Volumes(); len(volumes) > 0 {
		v := pick(volumes, dice[0])
		w.giveUps = append(w.giveUps, verified.GiveUp{Node: v.Node, Volume: v.DockerName})
		w.commit("gives up "+v.Node+"/"+v.DockerName, func(*tree) {})
	}
}
