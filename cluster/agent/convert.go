package agent

import (
	"fmt"
	"os"

	"github.com/sextantdb/sextant/cluster/agent/internal/redisconf"
	"github.com/sextantdb/sextant/cluster/atomicfile"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/disk"
)

// originalSuffix names the copy of a converted nodes.conf.
const originalSuffix = ".redis"

// decodeState is topology.Decode for a file that Redis or Valkey may have written. Such a file is converted in memory and copied
// aside. The machine's first save replaces it atomically, so a crash before then only repeats the conversion.
func decodeState(path string, file []byte, dataPresent bool) (*topology.Loaded, error) {
	if !redisconf.Is(file) {
		return topology.Decode(file, dataPresent)
	}
	seed, err := redisconf.Parse(file)
	if err != nil {
		return nil, fmt.Errorf("cannot convert it from the Redis format: %w", err)
	}
	if err := writeDurably(path+originalSuffix, file); err != nil {
		return nil, fmt.Errorf("cannot keep a copy before converting it: %w", err)
	}
	return &topology.Loaded{Records: seed.Records(), Original: path + originalSuffix}, nil
}

// writeDurably replaces path by a rename, because it may be a link to the file that is being copied.
func writeDurably(path string, content []byte) error {
	return atomicfile.Write(atomicfile.Target{FS: disk.OS{}, Path: path, Temp: path + ".new"}, os.Create, func(f *os.File) error {
		_, err := f.Write(content)
		return err
	})
}
