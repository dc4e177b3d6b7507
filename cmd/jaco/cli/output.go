package cli

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
)

// ValidOutput returns a command's PreRunE that checks the value of --output.
func ValidOutput(format *string) func(*cobra.Command, []string) error {
	return func(*cobra.Command, []string) error { return CheckOutput(*format) }
}

// CheckOutput returns a usage error for an unknown value of --output.
func CheckOutput(format string) error {
	switch format {
	case "table", "wide", "json", "yaml":
		return nil
	}
	return Usagef("invalid --output %q: must be table, wide, json or yaml", format)
}

// EncodeOutput writes a value as JSON or YAML and returns true. For any other format it writes
// nothing and returns false. The YAML has the same keys in the same order as the JSON.
func EncodeOutput(out io.Writer, format string, value any) (bool, error) {
	if format != "json" && format != "yaml" {
		return false, nil
	}
	data, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return true, fmt.Errorf("encode output: %w", err)
	}
	if format == "yaml" {
		if data, err = jsonToYAML(data); err != nil {
			return true, err
		}
		_, err = out.Write(data)
		return true, err
	}
	_, err = fmt.Fprintf(out, "%s\n", data)
	return true, err
}

// jsonToYAML converts a JSON document to block-style YAML. JSON is valid YAML, so parsing it into a
// node tree preserves keys, order and types.
func jsonToYAML(data []byte) ([]byte, error) {
	var document yaml.Node
	if err := yaml.Unmarshal(data, &document); err != nil {
		return nil, fmt.Errorf("encode output: %w", err)
	}
	setBlockStyle(&document)
	out, err := yaml.Marshal(&document)
	if err != nil {
		return nil, fmt.Errorf("encode output: %w", err)
	}
	return out, nil
}

func setBlockStyle(node *yaml.Node) {
	node.Style &^= yaml.FlowStyle
	if node.Kind == yaml.ScalarNode {
		node.Style &^= yaml.DoubleQuotedStyle // the encoder adds quotes where they are needed
	}
	for _, child := range node.Content {
		setBlockStyle(child)
	}
}

// PrintLines prints each line to the command's output.
func PrintLines(cmd *cobra.Command, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(cmd.OutOrStdout(), line)
	}
}
