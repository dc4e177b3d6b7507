package desired

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func budgetFolder(files map[string]string) fstest.MapFS {
	fsys := fstest.MapFS{}
	for name, text := range files {
		fsys[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return fsys
}

func wantOverBudget(t *testing.T, err error) {
	t.Helper()
	if text := fmt.Sprint(err); !strings.Contains(text, "more than its budget of 256 MiB") || strings.Contains(text, "\n") {
		t.Errorf("error %.300s, want only the problem about the budget", text)
	}
}

// aliasedText is a YAML fragment that exceeds the budget, but is cheap to read without it.
func aliasedText() string {
	return "x-t: &t " + strings.Repeat("x", 500<<10) + "\nx-l: [" + strings.Repeat("*t,", 100) + "]\n"
}

func TestBudgetStopsExpensiveInput(t *testing.T) {
	for name, files := range expensiveInputs() {
		t.Run(name, func(t *testing.T) {
			_, err := CompileWith(budgetFolder(files()), "shop", "deployments/shop", Options{Strict: true})
			wantOverBudget(t, err)
		})
	}
}

func TestLargeDeploymentFitsTheBudget(t *testing.T) {
	files := map[string]string{
		"app.env": numbered(100, "VARIABLE_%d=some value\n"),
		"compose.yaml": everyService(MaxServices-1, "env_file: app.env, hostname: h, environment: ["+numbered(20, "A%d=$B,")+"]") +
			"  site: {image: web, volumes: [./site:/site:ro]}\n",
	}
	for i := range MaxFiles - len(files) {
		files[fmt.Sprint("site/", i)] = strings.Repeat("x", 1500)
	}
	if _, err := CompileWith(budgetFolder(files), "shop", "deployments/shop", Options{Strict: true}); err != nil {
		t.Error(err)
	}
}

func TestBudgetAppliesOnlyOnRequest(t *testing.T) {
	fsys := budgetFolder(map[string]string{"compose.yaml": aliasedText() + everyService(1, "")})
	d, err := Compile(fsys, "shop", "deployments/shop")
	if err != nil || !strings.Contains(fmt.Sprint(d.NearLimits.Messages()), "read budget") {
		t.Fatalf("error %v; want a deployment with a warning", err)
	}
	if _, err := ServiceImages(fsys, "shop", "deployments/shop", ""); err != nil {
		t.Error(err)
	}
	if _, err := ClusterSections([]byte(aliasedText())); err != nil {
		t.Error(err)
	}
	_, err = ServiceImagesBudgeted(fsys, "shop", "deployments/shop", "")
	wantOverBudget(t, err)
	_, err = ClusterSectionsBudgeted([]byte(aliasedText()))
	wantOverBudget(t, err)
}

// statRecorder records the files whose size is read.
type statRecorder struct {
	fstest.MapFS
	sizes map[string]int64
}

func (r statRecorder) Stat(name string) (fs.FileInfo, error) {
	info, err := r.MapFS.Stat(name)
	if err == nil {
		r.sizes[name] = info.Size()
	}
	return info, err
}

func TestImageReaderStopsAtTheSizeLimits(t *testing.T) {
	for size, want := range map[int]int{MaxFileBytes: MaxTotalBytes / MaxFileBytes, MaxFileBytes + 1: 1} {
		files, text := map[string]string{"compose.yaml": "include: [{path: [" + numbered(40, "f%d,") + "]}]\n"}, strings.Repeat("#", size)
		for i := range 40 {
			files[fmt.Sprint("f", i)] = text
		}
		fsys := statRecorder{budgetFolder(files), map[string]int64{}}
		_, err := ServiceImagesBudgeted(fsys, "shop", "deployments/shop", "")
		wantOverBudget(t, err)
		if read := len(fsys.sizes) - 1; read != want {
			t.Errorf("read %d files of %d bytes, want %d", read, size, want)
		}
	}
}

// TestImageReaderCostIsFrozen fails if the cost of reading images changes. Nodes of two versions
// would then disagree on a deployment at the edge of the budget.
func TestImageReaderCostIsFrozen(t *testing.T) {
	c := newCompilation(budgetFolder(map[string]string{
		"jaco.yaml": "files: [compose.yaml, more.yaml]\n", ".env": "TAG=1\n", "env/prod/.env": "TAG=2\n",
		"compose.yaml": "include: [db/compose.yaml]\nservices:\n  a: {image: \"web:$TAG\", ports: [80-90:80-90], command: run}\n  b: {extends: a}\n",
		"more.yaml":    "services: {a: {user: web}}\n", "db/compose.yaml": "services: {db: {image: db}}\n", "db/.env": "A=1\n",
	}), "shop", "deployments/shop").in("prod")
	if images, err := c.readImages(); err != nil || len(images) != 3 || c.budget.spent != 85448 {
		t.Errorf("images %v, error %v, cost %d", images, err, c.budget.spent)
	}
}

// TestBudgetMayEndAnywhere interrupts the compilation of each example at many points.
func TestBudgetMayEndAnywhere(t *testing.T) {
	folders, err := filepath.Glob("testdata/compile/*/in")
	if err != nil || len(folders) == 0 {
		t.Fatal(folders, err)
	}
	for _, folder := range folders {
		start := func() *compilation { return newCompilation(os.DirFS(folder), "shop", "deployments/shop") }
		whole := start()
		_, _ = whole.compile(Options{}) // only the cost matters
		for left := int64(0); left < whole.budget.spent; left += whole.budget.spent/40 + 1 {
			c := start()
			*c.budget = budget{enforced: true, spent: MaxReadBytes - left}
			if d, _ := c.compile(Options{}); d != nil || !c.budget.exceeded() {
				t.Errorf("%s costs %d, but compiled with %d left", folder, whole.budget.spent, left)
			}
		}
	}
}
