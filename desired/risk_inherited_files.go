package desired

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// This file finds the outside addresses that an environment inherits in mounted files and in the content of configs.

// The values of SetValue.Field that are not fields of a service.
const (
	ConfigField = "content" // sets the content of a config
	FileField   = "file"    // copies a shared file to the environment's folder; Value is only for display
)

// maxSettingsBytes is the size above which a file counts as data.
const maxSettingsBytes = 256 << 10

// These patterns decide which revisions are refused, so they change only with a new version of signing.Rules.
var (
	settingsFileName = regexp.MustCompile(`(?i)^\.env|(conf|setting).*\.json$|` +
		`\.(ini|conf|cfg|cnf|toml|properties|ya?ml|env)(\.template|\.tmpl)?$`)
	// fileSetting has the name, the operator and the value of a setting as its groups. The operator may be empty.
	fileSetting = regexp.MustCompile(`(?:^|[{,])[\s-]*(?:export )?["']?([\w.$-]+)["']?` +
		`(?:\s*([:=])|\s)[\s"'\[]*([^\s"';{]*[^\s"';{,])`)
	// linkName matches the names of settings whose URL is an identifier, or a link for people.
	linkName = regexp.MustCompile(`(?i)^\$|(^|_)(schema|xmlns|namespace|docs?|documentation|help|homepage|website|` +
		`licen[sc]e|links?|href|icon|logo|runbook|description)(_|$)`)
	// dottedHost excludes the names that a file defines itself, such as an upstream or a variable of nginx.
	dottedHost = regexp.MustCompile(`^[\w-]+(\.[\w-]+)+$`)
)

// isSettingsFile reports whether a file seems to hold settings. A single mounted file needs no typical name.
func isSettingsFile(name, text string, isSingle bool) bool {
	isProgram := strings.HasPrefix(text, "#!") || strings.Contains(text, "\x00")
	if isProgram || len(text) > maxSettingsBytes {
		return false
	}
	name = path.Base(name)
	isGeneric := slices.Contains([]string{"", ".json", ".txt"}, path.Ext(name)) && !strings.HasPrefix(name, "package")
	return isSingle && isGeneric || settingsFileName.MatchString(name)
}

// outsideInSettings returns the outside hosts in the settings of a file, and the line of the first host.
func (h ownHosts) outsideInSettings(text string) (hosts []string, firstLine int) {
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(strings.TrimSpace(line), " #")
		isComment := strings.IndexAny(line, "#;/*<!") == 0
		if isComment || !strings.Contains(line, ".") {
			continue
		}
		for _, match := range fileSetting.FindAllStringSubmatch(line, -1) {
			hosts = append(hosts, h.outsideInSetting(asVariableName(match[1]), match[2], match[3])...)
		}
		if firstLine == 0 && len(hosts) > 0 {
			firstLine = i + 1
		}
	}
	return hosts, firstLine
}

// outsideInSetting checks a setting that has the name of an address, or a URL as its value.
func (h ownHosts) outsideInSetting(name, operator, text string) []string {
	isSetting := operator != "" || strings.Contains(name, "_") // unlike "see URL"
	isURL := isSetting && strings.Contains(text, "://")
	if !isURL && !addressName.MatchString(name) || linkName.MatchString(name) {
		return nil
	}
	return slices.DeleteFunc(h.outside(name, text), func(host string) bool {
		return !dottedHost.MatchString(host) || strings.HasPrefix(host, "docs.")
	})
}

// checkMountedFiles checks each config and each mounted file once.
func (f *inheritanceFinder) checkMountedFiles() {
	isSkipped := map[string]bool{path.Join(f.prefix, OverlayFile): true}
	for _, source := range *f.rep.sources { // a service may mount the whole folder
		isSkipped[source.file] = true
	}
	for i := range f.d.Services {
		s := &f.d.Services[i]
		for _, config := range f.project.Services[s.Name].Configs {
			f.checkContent(s, config.Source, config.Target)
		}
		for _, m := range s.Container.fileMounts() {
			for _, file := range m.Files {
				name := path.Join(m.Source, file.Path)
				key := path.Join(f.prefix, name)
				if !isSkipped[key] && f.isSharedFile(name) && isSettingsFile(name, file.Data, file.Path == "") {
					isSkipped[key] = true
					f.checkFile(s, name, file.Data)
				}
			}
		}
	}
}

// isSharedFile reports whether a mount's source is a plain file of which the environment has no copy.
func (f *inheritanceFinder) isSharedFile(name string) bool {
	_, isFile := f.folderData[name]
	return isFile && !isEncrypted(name) && !strings.HasPrefix(f.fsys.resolve(name), environmentsFolder+"/")
}

func (f *inheritanceFinder) checkFile(s *Service, name, text string) {
	hosts, line := f.hosts.outsideInSettings(text)
	if len(hosts) == 0 {
		return
	}
	keep := SetValue{Service: s.Name, Field: FileField, Name: name, Value: hosts[0]}
	own := path.Join(f.fsys.dir, name)
	message := fmt.Sprintf(inheritsFormat, f.d.Reference(), "the address "+quoted(hosts[0]))
	f.add(Risk{
		Problem: Problem{
			File: sanitize(f.repositoryPath(name)), Line: line, Field: sanitize(name), Message: sanitize(message),
		},
		Key:       "inherits file " + name + " " + strings.Join(hosts, " "),
		Inherited: &keep,
		Choices: []RiskChoice{
			{Purpose: "keep it out", Step: "put a copy with another address in " + own},
			{Purpose: sharePurpose, Step: "copy the file to " + own, Edit: keep},
		},
	})
}

// checkContent checks a config whose content is written in a compose file.
func (f *inheritanceFinder) checkContent(s *Service, name, target string) {
	content := f.tree.child("configs").child(name).child("content")
	if content == nil || f.isOwnLine(content) || !isSettingsFile(cmp.Or(target, name), content.text, true) {
		return
	}
	text := strings.TrimSpace(f.compilation.expander.display(f.maskedText(content)))
	hosts, _ := f.hosts.outsideInSettings(text)
	if len(hosts) == 0 && !strings.ContainsAny(text, "= \n") { // the content is a single value
		hosts = f.hosts.outside(asVariableName(name), text)
	}
	if len(hosts) == 0 {
		return
	}
	keep := SetValue{Service: s.Name, Field: ConfigField, Name: name, Value: cmp.Or(content.unexpanded, content.text)}
	f.record([]string{"configs", name, "content"}, strings.Join(hosts, " "), keep,
		"the address "+quoted(hosts[0])+" in a config", RiskChoice{Step: "set another content"})
}
