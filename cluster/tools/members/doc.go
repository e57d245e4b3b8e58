// Package members has the tools that inspect or change the membership and the slot map: create, add and remove nodes, fail over,
// reshard, scale, repair and restart. Packages manage and shape make the decisions.
package members
