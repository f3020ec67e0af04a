package redisdir

// ownership says whether an instance may use a data directory.
type ownership int

const (
	owns         ownership = iota
	takenByOther           // the owner has another dbfilename
	unlikeOwner            // it has the same one, as instances may that never save
	ownerInDoubt           // release 0.5.0 recorded none, and the size limit differs
)

// decideOwner is the rule for an instance own that has opened the data of owner. An instance may
// change its address, or what it does with its data. One that changes both is taken for another.
func decideOwner(owner, own instance, n Node) ownership {
	switch {
	case owner.dump == "":
		if n.End > 0 && (n.SizeLimitLowered || (n.SizeLimitChanged && own.dump != DefaultDumpName)) {
			return ownerInDoubt
		}
	case owner.dump != own.dump:
		return takenByOther
	case owner.address == "": // the operator has named the owner
	case owner.aof != "" && own.aof != "" && owner.aof != own.aof:
		return unlikeOwner
	case owner.address != own.address && (owner.aof != own.aof || owner.purpose != own.purpose):
		return unlikeOwner
	}
	return owns
}
