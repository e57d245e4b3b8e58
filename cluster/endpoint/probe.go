package endpoint

import (
	"context"
	"crypto/tls"
	"errors"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/membership/refusal"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/forwarding"
)

// This file lets the node follow a member to which links cannot be opened, whether or not requests still need that member.

func (k *link) reportOpenFailure() {
	if p := k.peer; !p.node.Myself {
		p.loop.e.deps.OpenFailed(p.node.ID, time.Duration(p.loop.events.Mono-k.idleFrom))
	}
}

// Probe takes the steps that open a link to member, and closes the connection. It returns nil if they succeed, or if the member
// only asks to try again later.
func (t Transport) Probe(ctx context.Context, member *topology.Node) error {
	conn := t.Conn
	if t.TLS != nil {
		conn = tls.Client(conn, t.TLS)
	}
	c := client.New(conn, client.Options{})
	defer c.Close()
	var err error
	if t.Login != (peers.Credentials{}) {
		err = peers.Login(ctx, c, t.Login)
	}
	if err == nil || errorCode(err) == "ERR" { // the member has no password
		err = requestLink(ctx, c, member.ID)
	}
	if refusal.Login.Has(errorCode(err)) {
		return nil
	}
	return err
}

func requestLink(ctx context.Context, c *client.Client, id bus.NodeID) error {
	reply, err := c.DoContext(ctx, "CLUSTER", "FORWARD", strconv.Itoa(forwarding.LinkVersion), id.String())
	if err != nil {
		return err
	}
	return reply.Err()
}

// errorCode returns "" unless err is an error reply.
func errorCode(err error) string {
	if reason, replied := errors.AsType[resp.Error](err); replied {
		return reason.Code()
	}
	return ""
}
