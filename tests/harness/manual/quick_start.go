package manual

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// These values must match docs/start/tutorial.md.
const (
	Domain            = "hello.example.com"
	InstallSection    = "Install the packages"
	QuickStartSection = "Quick start"

	// MaxQuickStartCommands limits the commands from installed packages to the first HTTPS response,
	// including the request itself.
	MaxQuickStartCommands = 8
)

var (
	// installCommand matches the commands that only build, copy, install or check the packages.
	installCommand = regexp.MustCompile(`^(git clone https://github.com/jaco-sh/jaco.git|make -C jaco packages \S+|scp -r jaco/dist \S+|` +
		`apt-get update|apt-get install [\w. -]+|sh dist/install.sh|jaco bootstrap check)$`)
	// hiddenSteps matches a line that can run several commands: a chain, a substitution, a script,
	// or a command on another machine.
	hiddenSteps = regexp.MustCompile("[;&|`(]|<<|^(sh|bash|make|source|eval|xargs|sudo|env|\\S*[./]\\S*)( |$)|^ssh .*@\\S+ ")
)

// ReadTutorial returns the blocks of the tutorial at path. It fails if the quick start has too many commands.
func ReadTutorial(path string) ([]Block, error) {
	page, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	blocks, err := ParseTutorial(string(page))
	if err == nil {
		err = CheckQuickStart(blocks)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return blocks, nil
}

// commands returns the block's commands, with continuation lines joined.
func (b Block) commands() []string {
	return strings.Split(strings.TrimSpace(strings.ReplaceAll(b.Script, "\\\n", "")), "\n")
}

// CheckQuickStart counts the commands up to the first HTTPS response, apart from the installation.
func CheckQuickStart(blocks []Block) error {
	afterInstall := slices.IndexFunc(blocks, func(b Block) bool { return b.Section != InstallSection })
	if afterInstall < 1 || blocks[afterInstall].Section != QuickStartSection {
		return errors.New("the tutorial does not begin with the installation, followed by the quick start")
	}
	count, responded := 0, false
	for _, b := range blocks {
		for _, command := range b.commands() {
			switch {
			case b.Section == InstallSection && !installCommand.MatchString(command):
				return fmt.Errorf("line %d: %q is not part of the installation", b.Line, command)
			case b.Section == InstallSection || responded:
			case hiddenSteps.MatchString(command):
				return fmt.Errorf("line %d: %q can hide several commands", b.Line, command)
			default:
				count++
				// TestTutorial compares the response with the sample.
				responded = strings.HasPrefix(command, "curl ") && strings.HasSuffix(command, " https://"+Domain) && b.Sample != ""
			}
		}
	}
	if !responded {
		return errors.New("the tutorial shows no HTTPS response")
	}
	if count > MaxQuickStartCommands {
		return fmt.Errorf("the first HTTPS response takes %d commands, want at most %d", count, MaxQuickStartCommands)
	}
	return nil
}
