package config

import (
	"errors"
	"fmt"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// explain adds the likely cause to an error from decoding the given file content.
func explain(err error, data []byte) error {
	if hint, found := yamlhint.Space(data); found {
		return fmt.Errorf("%w; %s", err, hint.Message)
	}
	var document yaml.Node
	if yaml.Unmarshal(data, &document) != nil {
		if hint, found := yamlhint.Tab(data, 0); found {
			return fmt.Errorf("%w; %s", err, hint.Message)
		}
	} else if _, ok := errors.AsType[*yaml.TypeError](err); ok {
		if node := firstQuotedScalar(&document); node != nil {
			return fmt.Errorf("%w; line %d has %q%s", err, node.Line, node.Value, yamlhint.Quotes(node.Value))
		}
	}
	return err
}

// firstQuotedScalar returns the first number or boolean below n that is written in quotes, or nil.
func firstQuotedScalar(n *yaml.Node) *yaml.Node {
	if n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0 && yamlhint.Quotes(n.Value) != "" {
		return n
	}
	for _, child := range n.Content {
		if found := firstQuotedScalar(child); found != nil {
			return found
		}
	}
	return nil
}
