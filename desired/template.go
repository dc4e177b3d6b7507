package desired

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"text/template"
	syntax "text/template/parse"
)

// This file parses and runs Docker Swarm's templates. It supports only the part of text/template
// whose cost is bounded by the length of the text: there are no loops, variables or nested
// templates.

// templateData holds the values that a template can read. The names are Swarm's.
type templateData struct {
	Service struct {
		ID, Name string
		Labels   map[string]string
	}
	Node struct {
		ID, Hostname string
		Platform     struct{ Architecture, OS string }
	}
	Task struct{ ID, Name, Slot string }
}

// templateFields are the paths in templateData, apart from the keys of Service.Labels.
var templateFields = []string{
	"Service.ID", "Service.Name", "Service.Labels", "Node.ID", "Node.Hostname", "Node.Platform.Architecture", "Node.Platform.OS",
	"Task.ID", "Task.Name", "Task.Slot",
}

// templateFunctions are the functions that a template can call.
var templateFunctions = []string{"and", "or", "not", "eq", "ne", "lt", "le", "gt", "ge", "len", "index", "slice", "join", "printf"}

// maxTemplateGrowth bounds the bytes that expansion adds to a value, and the arguments of one
// function call.
const maxTemplateGrowth = 4 << 10

var errTemplateTooLong = fmt.Errorf("the template adds more than the limit of %d bytes", maxTemplateGrowth)

// swarmReference matches text that refers to .Service, .Node or .Task after an opening "{{".
var swarmReference = regexp.MustCompile(`(?s)\{\{(.*[^\w)])?\.(Service|Node|Task)\b`)

// mentionsTemplate reports whether text looks like a Swarm template. Other text with braces, such
// as {{.Level}}, is meant for the program in the container.
func mentionsTemplate(text string) bool {
	return strings.Contains(text, "{{") && swarmReference.MatchString(text)
}

// swarmTemplate is a parsed template.
type swarmTemplate struct {
	parsed *template.Template
	limit  int // of the result, in bytes
}

// parseTemplate parses text, and checks that it uses only supported fields and functions.
func parseTemplate(text string) (*swarmTemplate, error) {
	parsed, err := template.New("").Option("missingkey=error").Funcs(template.FuncMap{"join": templateJoin, "printf": templatePrintf}).Parse(text)
	if err != nil {
		return nil, err
	}
	if len(parsed.Templates()) > 1 {
		return nil, errors.New("define and block are not supported")
	}
	return &swarmTemplate{parsed, len(text) + maxTemplateGrowth}, checkTemplateNodes(parsed.Root)
}

func checkTemplateNodes[N syntax.Node](nodes ...N) error {
	for _, node := range nodes {
		if err := checkTemplateNode(node); err != nil {
			return err
		}
	}
	return nil
}

func checkTemplateNode(node syntax.Node) error {
	switch n := node.(type) {
	case *syntax.TextNode, *syntax.StringNode, *syntax.NumberNode, *syntax.BoolNode:
		return nil
	case *syntax.ListNode:
		if n == nil { // an if without an else
			return nil
		}
		return checkTemplateNodes(n.Nodes...)
	case *syntax.ActionNode:
		return checkTemplateNode(n.Pipe)
	case *syntax.IfNode:
		return checkTemplateNodes[syntax.Node](n.Pipe, n.List, n.ElseList)
	case *syntax.CommandNode:
		return checkTemplateNodes(n.Args...)
	case *syntax.PipeNode:
		if len(n.Decl) == 0 {
			return checkTemplateNodes(n.Cmds...)
		}
	case *syntax.IdentifierNode:
		if slices.Contains(templateFunctions, n.Ident) {
			return nil
		}
	case *syntax.FieldNode:
		if name := strings.Join(n.Ident, "."); slices.Contains(templateFields, name) || strings.HasPrefix(name, "Service.Labels.") {
			return nil
		}
	}
	return fmt.Errorf("%s is not supported", quoted(node.String()))
}

// execute returns the template's result.
func (t *swarmTemplate) execute(data *templateData) (string, error) {
	out := &boundedText{limit: t.limit}
	err := t.parsed.Execute(out, data)
	return out.text.String(), err
}

// boundedText is a writer that fails once it exceeds its limit.
type boundedText struct {
	text  strings.Builder
	limit int
}

func (b *boundedText) Write(p []byte) (int, error) {
	if b.text.Len()+len(p) > b.limit {
		return 0, errTemplateTooLong
	}
	return b.text.Write(p)
}

// templateJoin is Swarm's function join.
func templateJoin(separator string, parts ...string) (string, error) {
	size := 0
	for _, part := range parts {
		size += len(separator) + len(part)
	}
	if size > maxTemplateGrowth {
		return "", errTemplateTooLong
	}
	return strings.Join(parts, separator), nil
}

// stringVerb matches a printf verb for a string, with a width and a precision below 100.
var stringVerb = regexp.MustCompile(`%[-0]?[0-9]{0,2}(\.[0-9]{1,2})?[sv]`)

// templatePrintf replaces text/template's printf, whose result can be of any size.
func templatePrintf(format string, args ...string) (string, error) {
	if _, err := templateJoin(format, args...); err != nil {
		return "", err
	}
	if n := len(stringVerb.FindAllString(format, -1)); n != len(args) || n != strings.Count(format, "%") {
		return "", errors.New("only the verb %s is supported, once for each argument")
	}
	return stringVerb.ReplaceAllStringFunc(format, func(verb string) string {
		arg := args[0]
		args = args[1:]
		return fmt.Sprintf(verb, arg)
	}), nil
}
