package local

import "fmt"

// Preview runs the checks of Open and describes what Start would do. It creates no file.
func Preview(o Options) (steps []string, err error) {
	dir, err := locateDataDir(o)
	if err != nil {
		return nil, err
	}
	if err := dir.loadShape(o); err != nil {
		return nil, err
	}
	if err := dir.checkStart(); err != nil {
		return nil, err
	}
	for port := dir.Port; port < dir.Port+dir.Nodes; port++ {
		steps = append(steps, fmt.Sprintf("start %s in %s", loopback(port), dir.nodeDir(port)))
	}
	if dir.Formed {
		return append(steps, "resume the existing cluster"), nil
	}
	return append(steps, fmt.Sprintf("create a cluster of %d shards", dir.Nodes/(dir.Replicas+1))), nil
}
