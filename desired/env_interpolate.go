package desired

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster/display"
)

// lookup returns the value of a variable and reports whether it is set.
type lookup func(name string) (string, bool)

// expander expands $VAR and ${VAR…} as Compose does. It replaces compose-go's implementation,
// which takes seconds on a few kilobytes of nested defaults and has no bound on its output. An
// expander takes linear time, and all its calls share one output budget, which bounds the work for
// a deployment.
type expander struct {
	spent  int // bytes of output so far, at most MaxExpandedBytes
	budget *budget

	secrets         secretTable
	lenient         bool // an unset variable is no error, even if the deployment has encrypted variables
	usedProjectName bool // some value refers to COMPOSE_PROJECT_NAME
}

// expand returns s with all references expanded. It also returns the unset variables that have no
// default. They expand to "", as in Compose. If the deployment has encrypted variables, they are an error
// instead, because any of them could be a missing secret.
func (x *expander) expand(s string, find lookup) (out string, unset []string, err error) {
	if !strings.Contains(s, "$") {
		return s, nil, x.spend(len(s))
	}
	if n := strings.Count(s, "${"); n > MaxReferences {
		return "", nil, fmt.Errorf("%d ${ references in one value, more than the limit of %d", n, MaxReferences)
	}
	if !x.budget.spend(strings.Count(s, "$"), variableCost) {
		return "", nil, errOverBudget
	}
	e := expansion{expander: x, find: find}
	if err := e.run(s, 0); err != nil {
		return "", nil, err
	}
	return e.out.String(), e.unset, nil
}

func (x *expander) spend(bytes int) error {
	x.spent += bytes
	if x.spent > MaxExpandedBytes {
		return fmt.Errorf("all values together expand to more than the limit of %d bytes", MaxExpandedBytes)
	}
	return nil
}

// expansion is the state of expanding one value.
type expansion struct {
	*expander
	find  lookup
	out   strings.Builder
	unset []string
}

func (e *expansion) write(s string) error {
	if err := e.spend(len(s)); err != nil {
		return err
	}
	e.out.WriteString(s)
	return nil
}

func (e *expansion) run(s string, depth int) error {
	if depth > MaxReferenceDepth {
		return fmt.Errorf("${…} nested deeper than the limit of %d", MaxReferenceDepth)
	}
	for {
		before, after, found := strings.Cut(s, "$")
		if err := e.write(before); err != nil || !found {
			return err
		}
		rest, err := e.reference(after, depth)
		if err != nil {
			return err
		}
		s = rest
	}
}

// reference expands the reference after a "$" and returns the remaining input.
func (e *expansion) reference(s string, depth int) (rest string, err error) {
	switch {
	case strings.HasPrefix(s, "$"):
		return s[1:], e.write("$")
	case strings.HasPrefix(s, "{"):
		body, rest, ok := cutBraces(s)
		if !ok {
			return "", fmt.Errorf("invalid variable: a ${ is not closed; write $$ for a literal $")
		}
		return rest, e.braced(body, depth)
	}
	name := s[:nameLength(s)]
	if name == "" {
		return s, e.write("$")
	}
	return s[len(name):], e.variable(name)
}

// variable writes the value of a variable that has no default.
func (e *expansion) variable(name string) error {
	v, ok := e.lookup(name)
	if !ok && len(e.secrets.files) > 0 && !e.lenient {
		return fmt.Errorf("variable %s is not set; add it to a file that `environment` in %s lists, with an empty value if it needs none",
			display.Shorten(name, maxQuoted), OverlayFile)
	}
	if !ok {
		e.unset = append(e.unset, name)
	}
	return e.write(v)
}

// braced expands the body of ${body}.
func (e *expansion) braced(body string, depth int) error {
	name := body[:nameLength(body)]
	operator, word := cutOperator(body[len(name):])
	if name == "" || operator == "" && word != "" {
		return fmt.Errorf("invalid variable %s; write $$ for a literal $", quoted("${"+body+"}"))
	}
	if operator == "" {
		return e.variable(name)
	}
	v, set := e.lookup(name)
	if strings.HasPrefix(operator, ":") && e.secrets.mayBeEmpty(v) {
		return e.deferTest(v, operator, word, depth)
	}
	if strings.HasPrefix(operator, ":") && v == "" {
		set = false
	}
	switch operator[len(operator)-1] {
	case '-':
		if !set {
			return e.run(word, depth+1)
		}
	case '+':
		if set {
			return e.run(word, depth+1)
		}
		v = ""
	case '?':
		if !set {
			message := fmt.Sprintf("required variable %s is missing a value", display.Shorten(name, maxQuoted))
			if word != "" {
				message += ": " + quoted(word)
			}
			return fmt.Errorf("%s", message)
		}
	}
	return e.write(v)
}

// deferTest writes a placeholder for an operator whose result depends on encrypted variables.
func (e *expansion) deferTest(tested, operator, word string, depth int) error {
	inner := expansion{expander: e.expander, find: e.find}
	if operator != ":?" {
		if err := inner.run(word, depth+1); err != nil {
			return err
		}
	}
	if err := e.spend(len(tested)); err != nil {
		return err
	}
	return e.write(e.secrets.placeholder(secretEntry{operator: operator, tested: tested, word: inner.out.String()}))
}

func (e *expansion) lookup(name string) (string, bool) {
	e.usedProjectName = e.usedProjectName || name == projectNameVariable
	return e.find(name)
}

// cutBraces splits "{body}rest", counting the braces inside the body.
func cutBraces(s string) (body, rest string, ok bool) {
	open := 0
	for i := range len(s) {
		switch s[i] {
		case '{':
			open++
		case '}':
			if open--; open == 0 {
				return s[1:i], s[i+1:], true
			}
		}
	}
	return "", "", false
}

// cutOperator splits text such as ":-word" into the operator and the word. The operator is "" if
// the text does not start with an operator.
func cutOperator(s string) (operator, word string) {
	end := 0
	if strings.HasPrefix(s, ":") {
		end = 1
	}
	if end < len(s) && strings.IndexByte("-+?", s[end]) >= 0 {
		return s[:end+1], s[end+1:]
	}
	return "", s
}

// nameLength returns the length of the variable name at the start of s.
func nameLength(s string) int {
	for i := range len(s) {
		c := s[i]
		letter := c == '_' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
		if !letter && (i == 0 || c < '0' || c > '9') {
			return i
		}
	}
	return len(s)
}
