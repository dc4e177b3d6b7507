package terminal

import (
	"os"

	"golang.org/x/sys/windows"
)

// The devices of the user's console.
const consoleInput, consoleOutput = "CONIN$", "CONOUT$"

// EnableEscapeSequences makes the console interpret the escape sequences for colours and for
// clearing the screen. The classic Windows console prints them as text by default.
func EnableEscapeSequences() {
	console := windows.Handle(os.Stdout.Fd())
	var mode uint32
	if windows.GetConsoleMode(console, &mode) == nil {
		// Every Windows version that Go supports has this mode.
		_ = windows.SetConsoleMode(console, mode|windows.ENABLE_PROCESSED_OUTPUT|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING)
	}
}
