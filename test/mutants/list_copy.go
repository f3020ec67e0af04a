package mutants

// These mutants make the copy of a reshard differ from its source.

func copyTest(name string) []Layer { return layers(stateTests.only(name)) }

var copyMutants = []Mutant{
	{Name: "copy-ignores-new-owner", Rule: "R28", Critical: true, File: "internal/kv/copy_log.go",
		Find:    "		return l.page.beginKey(owner.key.row, owner.key.entry, false)\n",
		Replace: "		return nil\n", Layers: copyTest("TestCopyFollowsReplacedRows")},
	{Name: "copy-keeps-rows-of-former-group", Rule: "R28", Critical: true, File: "internal/kv/copy_log.go",
		Find:    "copypage.Op{Code: copypage.NoRow, Place: stream, Name: name}, ",
		Replace: "", Layers: copyTest("TestCopyFollowsReplacedRows")},
	{Name: "copy-keeps-lost-writes", Rule: "R28", Critical: true, File: "internal/kv/copy_page.go",
		Find:    "[...]wal.Position{c.Log, c.Seen}",
		Replace: "[...]wal.Position{c.Log}", Layers: copyTest("TestCopyRestartsIfSeenWritesAreLost")},
}
