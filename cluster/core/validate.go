package core

import (
	"errors"
	"fmt"
	"strings"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// ValidateState reports an error if a state file holds a record that this release cannot read.
// Call it before New: a node that skipped the record would run under its old id without its promises.
func ValidateState(l *topology.Loaded) error {
	codec := bus.NewCodec()
	for _, r := range l.Records {
		if err := validateRecord(codec, r); err != nil {
			return fmt.Errorf("record %q: %w (if a newer release wrote this file, start that release)", r.Key, err)
		}
	}
	return nil
}

func validateRecord(codec *bus.Codec, r topology.Record) error {
	var frames []string
	switch kind, _, _ := strings.Cut(r.Key, "."); kind {
	case topology.ProtocolKey:
		if r.Value != fmt.Sprint(bus.Protocol2) {
			return fmt.Errorf("cluster protocol %q is not supported", r.Value)
		}
	case topology.AddressKey:
		return parseAddress(r.Value, new(bus.Row))
	case "self":
		frames = []string{fields(r.Value)["row"]}
	case "voter":
		words := strings.Fields(r.Value)
		if len(words) != 4 {
			return errors.New("unknown layout")
		}
		frames = words[2:]
	case "node", "voters", "slots", "rec", "pend", "reg", "slotreg", "form", "ask":
		frames = []string{r.Value}
	default:
		return errors.New("unknown record type")
	}
	for _, frame := range frames {
		if _, err := topology.Unpack(codec, frame); err != nil {
			return err
		}
	}
	return nil
}
