package failover

// Service describes what a node offers as the active, besides the data. A failover to a node with
// a lesser service succeeds, but locks clients out or stops the archive.
type Service struct {
	Port     bool   `json:"port,omitempty"`     // clients can connect over TCP
	TLS      bool   `json:"tls,omitempty"`      // that port uses TLS
	Password string `json:"password,omitempty"` // fingerprint of the password, "" for none
	Users    string `json:"users,omitempty"`    // fingerprint of the users, "" for none
	Archive  bool   `json:"archive,omitempty"`  // the log is archived

	// ReplicatedUsers is true if the node admits the users that the group stores.
	ReplicatedUsers bool `json:"replicated_users,omitempty"`
	// StoresUsers is always set, because release 0.9.0 otherwise ignores ReplicatedUsers.
	StoresUsers bool `json:"stores_users,omitempty"`
}

// otherSecrets names the secrets that both s and other have, with different values.
func (s *Service) otherSecrets(other *Service) (parts []string) {
	if s == nil || other == nil {
		return nil
	}
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	if differ(s.Password, other.Password) {
		parts = append(parts, "password")
	}
	if differ(s.Users, other.Users) {
		parts = append(parts, "users")
	}
	return parts
}

// Lacks names the parts of other that s does not have. A nil Service is unknown, and is not
// compared.
func (s *Service) Lacks(other *Service) (parts []string) {
	if s == nil || other == nil {
		return nil
	}
	for _, part := range []struct {
		name    string
		missing bool
	}{
		{"client port", other.Port && !s.Port},
		{"client TLS", other.TLS && !s.TLS},
		{"password", other.Password != "" && s.Password != other.Password},
		{"users", other.Users != "" && s.Users != other.Users},
		{"replicated users", other.ReplicatedUsers && !s.ReplicatedUsers},
		{"archive", other.Archive && !s.Archive},
	} {
		if part.missing {
			parts = append(parts, part.name)
		}
	}
	return parts
}
