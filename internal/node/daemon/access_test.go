package daemon

import (
	"testing"

	"repld/internal/operate/config"
)

// Once all users are adopted, the ACL file has none. It still requires a login.
func TestACLFileWithoutUsers(t *testing.T) {
	var c config.Config
	c.Client.ACLFile, c.Client.ACL = "users.acl", "# all adopted\n"
	if _, err := loadACL(&c); err == nil {
		t.Error("the file is accepted without replicated users")
	}
	c.Client.ReplicatedUsers = true
	if list, err := loadACL(&c); err != nil || list == nil {
		t.Errorf("got %v (%v), want an empty list", list, err)
	}
	_, commented := c.LoginFingerprints()
	c.Client.ACL = "\n"
	if _, blank := c.LoginFingerprints(); blank == "" || blank != commented {
		t.Errorf("the fingerprints are %q and %q, want the same, and not that of no file", commented, blank)
	}
}
