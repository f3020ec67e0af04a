package doctor

import (
	"strings"
	"testing"
)

func TestCheckSizeLimit(t *testing.T) {
	if found := append(CheckSizeLimit("a", 0, -1), CheckSizeLimit("a", 1<<30, 2<<30)...); len(found) > 0 {
		t.Errorf("no limit, or one that fits: %v", found)
	}
	if found := CheckSizeLimit("a", 1<<30, 1<<30); len(found) != 1 || !strings.Contains(found[0].Fix, "{size: 512MiB}") {
		t.Errorf("a limit as large as the disk: %v", found)
	}
}
