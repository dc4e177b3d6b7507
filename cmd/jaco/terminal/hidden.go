package terminal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// ErrSeveralLines is returned by AskHidden if the user has pasted more than one line.
var ErrSeveralLines = errors.New("the input has several lines")

// AskHidden reads one line from the user's terminal, without showing it.
func AskHidden(prompt string) ([]byte, error) {
	tty, err := os.OpenFile(consoleInput, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("open the terminal: %w", err)
	}
	defer tty.Close()
	screen, err := os.OpenFile(consoleOutput, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("open the terminal: %w", err)
	}
	defer screen.Close()
	return AskHiddenAt(tty, screen, prompt)
}

// AskHiddenAt is like AskHidden, for a terminal that is already open.
func AskHiddenAt(tty *os.File, screen io.Writer, prompt string) ([]byte, error) {
	// In raw mode, Ctrl-C ends the input instead of the process, so the terminal is always restored.
	state, err := term.MakeRaw(int(tty.Fd()))
	if err != nil {
		return nil, fmt.Errorf("hide the input: %w", err)
	}
	defer func() { _ = term.Restore(int(tty.Fd()), state) }() // nothing else could restore it
	fmt.Fprint(screen, prompt)
	defer fmt.Fprint(screen, "\r\n")
	return readRawLine(tty)
}

// readRawLine reads a line from a terminal in raw mode. Unlike term.ReadPassword, it notices the rest of a pasted text, which
// the shell would otherwise run. For the same reason, it refuses a control character only at the end of the line.
func readRawLine(tty io.Reader) (line []byte, err error) {
	const interrupt, endOfFile, backspace, del = 3, 4, 8, 127
	const eraseLine, eraseWord = 21, 23 // Ctrl-U and Ctrl-W
	buffer := make([]byte, 64<<10)
	for {
		n, err := tty.Read(buffer)
		if err != nil {
			return nil, err
		}
		for i, c := range buffer[:n] {
			switch c {
			case interrupt, endOfFile:
				return nil, errors.New("the input was canceled")
			case backspace, del:
				_, size := utf8.DecodeLastRune(line)
				line = line[:len(line)-size]
			case eraseLine:
				line = nil
			case eraseWord:
				line = line[:bytes.LastIndexAny(bytes.TrimRight(line, " \t"), " \t")+1]
			case '\r', '\n':
				if len(bytes.TrimSpace(buffer[i:n])) > 0 {
					return nil, ErrSeveralLines
				}
				if bytes.ContainsFunc(line, unicode.IsControl) {
					return nil, errors.New("the input has a control character, such as Tab, Ctrl-V or an arrow key; run the command again")
				}
				return line, nil
			default:
				line = append(line, c)
			}
		}
	}
}
