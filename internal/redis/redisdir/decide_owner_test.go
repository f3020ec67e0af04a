package redisdir

import "testing"

func allInstances() (all []instance) {
	for _, dump := range []string{DefaultDumpName, "other"} {
		for _, aof := range []string{"", "one", "two"} {
			for _, address := range []string{"1", "2"} {
				for _, purpose := range []string{"store", "cache"} {
					all = append(all, instance{dump: dump, aof: aof, address: address, purpose: purpose})
				}
			}
		}
	}
	return all
}

// TestEveryPairOfInstances starts each instance on the data of each. A start that succeeds records
// its instance, so the pairs cover all longer histories.
func TestEveryPairOfInstances(t *testing.T) {
	for _, owner := range allInstances() {
		for _, own := range allInstances() {
			n := Node{End: 5, SizeLimitChanged: owner.purpose != own.purpose}
			n.SizeLimitLowered = n.SizeLimitChanged && own.purpose == "cache"
			admits := func(recorded instance) bool { return decideOwner(recorded, own, n) == owns }
			moved, tuned := owner, owner
			moved.address = own.address
			tuned.purpose = own.purpose
			for problem, found := range map[string]bool{
				"two instances share data":   admits(owner) && own.address != owner.address && own != moved,
				"two snapshots share data":   admits(owner) && own.dump != owner.dump,
				"one change locks it out":    !admits(owner) && (own == moved || own == tuned),
				"the remedy fails":           !admits(instance{dump: own.dump}),
				"an upgrade locks it out":    !admits(instance{}) && own == owner,
				"a cache takes unowned data": admits(instance{}) && n.SizeLimitLowered,
			} {
				if found {
					t.Errorf("%s: %+v after %+v", problem, own, owner)
				}
			}
		}
	}
}
