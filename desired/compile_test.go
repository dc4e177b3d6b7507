package desired

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

var update = flag.Bool("update", false, "rewrite the golden files and the tables of docs/reference/compose.md")

// TestCompile compiles each case in testdata/compile. The directory in/ holds a deployment named
// shop. The expected result is in want.json, or the expected error in want.err.
func TestCompile(t *testing.T) {
	cases, err := filepath.Glob("testdata/compile/*")
	if err != nil || len(cases) < 20 {
		t.Fatalf("only %d cases found (%v)", len(cases), err)
	}
	for _, dir := range cases {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			t.Parallel()
			d, err := Compile(os.DirFS(filepath.Join(dir, "in")), "shop", "deployments/shop")
			var file, got string
			if err != nil {
				file, got = filepath.Join(dir, "want.err"), err.Error()+"\n"
				if !errors.As(err, new(Problems)) {
					t.Errorf("error of type %T, want Problems", err)
				}
			} else {
				file, got = filepath.Join(dir, "want.json"), toJSON(t, d)
			}
			checkGolden(t, file, got)
			again, errAgain := Compile(os.DirFS(filepath.Join(dir, "in")), "shop", "deployments/shop")
			if diff := cmp.Diff(d, again, cmpopts.EquateComparable(netip.Addr{})); diff != "" || errText(err) != errText(errAgain) {
				t.Errorf("a second compile differs: %s\n%v\n%v", diff, err, errAgain)
			}
		})
	}
}

func toJSON(t *testing.T, v any) string {
	t.Helper()
	data, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	return string(data) + "\n"
}

func errText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func checkGolden(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		for _, stale := range []string{"want.json", "want.err"} {
			if base := filepath.Base(file); base == "want.json" || base == "want.err" {
				_ = os.Remove(filepath.Join(filepath.Dir(file), stale))
			}
		}
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatalf("%v; got:\n%s", err, got)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", file, diff)
	}
}

// files builds an in-memory deployment folder from pairs of name and content.
func files(pairs ...string) fstest.MapFS {
	fsys := fstest.MapFS{}
	for i := 0; i+1 < len(pairs); i += 2 {
		fsys[pairs[i]] = &fstest.MapFile{Data: []byte(pairs[i+1]), Mode: 0o644}
	}
	return fsys
}

// compose compiles a deployment that consists of one compose file.
func compose(text string) (*Deployment, error) {
	return Compile(files("compose.yaml", text), "shop", "deployments/shop")
}

func wantProblem(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("error %v\ndoes not contain %q", err, part)
		}
	}
}

// TestCorpus compiles the public compose files in the directory $JACO_COMPOSE_CORPUS, with all
// privileges and with empty stand-ins for missing env files. Nearly all must be accepted, and every
// problem must have a line.
func TestCorpus(t *testing.T) {
	dir := os.Getenv("JACO_COMPOSE_CORPUS")
	if dir == "" {
		t.Skip("on purpose: JACO_COMPOSE_CORPUS names no folder")
	}
	names, err := filepath.Glob(filepath.Join(dir, "*.y*ml"))
	if err != nil || len(names) == 0 {
		t.Fatalf("no compose files in %s (%v)", dir, err)
	}
	taken, incomplete := 0, 0
	for _, name := range names {
		t.Run(filepath.Base(name), func(t *testing.T) {
			data, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			fsys := files("compose.yaml", string(data))
			d, err := CompileWith(fsys, "shop", "deployments/shop", Options{Ungated: true})
			for _, m := range missingEnv.FindAllStringSubmatch(fmt.Sprint(err), -1) {
				fsys[path.Clean(m[1])] = &fstest.MapFile{}
				d, err = CompileWith(fsys, "shop", "deployments/shop", Options{Ungated: true})
			}
			var problems Problems
			switch {
			case errors.As(err, &problems):
				for _, p := range problems {
					if p.Line == 0 {
						t.Errorf("a problem without a line: %s", p)
					}
				}
				if incompleteProject.MatchString(err.Error()) {
					incomplete++
				}
				t.Logf("refused:\n%s", err)
			case err != nil:
				t.Errorf("error of type %T: %v", err, err)
			default:
				taken++
				t.Logf("%d services, ignored: %v", len(d.Services), d.Ignored)
			}
		})
	}
	t.Logf("%d of %d files are accepted; %d are incomplete without other files", taken, len(names), incomplete)
	if taken < (len(names)-incomplete)*97/100 {
		t.Error("fewer than 97 % of the complete files are accepted")
	}
}

var (
	missingEnv = regexp.MustCompile(`env_file[^:]*: "([^"]+)": no such file`)
	// incompleteProject matches problems that the file alone would also have in Docker Compose:
	// images that must be built, and missing values or files.
	incompleteProject = regexp.MustCompile(`never built|no services|an image is missing|not a valid value: ":?|not a valid image reference|required variable|no such file`)
)
