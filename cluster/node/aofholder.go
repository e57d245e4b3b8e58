package node

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/store/aof"
)

// aofHolder is the signature in the AOF's lock file. It tells the servers apart that share a directory and a dbfilename.
type aofHolder struct {
	Bind       []string `json:"bind"`
	Ports      string   `json:"ports"`
	SavePoints bool     `json:"save_points"`
}

func holderOf(v *config.Values) aofHolder {
	return aofHolder{v.Bind, fmt.Sprintf("%d %d %q", v.Port, v.TLSPort, v.UnixSocket), len(v.Save) > 0}
}

func (h aofHolder) String() string {
	text, _ := json.Marshal(h) // this type always encodes
	return string(text) + "\n"
}

// lastHolder returns the zero value if no server has signed.
func lastHolder(v *config.Values) (h aofHolder) {
	if json.Unmarshal([]byte(aof.Signature(v.Dir, v.AppendDirname, v.AppendFilename)), &h) != nil {
		return aofHolder{}
	}
	return h
}

// isNeighborOf reports whether v describes a cache or a test server beside h, which must not inherit the AOF of h and change its data.
// Without save points, h has no other files, so its AOF follows it to any port.
func (h aofHolder) isNeighborOf(v *config.Values) bool {
	return !v.Explicit.AppendOnly && len(v.Save) == 0 && h.SavePoints && h.Ports != holderOf(v).Ports
}

// predecessorPatience is how long a start waits for the previous process to release the AOF, which it does after it has closed its ports.
const predecessorPatience = 2 * time.Second

// awaitPredecessor keeps a start from taking its own previous process for a second server, and from ignoring the data in the AOF.
func awaitPredecessor(v *config.Values) error {
	if last := lastHolder(v); v.Explicit.AppendOnly || last.Ports != holderOf(v).Ports || !slices.Equal(last.Bind, v.Bind) {
		return nil
	}
	for deadline := time.Now().Add(predecessorPatience); aof.Locked(v.Dir, v.AppendDirname, v.AppendFilename); {
		if time.Now().After(deadline) {
			return fmt.Errorf("Address already in use: a server on %s is still running in %s", clientAddr(v), v.Dir)
		}
		time.Sleep(10 * time.Millisecond) // flock has no timeout
	}
	return nil
}
