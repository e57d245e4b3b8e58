package tolerance

// Survives predicts the effect of losing the given nodes at once.
func Survives(c Cluster, ids ...string) (ok bool, reason string) {
	reason = newModel(c).afterCrash(ids)
	return reason == "", reason
}
