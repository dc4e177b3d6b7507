package desired

import (
	"fmt"
	"strings"
)

// numbered joins n copies of a format, whose argument counts from 0.
func numbered(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

// everyService returns a compose file in which n services have the same fields.
func everyService(n int, fields string) string {
	return "x-s: &s {image: web, " + fields + "}\nservices:\n" + numbered(n, "  s%d: *s\n")
}

// mergedFiles returns n compose files that jaco.yaml lists.
func mergedFiles(n int, content func(file int) string) map[string]string {
	files := map[string]string{"jaco.yaml": "files: [compose.yaml" + numbered(n, ", f%d") + "]\n", "compose.yaml": everyService(1, "")}
	for i := range n {
		files[fmt.Sprint("f", i)] = content(i)
	}
	return files
}

// expensiveInputs returns folders that are within every other limit, or reach it only after much work.
// Each folder exceeds the budget in a different way.
func expensiveInputs() map[string]func() map[string]string {
	type files = map[string]string
	large := strings.Repeat("x", 900<<10)
	return map[string]func() files{
		"one file named many times": func() files {
			return files{"a": large, "compose.yaml": "x-l: &l [" + strings.Repeat("a,", 4000) + "]\ninclude:\n" + strings.Repeat("- path: *l\n", 20)}
		},
		"large file included many times": func() files {
			return files{"a": "x-l: &l [" + strings.Repeat("a,", 4000) + "]\nx-m: [" + strings.Repeat("*l,", 20) + "]\n", "compose.yaml": "include: [" + strings.Repeat("a,", 99) + "]\n" + everyService(1, "")}
		},
		"invalid file included many times": func() files {
			return files{"a": "a: [" + strings.Repeat("[b],", 200_000), "compose.yaml": "include: [" + strings.Repeat("a,", 4000) + "]\n"}
		},
		"merged mappings": func() files {
			return mergedFiles(99, func(i int) string { return "networks:\n" + numbered(4000, fmt.Sprint("  n", i, "-%d:\n")) })
		},
		"merged lists": func() files {
			return mergedFiles(50, func(i int) string {
				return "services: {s0: {tmpfs: [" + numbered(4000, fmt.Sprint("/", i, "/%d,")) + "]}}"
			})
		},
		"aliases of a long text": func() files {
			return files{"compose.yaml": "x-t: &t " + large + "\n" + everyService(10, "command: ["+strings.Repeat("*t,", 4000)+"]")}
		},
		"unset variables": func() files {
			return files{"e": "A=" + strings.Repeat("$a", 400_000), "compose.yaml": everyService(20, "env_file: e")}
		},
		"env file of every service": func() files {
			return files{"e": numbered(4000, "%x=\n"), "compose.yaml": everyService(800, "env_file: e")}
		},
		"variables of every include": func() files {
			return files{".env": numbered(4000, "v%d=\n"), "e": "", "bad": "[", "compose.yaml": "x-i: &i {path: bad, env_file: e}\ninclude: [" + strings.Repeat("*i,", 4000) + "]\n"}
		},
		"folder mounted many times": func() files {
			all := files{"compose.yaml": everyService(20, "volumes: ["+numbered(100, "./d:/%d,")+"]")}
			for i := range 2000 {
				all[fmt.Sprint("d/", i)] = ""
			}
			return all
		},
		"missing folders": func() files {
			return files{"compose.yaml": "services:\n" + numbered(5, "  s%[1]d: {image: web, volumes: ["+strings.ReplaceAll(numbered(4000, "./@-%[1]d:/%[1]d,"), "@", "%[1]d")+"]}\n")}
		},
		"config mounted many times": func() files {
			return files{"compose.yaml": "configs: {c: {content: " + large + "}}\n" + everyService(20, "configs: ["+numbered(1000, "{source: c, target: /%d},")+"]")}
		},
		"variable passed to every service": func() files {
			return files{".env": "A=" + large, "compose.yaml": everyService(1000, "environment: [A]")}
		},
		"links on many networks": func() files {
			return files{"compose.yaml": "networks:\n" + numbered(1000, "  n%d:\n") + everyService(2, "networks: ["+numbered(1000, "n%d,")+"], links: ["+numbered(1000, "s0:a%d,")+"]")}
		},
		"host names on many networks": func() files {
			return files{"compose.yaml": "networks:\n" + numbered(900, "  n%d:\n") + everyService(100, "hostname: h, networks: ["+numbered(900, "n%d,")+"]")}
		},
		"chain of extends": func() files {
			var chain strings.Builder
			for i := range 990 {
				fmt.Fprintf(&chain, "  s%d: {extends: s%d}\n", i+1, i)
			}
			return files{"compose.yaml": "services:\n  s0: {image: web, user: " + strings.Repeat("$a", 50_000) + "}\n" + chain.String()}
		},
		"extends of a long text": func() files {
			return files{"compose.yaml": "services:\n  b: {image: web, command: " + strings.Repeat("x ", 400_000) + "}\n" + numbered(990, "  s%d: {extends: b}\n")}
		},
		"extends of a port range": func() files {
			return files{"compose.yaml": "services:\n  b: {image: web, ports: [1-4000:1-4000]}\n" + numbered(990, "  s%d: {extends: b}\n")}
		},
		"wide port ranges": func() files {
			return files{"compose.yaml": everyService(1, "ports: ["+strings.Repeat("1-65000:1-65000,", 4000)+"]")}
		},
		"many volumes": func() files {
			return files{"compose.yaml": everyService(1, "volumes: ["+numbered(600, "v%[1]d:/%[1]d,")+"]") + "volumes:\n" + numbered(600, "  v%d:\n")}
		},
		"long word":               func() files { return files{"compose.yaml": everyService(4, "command: "+large)} },
		"long word in a variable": func() files { return files{".env": "A=" + large, "compose.yaml": everyService(4, "command: $A")} },
		"long values in jaco.yaml": func() files {
			return files{"compose.yaml": everyService(1, ""), "jaco.yaml": "routes:\n- {domain: &t " + large + ", service: s0}\n" + strings.Repeat("- {domain: *t, service: s0, path: *t}\n", 2000)}
		},
		"long volume": func() files { return files{"compose.yaml": everyService(16, "volumes: ["+large+"]")} },
		"long image": func() files {
			return files{"compose.yaml": "x-t: &t " + large + "\nservices:\n" + numbered(16, "  s%d: {image: *t}\n")}
		},
		"templates": func() files {
			return files{"e": numbered(4000, "v%d={{.Task.Slot}}\n"), "compose.yaml": everyService(60, "env_file: e")}
		},
	}
}
