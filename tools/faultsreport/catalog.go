package main

import (
	"os"
	"path/filepath"
	"regexp"
)

// catalogPath is relative to the root of the module.
const catalogPath = "test/FAULTS.md"

// row is one entry of the fault catalog: a fault and the required response.
type row struct {
	ID, Fault, Required string
}

var rowPattern = regexp.MustCompile(`(?m)^\| *([A-Z][0-9]+) *\| *(.+?) *\| *(.+?) *\|\s*$`)

// readCatalog returns the rows of the catalog's table in their order.
func readCatalog(root string) (catalog []row, err error) {
	page, err := os.ReadFile(filepath.Join(root, catalogPath))
	for _, m := range rowPattern.FindAllStringSubmatch(string(page), -1) {
		catalog = append(catalog, row{ID: m[1], Fault: m[2], Required: m[3]})
	}
	return catalog, err
}
