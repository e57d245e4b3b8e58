package members

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/shape"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/topology"
)

// planRetirement adds the retiring nodes to the plan, and returns the IDs of those that the operator has chosen.
func planRetirement(ctx context.Context, c *session.Cluster, o ShapeOptions, plan *session.Plan[ShapeStatus]) (chosen []string, _ error) {
	for _, name := range o.Retire {
		n, err := session.FindNode(ctx, c.Nodes, name)
		if err != nil {
			return nil, err
		}
		chosen = append(chosen, n.ID)
	}
	info, err := c.Entry.Info(ctx, "CLUSTER", "INFO")
	if err != nil {
		return nil, err
	}
	v, spec := viewOf(c.Nodes), shape.Spec(o.Shape)
	current := shape.Plan{
		Spec: shape.Spec(shapeOf(info).Shape), Replaced: strings.Fields(info["cluster_shape_replaced"]), Retiring: strings.Fields(info["cluster_shape_retiring"]),
	}
	retiring, err := current.Surplus(v, spec, chosen...)
	if err != nil {
		return nil, session.Errorf("Name fewer nodes with --retire.", "%v", err)
	}
	if len(retiring) == 0 {
		return nil, nil
	}
	plan.Stepf("these nodes retire: %s", strings.Join(retiring, ", "))
	if better := current.SaferSurplus(v, spec, retiring); better != nil {
		plan.Warnf("the nodes that stay may not survive the loss of a zone; they would with --retire %s", strings.Join(better, ","))
	}
	return chosen, nil
}

// viewOf returns the part of a view from which the planner chooses the retiring nodes.
func viewOf(nodes []nodelist.Node) *topology.View {
	v := &topology.View{}
	for _, n := range slices.SortedFunc(slices.Values(nodes), func(a, b nodelist.Node) int { return cmp.Compare(a.ID, b.ID) }) {
		id, _ := bus.ParseNodeID(n.ID)
		v.Nodes = append(v.Nodes, topology.Node{
			ID: id, IP: n.Host, Host: n.Name, Port: uint16(n.Port), Zone: n.Zone, Witness: n.Witness, Handshake: n.Has("handshake"),
		})
	}
	return v
}
