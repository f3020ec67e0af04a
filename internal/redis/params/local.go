package params

// Local returns the values of the parameters that have an effect, and apply only to this node.
func (cfg *Table) Local() map[string]string {
	cfg.mu.Lock()
	defer cfg.mu.Unlock()
	values := map[string]string{}
	for name, p := range cfg.params {
		if p.apply != nil && !p.replicated {
			values[name] = cfg.mu.values[name]
		}
	}
	return values
}
