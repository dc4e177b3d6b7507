// Package commands runs each command that reads or edits a fleet on each kind of fleet that users have,
// and compares its result with the verdict of a real node.
//
// The rows are in table_test.go, and the fleets in fleets_test.go. Each fleet has one node, which
// all rows share. To run one cell, pass -run TestCommands/FLEET/ROW to the suite runner.
//
// A row may change the fleet. Before the next row, the fleet regains the state that defines it: for
// example, the deployment is rolled back again. No row depends on an earlier row.
//
// TestEveryCommandHasRow in cmd/jaco fails if the table lacks a command.
package commands
