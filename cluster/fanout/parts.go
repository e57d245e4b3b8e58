package fanout

import (
	"bytes"
	"math"

	"github.com/sextantdb/sextant/bus"
)

const (
	// partBytes is the longest part of a message that travels in one frame.
	partBytes = 512 << 10
	// maxChannel is the longest channel name that is repeated in every part. A longer one needs a bus.PublishSpan.
	maxChannel = 256 << 10
)

// assembly is a long message that has not arrived completely.
type assembly struct {
	from    bus.NodeID
	channel []byte          // of the first part
	span    bus.PublishSpan // of the next part
	data    []byte
}

// encode returns the frames of a message.
func (f *Fanout) encode(channel, payload []byte, sharded bool) (frames [][]byte) {
	if len(channel)+len(payload) <= partBytes {
		return [][]byte{f.opt.Links.Encode(&bus.Publish{Channel: channel, Payload: payload, Sharded: sharded})}
	}
	spans := len(channel) > maxChannel || uint64(len(payload)) >= math.MaxUint32
	data := payload
	if spans {
		data = append(bytes.Clone(channel), payload...)
	}
	for at := 0; at < len(data); at += partBytes {
		m := &bus.Publish{Payload: data[at:min(at+partBytes, len(data))], Sharded: sharded}
		if spans {
			m.Total, m.Span = math.MaxUint32, &bus.PublishSpan{Channel: uint64(len(channel)), Total: uint64(len(data)), At: uint64(at)}
		} else {
			m.Channel, m.Total, m.At = channel, uint32(len(data)), uint32(at)
		}
		frames = append(frames, f.opt.Links.Encode(m))
	}
	return frames
}

// join adds a part to those that came before, and returns the message once it is complete.
func (f *Fanout) join(from bus.NodeID, serial uint64, m *bus.Publish) (channel, payload []byte, whole bool) {
	span := bus.PublishSpan{Total: uint64(m.Total), At: uint64(m.At)}
	if m.Span != nil {
		span = *m.Span
	}
	f.parts.Lock()
	a := f.parts.open[serial]
	delete(f.parts.open, serial)
	f.parts.Unlock()
	if span.At == 0 {
		if a != nil {
			f.Stats.Torn.Inc()
		}
		a = &assembly{from: from, channel: m.Channel, span: span}
	}
	end := span.At + uint64(len(m.Payload))
	if a == nil || a.span != span || !bytes.Equal(a.channel, m.Channel) || end > span.Total || span.Channel > span.Total {
		f.Stats.Torn.Inc()
		return nil, nil, false
	}
	if end > uint64(cap(a.data)) { // the announced length is trusted only in proportion to what has arrived
		a.data = append(make([]byte, 0, min(span.Total, 8*end)), a.data...)
	}
	a.data, a.span.At = append(a.data, m.Payload...), end
	switch {
	case end < span.Total:
		f.parts.Lock()
		f.parts.open[serial] = a
		f.parts.Unlock()
		return nil, nil, false
	case m.Span != nil:
		return a.data[:span.Channel], a.data[span.Channel:], true
	}
	return a.channel, a.data, true
}
