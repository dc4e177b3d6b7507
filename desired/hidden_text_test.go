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
