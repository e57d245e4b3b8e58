package persist

// Paths lists the files that a load would read, in order.
func (a *AOF) Paths() (paths []string) {
	if a.bad != nil {
		return nil
	}
	a.dirMu.Lock()
	defer a.dirMu.Unlock()
	for _, f := range a.dir.Manifest().Files() {
		paths = append(paths, a.dir.Path(f.Name))
	}
	return paths
}
