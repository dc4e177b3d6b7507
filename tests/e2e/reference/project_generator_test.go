package reference

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// encryptedValues are the variables of the encrypted file. Docker Compose gets them from its environment.
var encryptedValues = map[string]string{"S_ONE": "a$b ${A} \"q\"\nsecond #line", "S_TWO": "{{.Task.Slot}}\\n", "S_EMPTY": ""}

// projectGenerator writes a random Compose project.
type projectGenerator struct {
	*rand.Rand
	files     map[string]string
	flags     []string // for docker compose
	encrypted bool
}

func (g *projectGenerator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g *projectGenerator) chance(percent int) bool { return g.IntN(100) < percent }

// some joins up to most results of item.
func (g *projectGenerator) some(most int, separator string, item func() string) string {
	items := make([]string, 1+g.IntN(most))
	for i := range items {
		items[i] = item()
	}
	return strings.Join(items, separator)
}

// text returns a value with variables. Only a value of environment may have encrypted variables.
func (g *projectGenerator) text(mayBeSecret bool, depth int) string {
	return g.some(2, "", func() string {
		name := g.pick("A", "B", "EMPTY", "UNSET", "INNER")
		if g.encrypted && mayBeSecret && g.chance(50) {
			name = g.pick("S_ONE", "S_TWO", "S_EMPTY", "MIXED")
		}
		switch n := g.IntN(10); {
		case n < 2 || depth > 1:
			return g.pick("x", "y-z", "1.50", "a b", "$$", "/p:q", "é")
		case n < 5 && (!g.encrypted || name != "UNSET" && name != "INNER" && (depth == 0 || name != "B" && name != "MIXED")):
			return g.pick("${"+name+"}", "$"+name+".")
		case n < 6 && g.chance(10):
			return g.pick("${COMPOSE_PROJECT_NAME}", "${"+name+"?needed}", "${"+name+":?needed}")
		}
		return "${" + name + g.pick(":-", "-", ":+", "+") + g.text(mayBeSecret, depth+1) + "}"
	})
}

func (g *projectGenerator) envFile(mayBeSecret bool, names ...string) string {
	var lines []string
	for _, name := range names {
		quote := g.pick("", `"`, "'")
		lines = append(lines, g.pick("", "", "export ", "# note\n")+name+"="+quote+g.text(mayBeSecret, 1)+quote+g.pick("", "", " # comment", "  "))
	}
	return strings.Join(lines, g.pick("\n", "\n\n", "\r\n")) + "\n"
}

// pairs returns environment or labels, as a list or as a mapping.
func (g *projectGenerator) pairs(isEnvironment bool) string {
	var list, mapping []string
	for _, i := range g.Perm(4)[:1+g.IntN(3)] {
		key := []string{"A", "K", "L", "M"}[i]
		value := g.text(isEnvironment, 0)
		switch {
		case g.chance(12) && isEnvironment:
			list, mapping = append(list, key), append(mapping, key+": null")
		case g.chance(8):
			list, mapping = append(list, key+"="), append(mapping, key+": !reset null")
		case g.chance(10):
			list, mapping = append(list, key+"=7"), append(mapping, key+": "+g.pick("7", "true", "1.10", "0x10"))
		default:
			list, mapping = append(list, fmt.Sprintf("%q", key+"="+value)), append(mapping, fmt.Sprintf("%s: %q", key, value))
		}
	}
	return g.pick("["+strings.Join(list, ", ")+"]", "{"+strings.Join(mapping, ", ")+"}")
}

// fields returns the fields of a service, which may depend on the given services.
func (g *projectGenerator) fields(others []string, tagPercent int) (text string) {
	list := func(choices ...string) string {
		var items []string
		for _, i := range g.Perm(len(choices))[:1+g.IntN(min(2, len(choices)))] {
			items = append(items, choices[i])
		}
		return "[" + strings.Join(items, ", ") + "]"
	}
	add := func(name string, percent int, value string) {
		if !g.chance(percent) {
			return
		}
		if g.chance(tagPercent) {
			value = g.pick("!override "+strings.ReplaceAll(value, "!reset ", ""), "!reset null")
		}
		text += "    " + name + ": " + value + "\n"
	}
	add("environment", 70, g.pairs(true))
	add("labels", 35, g.pairs(false))
	add("command", 25, g.pick(fmt.Sprintf("[run, %q]", g.text(false, 0)), `'run "${A:-a}" $$HOME'`))
	add("env_file", 30, g.pick("app.env", "[app.env, more.env]", "[more.env, {path: missing.env, required: false}]", "[{path: more.env, format: raw}]"))
	add("ports", 25, list(`"80"`, `"${PORT:-81}"`, `"127.0.0.1::82/udp"`, "{target: 80}", `"83-84"`))
	add("volumes", 35, list("data:/data", "data:/other:ro", "./conf:/conf:ro", `"${DIR:-./state}:/data"`, "/srv/x:/conf", "{type: tmpfs, target: /other}", "./app.env:/app.env"))
	add("networks", 25, g.pick("[back]", "[default, back]", "{back: {aliases: [one]}}", "{back: {aliases: [two]}, default: null}"))
	add("healthcheck", 20, g.pick("{test: [CMD, a]}", `{test: "b $$X", retries: 2}`, "{retries: 5}"))
	add("logging", 15, g.pick("{options: {tag: t}}", "{driver: local}", "{driver: json-file, options: {max-size: 1m}}"))
	add("cap_drop", 15, list("ALL", "NET_RAW", "CHOWN"))
	add("dns", 10, g.pick("192.0.2.1", "[192.0.2.2, 192.0.2.1]"))
	add("extra_hosts", 10, g.pick("[a=192.0.2.1]", "{b: 192.0.2.2}", `["a:192.0.2.3"]`))
	add("user", 15, g.pick(`"${PORT:-5}"`, "www"))
	add("profiles", 12, list("one", "two", `"${PROFILE:-three}"`))
	if len(others) > 0 {
		on := g.pick(others...)
		add("depends_on", 25, g.pick("["+on+"]", "{"+on+": {condition: service_healthy}}", "{"+on+": {condition: service_started, required: false}}"))
		add("links", 5, "["+on+"]")
	}
	return text
}

const projectObjects = "volumes: {data: {}}\nnetworks: {back: {}}\n"

func (g *projectGenerator) folder(dir string) {
	g.files[dir+"app.env"], g.files[dir+"more.env"] = g.envFile(true, "K", "E"), g.envFile(true, "E", "F", "M")
	g.files[dir+"conf/file"] = dir
}

// generateProject returns the files of a project, and the flags with which Docker Compose reads them.
func generateProject(random *rand.Rand, encrypted bool) *projectGenerator {
	g := &projectGenerator{Rand: random, files: map[string]string{}, encrypted: encrypted}
	g.folder("")
	g.files[".env"] = "EMPTY=\nA=" + g.pick("a", "'$a'", `"a\tb"`) + "\n" + g.envFile(false, "B") + g.envFile(true, "MIXED") +
		g.pick("", "", "PORT=90\n", "DIR=./conf\n", "DIR=/srv/d\n", "PROFILE=one\n") + g.pick("", "COMPOSE_PROFILES=one\n", "COMPOSE_PROFILES=two,three\n", "COMPOSE_PROFILES=*\n")
	if g.chance(8) {
		g.files[".env"] += "COMPOSE_PROJECT_NAME=other\n"
	}
	var main string
	var names []string
	if g.chance(35) {
		g.folder("sub/")
		g.files["sub/compose.yaml"] = "services:\n  inner:\n    image: inner:${INNER:-1}\n" + g.fields(nil, 0) + projectObjects
		g.files["sub/more.yaml"] = "services:\n  inner:\n    init: true\n" + g.fields(nil, 20)
		g.files[g.pick("sub/.env", "sub/unused.env")], g.files["inner.env"] = "INNER=2\nA=hidden\n", "INNER=3\nUNSET=${A}\n"
		main, names = "include: ["+g.pick("sub/compose.yaml", "{path: [sub/compose.yaml, sub/more.yaml]}", "{path: sub/compose.yaml, env_file: inner.env}",
			"{path: sub/compose.yaml, project_directory: .}")+"]\n", []string{"inner"}
	}
	g.folder("lib/")
	g.files["lib/base.yaml"] = "services:\n  base:\n    image: base\n" + g.fields(nil, 0)
	main, override := main+"services:\n", "services:\n"
	for _, name := range []string{"db", "api", "web"}[:1+g.IntN(3)] {
		main += "  " + name + ":\n    image: " + name + ":${PORT:-1}\n"
		switch {
		case g.chance(15):
			main += "    extends: {file: lib/base.yaml, service: base}\n" + g.fields(names, 15)
		case name != "db" && g.chance(15):
			main += "    extends: db\n" + g.fields(names, 15)
		default:
			main += g.fields(names, 0)
		}
		override, names = override+"  "+name+":\n    init: true\n"+g.fields(names, 25), append(names, name)
	}
	g.files["compose.yaml"] = main + projectObjects
	g.addOverride(override)
	if encrypted {
		g.files["jaco.yaml"] += "environment: [.env, secrets.sops.env]\n"
	}
	return g
}

// addOverride adds a second compose file in one of the ways that select it, or not at all.
func (g *projectGenerator) addOverride(text string) {
	switch n := g.IntN(20); {
	case n < 5:
		g.files["prod.yaml"], g.files["jaco.yaml"], g.flags = text, "files: [compose.yaml, prod.yaml]\n", []string{"-f", "compose.yaml", "-f", "prod.yaml"}
	case n < 10:
		g.files["prod.yaml"] = text
		g.files[".env"] += g.pick("COMPOSE_FILE=compose.yaml:prod.yaml\n", "COMPOSE_PATH_SEPARATOR=;\nCOMPOSE_FILE='compose.yaml;./prod.yaml'\n", "COMPOSE_FILE=compose.yaml\n")
	case n < 13:
		g.files["lib/prod.yaml"] = text
		g.files[".env"] += "COMPOSE_FILE=compose.yaml:lib/prod.yaml\n"
	case n < 14:
		g.files["compose.override.yaml"] = text
	case n < 16:
		g.files["compose.override.yaml"], g.files["jaco.yaml"] = text, "files: [compose.yaml, compose.override.yaml]\n"
	case n < 17 && g.files["sub/compose.yaml"] != "":
		g.files["jaco.yaml"], g.flags = "files: [sub/compose.yaml]\n", []string{"-f", "sub/compose.yaml"}
	}
}
