package desired

import (
	"errors"
	"fmt"
	"io/fs"
)

// MaxReadBytes bounds the work of reading one deployment; see Options.Strict. The other limits
// bound single inputs, but includes, aliases, extends and mounts multiply them.
const MaxReadBytes = 256 << 20

// The cost of each kind of work, in bytes of the budget. The whole budget takes a few seconds. The
// costs of ServiceImagesBudgeted and ClusterSectionsBudgeted affect verdicts, so a change needs new
// approval rules.
const (
	itemCost       = 1 << 10 // a YAML node, a file lookup, a directory entry, a template or a message
	variableCost   = 256     // a line of an env file, a reference to a variable, or a port
	parseCost      = 32      // a byte that is parsed as YAML or as a template
	textCost       = 8       // a byte of a value in the merged compose file
	visitCost      = 16      // a YAML node or a name that is compared or copied again
	volumePairCost = 1 << 10 // two volumes of a deployment, which every node compares for each commit
	pairsPerByte   = 4       // the entries of one list or mapping are compared with each other
	charsPerByte   = 128     // the characters of a command are copied once for each later character
	maxRangeWidth  = 1 << 16 // a wider port range is refused without being expanded
)

// errOverBudget stops the reader that exceeded the budget. Users see budget.problem instead.
var errOverBudget = errors.New("the deployment's read budget is used up")

// budget counts the work of one compilation. It depends only on the files, so every node reaches
// the same result. A nil budget allows everything.
type budget struct {
	enforced bool
	spent    int64
}

// spend adds the cost of n items, and reports whether the work may be done.
func (b *budget) spend(n int, cost int64) bool {
	if b != nil {
		b.spent += int64(n) * cost
	}
	return !b.exceeded()
}

func (b *budget) exceeded() bool { return b != nil && b.enforced && b.spent > MaxReadBytes }

// problem returns the only problem to report for a deployment that exceeded its budget. Any other
// problem may be a result of the interrupted work.
func (b *budget) problem(folder string) error {
	return Problems{{File: sanitize(folder), Message: fmt.Sprintf(
		"reading the deployment takes more than its budget of %d MiB, counting a file or value each time it is used; "+
			"reduce the repetition in include, extends, YAML aliases, env_file and mounts, or split the deployment", MaxReadBytes>>20)}}
}

// spendTree adds the cost of comparing or merging a YAML tree once. Each byte of its values costs
// perByte.
func (b *budget) spendTree(v *value, perByte int64) bool {
	n := len(v.entries) + len(v.items)
	if !b.spend(1, visitCost+int64(len(v.text))*perByte+int64(n)*int64(n)/pairsPerByte) {
		return false
	}
	for _, e := range v.entries {
		if !b.spendTree(e.value, perByte) || !b.spendField(e) {
			return false
		}
	}
	for _, item := range v.items {
		if !b.spendTree(item, perByte) {
			return false
		}
	}
	return true
}

// spendField adds the cost of the Compose fields whose parsers are slow.
func (b *budget) spendField(e entry) bool {
	switch e.key {
	case "command", "entrypoint", "image":
		return b.spendParsing(e.value.text)
	case "ports":
		for _, port := range e.value.items {
			if !b.spend(len(port.text), visitCost) || !b.spend(min(portRangeWidth(port.text), maxRangeWidth), variableCost) {
				return false
			}
		}
	}
	return true
}

// spendParsing adds the cost of a value that a library parses. Splitting a command into words takes
// quadratic time.
func (b *budget) spendParsing(text string) bool {
	return b.spend(len(text), int64(len(text))/charsPerByte)
}

// budgetFS charges a budget for every operation on a deployment's folder.
//
// Finding a file's size in git reads the file, and every file that a node reads is copied into the
// raft log. A file over MaxFileBytes, or files over MaxTotalBytes together, therefore use up the
// budget. Only ServiceImages can get that far, because Compile checks those limits first.
type budgetFS struct {
	folder fs.FS
	budget *budget
	seen   map[string]bool // the files that count toward total
	total  int64
}

func (f *budgetFS) charge(op, name string) error {
	if !f.budget.spend(1, itemCost) {
		return &fs.PathError{Op: op, Path: name, Err: errOverBudget}
	}
	return nil
}

// Open opens a file or a directory.
func (f *budgetFS) Open(name string) (fs.File, error) {
	if err := f.charge("open", name); err != nil {
		return nil, err
	}
	return f.folder.Open(name)
}

// Stat describes a file or a directory.
func (f *budgetFS) Stat(name string) (fs.FileInfo, error) {
	if err := f.charge("stat", name); err != nil {
		return nil, err
	}
	info, err := fs.Stat(f.folder, name)
	if err == nil && !info.IsDir() && !f.seen[name] {
		f.seen[name] = true
		if f.total += info.Size(); info.Size() > MaxFileBytes || f.total > MaxTotalBytes {
			f.budget.spend(1, MaxReadBytes)
		}
	}
	return info, err
}

// ReadFile returns the content of a file.
func (f *budgetFS) ReadFile(name string) ([]byte, error) {
	if err := f.charge("read", name); err != nil {
		return nil, err
	}
	data, err := fs.ReadFile(f.folder, name)
	f.budget.spend(len(data), 1)
	return data, err
}

// ReadDir returns the entries of a directory.
func (f *budgetFS) ReadDir(name string) ([]fs.DirEntry, error) {
	if err := f.charge("readdir", name); err != nil {
		return nil, err
	}
	entries, err := fs.ReadDir(f.folder, name)
	f.budget.spend(len(entries), itemCost)
	return entries, err
}
