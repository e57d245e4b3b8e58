package standbyclient

import (
	"errors"
	"slices"

	"github.com/sextantdb/sextant/cluster/recovery/standby"
)

var ErrNoCut = errors.New("the shards are at different points of the log")

// CommonCut returns the cut at which all lanes are.
func CommonCut(lanes []*Lane) (at standby.Position, _ error) {
	at = lanes[0].At
	switch {
	case slices.ContainsFunc(lanes, func(l *Lane) bool { return l.At.Seq == 0 }):
		return at, ErrLoading
	case at.Step != 0 || slices.ContainsFunc(lanes, func(l *Lane) bool { return l.At != at }):
		return at, ErrNoCut
	}
	return at, nil
}

var ErrLoading = errors.New("the standby has not loaded its base yet")
