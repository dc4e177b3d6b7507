package desired

import (
	"net/netip"
	"strings"
)

// This file finds the outside addresses that an environment inherits in commands, hooks and extra_hosts.

// IsList reports whether Compose would append the value to the shared file's list, unless it has the tag !override.
func (v SetValue) IsList() bool {
	return v.Field == "post_start" || v.Field == "pre_stop" || v.Field == "extra_hosts"
}

// fieldOf returns a field of a service, or nil.
func (f *inheritanceFinder) fieldOf(s *Service, field string) *value {
	return f.tree.child("services").child(s.Name).child(field)
}

func (f *inheritanceFinder) hostsInCommand(command *value) []string {
	var words []string
	for _, item := range (writtenField{command}).items() {
		words = append(words, f.compilation.expander.display(f.maskedText(item)))
	}
	return f.hosts.outsideInCommand(strings.Join(words, " "))
}

func (f *inheritanceFinder) checkCommand(s *Service, field string, words []string) {
	command := f.fieldOf(s, field)
	if len(words) == 0 || command == nil || f.isOwnLine(command) {
		return
	}
	hosts := f.hostsInCommand(command)
	if len(hosts) == 0 {
		return
	}
	keep := SetValue{Service: s.Name, Field: field, Words: writtenField{command}.words()}
	if command.shape != list {
		keep.Value = keep.Words[0]
		keep.Words = nil
	}
	f.recordField(keep, hosts)
}

func (f *inheritanceFinder) checkHooks(s *Service, field string) {
	hooks := f.fieldOf(s, field)
	var hosts, commands []string
	for _, hook := range (writtenField{hooks}).items() {
		commands = append(commands, strings.Join(writtenField{hook.child("command")}.words(), " "))
		if f.isOwnLine(hook) {
			continue
		}
		hosts = append(hosts, f.hostsInCommand(hook.child("command"))...)
		for _, item := range (writtenField{hook.child("environment")}).items() {
			hosts = append(hosts, f.hosts.outside(f.maskedEntry(item))...)
		}
	}
	if len(hosts) > 0 {
		keep := SetValue{Service: s.Name, Field: field, Value: strings.Join(commands, "; ")}
		keep.Hooks = writtenField{hooks}.plain()
		f.recordField(keep, hosts)
	}
}

func (f *inheritanceFinder) checkExtraHosts(s *Service) {
	if len(s.Container.ExtraHosts) == 0 { // also for a service that uses the network of another service
		return
	}
	entries := f.fieldOf(s, "extra_hosts")
	var hosts []string
	for _, item := range (writtenField{entries}).items() {
		text := f.maskedText(item)
		address := strings.Trim(text[strings.IndexAny(text, "=:")+1:], "[]")
		if _, err := netip.ParseAddr(address); err == nil && !f.hosts.has(address) && !f.isOwnLine(item) {
			hosts = append(hosts, address)
		}
	}
	if len(hosts) > 0 {
		f.recordField(SetValue{Service: s.Name, Field: "extra_hosts", Words: writtenField{entries}.words()}, hosts)
	}
}

// recordField adds the risk of a service's field that names outside hosts.
func (f *inheritanceFinder) recordField(keep SetValue, hosts []string) {
	step := "set another " + keep.Field
	if keep.IsList() {
		step = "write `" + keep.Field + ": !override []` or another list"
	}
	f.record([]string{"services", keep.Service, keep.Field}, strings.Join(hosts, " "), keep,
		"the address "+quoted(hosts[0])+" in its "+keep.Field, RiskChoice{Step: step})
}
