package endpoint

import (
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/server"
)

// This file makes the reader port read-only. The entry node protects the data alone, because a request may run on a primary:
// it refuses writes, and sends scripts in their read-only form. That form still permits calls such as CLUSTER FORGET,
// which the receiver refuses. The receiver also words a script's errors as a replica does; see link.writeContextFor.

// Ports are the ports on which the node takes clients, 0 for none.
type Ports struct {
	Plain, TLS        int
	Reader, ReaderTLS int
}

// HasReader reports whether there is a reader port.
func (p Ports) HasReader() bool { return p.Reader != 0 || p.ReaderTLS != 0 }

// primaryFor returns the address that a client of the reader port sees as its primary's, which is that of this node's endpoint. ok is
// false for a client of the endpoint itself.
func (p Ports) primaryFor(socket *server.Conn) (addr netip.AddrPort, ok bool) {
	if !p.HasReader() {
		return netip.AddrPort{}, false
	}
	host, digits, _ := net.SplitHostPort(socket.LocalAddr())
	if port, _ := strconv.Atoi(digits); port != 0 && (port == p.Plain || port == p.TLS) {
		return netip.AddrPort{}, false
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		ip = netip.IPv4Unspecified()
	}
	port := p.Plain
	if port == 0 || socket.TLS() && p.TLS != 0 {
		port = p.TLS
	}
	return netip.AddrPortFrom(ip, uint16(port)), true
}

// refusedForReaders is the plan of a call that changes something.
var refusedForReaders = plan{place: nowhere, refusal: resp.ErrReadOnly}

// readerPlanFor is planFor for the reader port.
func (e *Endpoint) readerPlanFor(cmd *command.Command) plan {
	p := e.planFor(cmd)
	switch {
	case p.place == nowhere:
	case cmd.Flags&command.RunsScript != 0:
		p.readOnlyForm = e.readOnlyFormOf(cmd)
		if p.readOnlyForm == nil {
			return plan{place: nowhere, refusal: resp.Errorf("ERR '%s' is not available on the reader port, because its _RO form is renamed", cmd.LowerName())}
		}
		p.read, p.anyCopy, p.publishing, p.counting = true, true, publishesNothing, countsNowhere
	case !allowedForReaders(cmd):
		return refusedForReaders
	default:
		p.anyCopy = p.inPlace && cmd.HasKeys() && cmd.Flags&command.ReadOnly != 0 && !cmd.Dist.Has(dist.ProcessCursor)
	}
	return p
}

// allowedForReaders reports whether a command changes no data, no shared state and no other node.
func allowedForReaders(cmd *command.Command) bool {
	d := &cmd.Dist
	switch {
	case cmd.Flags&command.Write != 0:
		return false
	case cmd.Flags&command.ReadOnly != 0, d.Has(dist.Reports), d.Script == dist.LoadsScript, cmd.Channels == command.PublishesTo:
		return true
	case d.Place == dist.Entry:
		return d.Has(dist.Session) || d.ReportsIf != nil || cmd.Run == nil
	}
	return d.Place == dist.Transaction || d.Place == dist.WrittenShards
}

// readOnlyFormOf returns the command that runs the same script as cmd and refuses its writes, or nil.
func (e *Endpoint) readOnlyFormOf(cmd *command.Command) *command.Command {
	if cmd.Flags&command.ReadOnly != 0 {
		return cmd
	}
	all := e.table.Commands()
	i := slices.IndexFunc(all, func(other *command.Command) bool {
		return other.Dist.Script == cmd.Dist.Script && other.Flags&command.ReadOnly != 0 && e.table.Get(other.Name) == other
	})
	if i < 0 {
		return nil
	}
	return all[i]
}

// readOnly returns the call that replaces a reader's call of a script.
func (p *plan) readOnly(cmd *command.Command, argv [][]byte) (*command.Command, [][]byte) {
	if p.readOnlyForm == nil || p.readOnlyForm == cmd {
		return cmd, argv
	}
	return p.readOnlyForm, append([][]byte{[]byte(p.readOnlyForm.Name)}, argv[1:]...)
}
