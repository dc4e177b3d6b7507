package desired

import (
	"fmt"
	"strings"
	"testing"
)

func TestStrictRefusesTextThatDiffHides(t *testing.T) {
	const service = "services:\r\n  web: {image: web, env_file: app.env}\r\n"
	for _, hidden := range []string{"\r", "\u0085", "\u2028", "\u2029"} {
		want := fmt.Sprintf("%U", []rune(hidden)[0])
		for name, text := range map[string]string{
			"compose.yaml": service + "# comment" + hidden + "x-active: 1\n",
			"jaco.yaml":    "# comment" + hidden + "# more\n",
			"app.env":      "A=1" + hidden + "# comment\n",
			".env":         "A=1" + hidden + "# comment\n",
		} {
			files := map[string]string{"compose.yaml": service, "app.env": "A=1\r\n"}
			if _, err := CompileWith(budgetFolder(files), "shop", "deployments/shop", Options{Strict: true}); err != nil {
				t.Fatalf("CRLF line endings: %v", err)
			}
			files[name] = text
			if _, err := Compile(budgetFolder(files), "shop", "deployments/shop"); err != nil {
				t.Errorf("%s with %s in a running revision: %v", name, want, err)
			}
			_, err := CompileWith(budgetFolder(files), "shop", "deployments/shop", Options{Strict: true})
			if err == nil || !strings.Contains(err.Error(), name+":") || !strings.Contains(err.Error(), want) {
				t.Errorf("%s with %s: error %v", name, want, err)
			}
		}
		data := []byte("# comment" + hidden + "sync: {interval: 1m}\n")
		if _, err := ParseCluster(data); err != nil {
			t.Errorf("running cluster.yaml with %s: %v", want, err)
		}
		if _, err := ParseClusterWith(data, Options{Strict: true}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("cluster.yaml with %s: error %v", want, err)
		}
	}
}

func TestStrictChecksUTF16(t *testing.T) {
	for text, valid := range map[string]bool{"# comment\r\n": true, "# comment\u2028sync: {interval: 1m}\n": false} {
		data := []byte("\xff\xfe")
		for _, r := range text {
			data = append(data, byte(r), byte(r>>8))
		}
		if _, err := ParseClusterWith(data, Options{Strict: true}); (err == nil) != valid {
			t.Errorf("%q in UTF-16: error %v", text, err)
		}
	}
}
