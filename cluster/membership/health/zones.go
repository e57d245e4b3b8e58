package health

import (
	"fmt"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/tolerance"
)

// ZoneFinding describes a zone whose loss would stop the cluster. entry is the address for the commands of its advice.
func ZoneFinding(risk *tolerance.ZoneRisk, entry string) Finding {
	f := ZoneHoldsQuorum.Findingf("", "the loss of zone %q would stop the cluster, because it holds %d of the %d votes", risk.Zone, risk.Votes, risk.Total)
	if risk.Remedy == nil {
		return f.advise("Spread the primaries and their replicas evenly over the zones.")
	}
	var steps []string
	if risk.Pinned {
		steps = append(steps, "send CLUSTER VOTERS AUTO to "+entry)
	}
	for _, added := range risk.Remedy.Add {
		steps = append(steps, fmt.Sprintf("add a replica of %s in zone %q", added.Primary, added.Zone))
	}
	for _, added := range risk.Remedy.Add {
		if added.Promote {
			steps = append(steps, fmt.Sprintf("promote the new replica of %s in zone %q with sextant cluster failover", added.Primary, added.Zone))
		}
	}
	for _, replica := range risk.Remedy.Promote {
		steps = append(steps, "run sextant cluster failover "+replica)
	}
	return f.advise("To spread the votes, %s", strings.Join(steps, ", then "))
}
