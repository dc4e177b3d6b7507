package main

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// pageRow is a row of a table on the performance page, by column heading.
type pageRow map[string]string

func readPage(t *testing.T) (rows []pageRow) {
	t.Helper()
	page, err := os.ReadFile("../../docs/develop/performance.md")
	if err != nil {
		t.Fatal(err)
	}
	var headings []string
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		switch {
		case strings.HasPrefix(line, "| Figure |"):
			headings = cells
		case strings.HasPrefix(line, "| `") && len(cells) == len(headings):
			row := pageRow{}
			for i, cell := range cells {
				row[headings[i]] = strings.Trim(cell, "`")
			}
			rows = append(rows, row)
		}
	}
	return rows
}

// highest returns the largest number in a cell, such as 0.85 in "0.46 to 0.85".
func highest(cell string) (most float64) {
	for _, text := range regexp.MustCompile(`\d+(\.\d+)?`).FindAllString(cell, -1) {
		number, _ := strconv.ParseFloat(text, 64) // the expression matches only numbers
		most = max(most, number)
	}
	return most
}

// TestPageRatiosAreWithinBudget checks that make bench would accept every ratio that the performance page reports.
func TestPageRatiosAreWithinBudget(t *testing.T) {
	all := slices.Concat(figures, nomadFigures, scaleFigures)
	checked := 0
	for _, row := range readPage(t) {
		name := row["Figure"]
		at := slices.IndexFunc(all, func(f figure) bool { return f.name == name })
		if at < 0 {
			t.Errorf("the page has the unknown figure %s", name)
			continue
		}
		ratio := highest(row["Ratio"] + " " + row["Ratio on the Xeon"] + " " + row["Range of the ratio"])
		if ratio == 0 {
			continue
		}
		checked++
		if want := all[at].want; highest(row["Budget"]) != want || ratio > want {
			t.Errorf("%s: the page has the ratio %g and the budget %s, but make bench allows %g",
				name, ratio, row["Budget"], want)
		}
	}
	if checked < 20 {
		t.Errorf("found only %d ratios on the page", checked)
	}
}
