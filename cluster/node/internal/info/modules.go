package info

import (
	"fmt"

	"github.com/sextantdb/sextant/store/stat"
)

func (n *Node) registerModules(s *stat.Section) {
	s.Rows("the built-in command sets that Redis provides as modules", func(emit func(name, value string)) {
		for _, m := range n.Modules {
			emit("module", fmt.Sprintf("name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]", m.Name, m.Version))
		}
	})
}
