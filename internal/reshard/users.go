package reshard

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/reshard/protocol"
)

// replicatedUsers returns the rules of the stored users, and the names that are overridden.
func (s *Service) replicatedUsers() (users map[string]string, overridden []string, err error) {
	err = s.withState(func(st *kv.Store) error {
		rows, err := st.UserRows()
		users = layout.UserChanges{}.ApplyTo(rows)
		overridden = slices.Sorted(maps.Keys(layout.ParseOverrides(rows[layout.OverridesUser])))
		return err
	})
	return users, overridden, err
}

// describeService adds the users to [Options.Service].
func (s *Service) describeService() (*protocol.Service, error) {
	replicated, overridden, err := s.replicatedUsers()
	service := s.o.Service()
	service.Overridden = overridden
	service.Users = s.o.Users()
	service.ReplicatedUsers = slices.Sorted(maps.Keys(replicated))
	return service, err
}

// userDigests returns a sorted list with a digest for everyone who can log in to this node. Each
// covers both definitions of a name, because one hides the other.
func (s *Service) userDigests() (digests []string, err error) {
	local := s.o.Users()
	replicated, _, err := s.replicatedUsers()
	for _, users := range []map[string]string{local, replicated} {
		for name := range users {
			sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", name, local[name], replicated[name]))
			digests = append(digests, hex.EncodeToString(sum[:16]))
		}
	}
	slices.Sort(digests)
	return digests, err
}

func containsAll(sorted, wanted []string) bool {
	for _, digest := range wanted {
		if _, found := slices.BinarySearch(sorted, digest); !found {
			return false
		}
	}
	return true
}
