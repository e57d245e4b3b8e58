package info

import (
	"fmt"

	"github.com/sextantdb/sextant/store/stat"
)

func (n *Node) registerModules(s *stat.Section) {
	var rows []string
	for _, m := range n.Modules {
		rows = append(rows, fmt.Sprintf("name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]", m.Name, m.Version))
	}
	s.Rows("the built-in command sets that Redis provides as modules", func(emit func(name, value string)) {
		for _, row := range rows {
			emit("module", row)
		}
	})
}
