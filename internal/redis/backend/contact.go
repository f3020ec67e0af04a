package backend

// Member is a Backend that can be cut off from the other nodes of its group.
type Member interface {
	// Contact is cheap, and does not wake a dozing group.
	Contact() Contact
}

// Contact says what a node still hears of its group.
type Contact struct {
	// Active: this node is an active with a lease, or hears one. Published messages arrive.
	Active bool
	// Log: in addition, it writes or receives that active's log. Changes of keys arrive.
	Log bool
}
